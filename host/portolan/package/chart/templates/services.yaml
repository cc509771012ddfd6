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
{{- $service := .Values.dns.service }}
{{- $udp := dict "name" "dns" "port" 53 "targetPort" "dns" "protocol" "UDP" }}
{{- $tcp := dict "name" "dns-tcp" "port" 53 "targetPort" "dns-tcp" "protocol" "TCP" }}
{{- $services := dict "dns" (list $udp $tcp) }}
{{- if $service.separateTcp }}
{{- $services = dict "dns" (list $udp) "dns-tcp" (list $tcp) }}
{{- end }}
{{- range $suffix, $ports := $services }}
---
# The embedded DNS server.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-{{ $suffix }}
  labels: {{- include "portolan.labels" $ | nindent 4 }}
  annotations: {{ toJson $service.annotations }}
spec:
  type: {{ $service.type }}
  {{- if ne $service.type "ClusterIP" }}
  externalTrafficPolicy: Local
  {{- end }}
  # Explicit, so that it also changes in a Service that the chart takes over.
  publishNotReadyAddresses: false
  selector: {{- include "portolan.selector" $ | nindent 4 }}
  ports: {{ toJson $ports }}
{{- end }}
{{- end }}
{{- if .Values.sentinel.enabled }}
---
# The Sentinel port.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-sentinel
  labels: {{- include "portolan.labels" . | nindent 4 }}
spec:
  selector: {{- include "portolan.selector" . | nindent 4 }}
  ports:
    - {name: sentinel, port: 26379, targetPort: sentinel}
{{- end }}
