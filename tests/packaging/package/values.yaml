hosts: [portolan.example.com]
backup: {everyHours: 1000, keep: 2}
dns:
  lines: |
    CT 203.0.113.0/24
sentinel: {enabled: true}
serviceMonitor: {enabled: true, tokenSecret: metrics, labels: {release: prometheus}}
