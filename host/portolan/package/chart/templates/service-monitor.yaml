{{- if .Values.serviceMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "portolan.name" . }}
  labels: {{- merge (include "portolan.labels" . | fromYaml) .Values.serviceMonitor.labels | toYaml | nindent 4 }}
spec:
  jobLabel: app.kubernetes.io/name
  # Every member, also one that is not ready: some metrics are on the leader only.
  selector:
    matchLabels:
      {{- include "portolan.selector" . | nindent 6 }}
      app.kubernetes.io/component: members
  endpoints:
    - port: https
      scheme: https
      path: /metrics
      interval: {{ .Values.serviceMonitor.interval | quote }}
      # Portolan's own label `namespace` is not that of Kubernetes.
      honorLabels: true
      authorization:
        credentials:
          name: {{ required "set serviceMonitor.tokenSecret to a Secret whose key `token` is from `portolan token create prometheus --role metrics`" .Values.serviceMonitor.tokenSecret | quote }}
          key: token
      tlsConfig:
        serverName: {{ include "portolan.host" . }}
        ca:
          secret: {name: {{ include "portolan.tlsSecret" . | quote }}, key: ca.crt}
{{- end }}
