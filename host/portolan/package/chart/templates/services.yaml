{{- $name := include "portolan.name" . }}
# The names of the members. They must resolve before a member is ready, because it needs the others to become so.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-members
  labels:
    {{- include "portolan.labels" . | nindent 4 }}
    app.kubernetes.io/component: members
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "portolan.selector" . | nindent 4 }}
  ports:
    - {name: https, port: 8420, targetPort: https}
---
# The API and the console, on any member that is ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: {{- include "portolan.labels" . | nindent 4 }}
  annotations: {{ toJson .Values.service.annotations }}
spec:
  type: {{ .Values.service.type }}
  selector: {{- include "portolan.selector" . | nindent 4 }}
  ports:
    - {name: https, port: 8420, targetPort: https}
{{- if .Values.dns.enabled }}
---
# The embedded DNS server. It answers without a leader, too, when no member is ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-dns
  labels: {{- include "portolan.labels" . | nindent 4 }}
  annotations: {{ toJson .Values.dns.service.annotations }}
spec:
  type: {{ .Values.dns.service.type }}
  {{- if ne .Values.dns.service.type "ClusterIP" }}
  externalTrafficPolicy: Local
  {{- end }}
  publishNotReadyAddresses: true
  selector: {{- include "portolan.selector" . | nindent 4 }}
  ports:
    - {name: dns, port: 53, targetPort: dns, protocol: UDP}
    - {name: dns-tcp, port: 53, targetPort: dns-tcp, protocol: TCP}
{{- end }}
{{- if .Values.sentinel.enabled }}
---
# The Sentinel port. It names masters without a leader, too.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-sentinel
  labels: {{- include "portolan.labels" . | nindent 4 }}
spec:
  publishNotReadyAddresses: true
  selector: {{- include "portolan.selector" . | nindent 4 }}
  ports:
    - {name: sentinel, port: 26379, targetPort: sentinel}
{{- end }}
