apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "portolan.name" . }}-config
  labels: {{- include "portolan.labels" . | nindent 4 }}
data:
  portolan.toml: {{ .Values.config | quote }}
  lines.txt: {{ .Values.dns.lines | quote }}
