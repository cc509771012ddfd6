{{- $name := include "portolan.name" . }}
{{- if not .Values.adminToken.existingSecret }}
{{- $kept := lookup "v1" "Secret" .Release.Namespace (print $name "-admin") }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}-admin
  labels: {{- include "portolan.labels" . | nindent 4 }}
  # It stays as long as the volumes do.
  annotations: {helm.sh/resource-policy: keep}
data:
  admin-token: {{ dig "data" "admin-token" (randAlphaNum 48 | b64enc) $kept | quote }}
{{- end }}
{{- if not .Values.tls.existingSecret }}
{{- $kept := lookup "v1" "Secret" .Release.Namespace (print $name "-authority") }}
{{- $authority := "" }}
{{- if $kept }}
{{- $authority = buildCustomCert (index $kept.data "tls.crt") (index $kept.data "tls.key") }}
{{- else }}
{{- $authority = genCA "Portolan API authority" 3650 }}
{{- end }}
{{- $host := include "portolan.host" . }}
{{- $names := list $host (print "*." (include "portolan.domain" .)) (print $name "-sentinel." .Release.Namespace ".svc") "localhost" }}
{{- /* Apple's systems refuse a server's certificate that is valid for longer. */}}
{{- $certificate := genSignedCert $name (list "127.0.0.1") (concat $names .Values.hosts) 825 $authority }}
---
# No pod mounts it.
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}-authority
  labels: {{- include "portolan.labels" . | nindent 4 }}
  annotations: {helm.sh/resource-policy: keep}
type: kubernetes.io/tls
data:
  tls.crt: {{ $authority.Cert | b64enc }}
  tls.key: {{ $authority.Key | b64enc }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}-tls
  labels: {{- include "portolan.labels" . | nindent 4 }}
type: kubernetes.io/tls
data:
  ca.crt: {{ $authority.Cert | b64enc }}
  tls.crt: {{ $certificate.Cert | b64enc }}
  tls.key: {{ $certificate.Key | b64enc }}
{{- end }}
