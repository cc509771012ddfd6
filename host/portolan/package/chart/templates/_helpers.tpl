{{/* It begins with "portolan", which the alert rules expect of the name of a job. */}}
{{- define "portolan.name" -}}
{{- $name := ternary .Release.Name (print "portolan-" .Release.Name) (hasPrefix "portolan" .Release.Name) -}}
{{- if gt (len $name) 52 -}}
{{- fail (printf "the name %s is too long for a StatefulSet, which takes 52 characters: choose a shorter name for the release" $name) -}}
{{- end -}}
{{- $name -}}
{{- end }}

{{/* The manifests of 0.2.0 select by this label alone, so a release named portolan can adopt their pods. */}}
{{- define "portolan.selector" -}}
app.kubernetes.io/name: {{ include "portolan.name" . }}
{{- end }}

{{- define "portolan.labels" -}}
{{ include "portolan.selector" . }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end }}

{{/* The host name of the API. */}}
{{- define "portolan.host" -}}
{{ include "portolan.name" . }}.{{ .Release.Namespace }}.svc
{{- end }}

{{/* What follows a pod's name in its host name. */}}
{{- define "portolan.domain" -}}
{{ include "portolan.name" . }}-members.{{ .Release.Namespace }}.svc
{{- end }}

{{- define "portolan.tlsSecret" -}}
{{ .Values.tls.existingSecret | default (print (include "portolan.name" .) "-tls") }}
{{- end }}

{{- define "portolan.tokenSecret" -}}
{{ .Values.adminToken.existingSecret | default (print (include "portolan.name" .) "-admin") }}
{{- end }}

{{/* The spec of a volume claim, from values with `size` and `className`. */}}
{{- define "portolan.claim" -}}
accessModes: [ReadWriteOnce]
resources:
  requests: {storage: {{ .size | quote }}}
{{- with .className }}
storageClassName: {{ . | quote }}
{{- end }}
{{- end }}
