image: {tag: other, pullSecrets: [registry]}
replicas: 5
listenAddress: "[::]"
storage: {size: 1Gi, className: fast}
backup: {className: slow}
service: {type: NodePort, annotations: {example.com/note: api}}
dns:
  service: {type: LoadBalancer, separateTcp: true}
podAnnotations: {example.com/note: pod}
nodeSelector: {disk: ssd}
tolerations: [{key: dedicated, operator: Exists}]
affinity:
  podAntiAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      - topologyKey: topology.kubernetes.io/zone
        labelSelector: {matchLabels: {app.kubernetes.io/name: portolan-shop}}
extraVolumes: [{name: password, secret: {secretName: sentinel}}]
extraVolumeMounts: [{name: password, mountPath: /etc/portolan/sentinel, readOnly: true}]
