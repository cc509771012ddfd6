{{- /* The value is missing after an upgrade with --reuse-values. */}}
{{- $isWanted := ne (toString .Values.rolloutGuard) "false" }}
{{- if and $isWanted (.Capabilities.APIVersions.Has "admissionregistration.k8s.io/v1/ValidatingAdmissionPolicy") }}
{{- $name := printf "%s.%s" (include "portolan.name" .) .Release.Namespace }}
# The controller of a Parallel StatefulSet replaces a healthy pod while another is down, and ignores the disruption
# budget. This policy makes it wait. It is evaluated once for each pod of the group, as `params`.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $name }}
  labels: {{- include "portolan.labels" . | nindent 4 }}
spec:
  paramKind: {apiVersion: v1, kind: Pod}
  matchConstraints:
    namespaceSelector:
      matchLabels: {kubernetes.io/metadata.name: {{ .Release.Namespace | quote }}}
    objectSelector:
      matchLabels: {{- include "portolan.selector" . | nindent 8 }}
    resourceRules:
      - {apiGroups: [""], apiVersions: [v1], resources: [pods], operations: [DELETE]}
  matchConditions:
    - name: by-the-rollout
      expression: request.userInfo.username == 'system:serviceaccount:kube-system:statefulset-controller'
    - name: of-a-ready-pod
      expression: oldObject.status.?conditions.orValue([]).exists(it, it.type == 'Ready' && it.status == 'True')
  validations:
    - expression: >-
        !has(params.metadata.deletionTimestamp)
        && params.status.?conditions.orValue([]).exists(it, it.type == 'Ready' && it.status == 'True')
      messageExpression: "'the rollout waits until ' + params.metadata.name + ' is ready, to keep the quorum'"
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $name }}
  labels: {{- include "portolan.labels" . | nindent 4 }}
spec:
  policyName: {{ $name }}
  validationActions: [Deny]
  paramRef:
    namespace: {{ .Release.Namespace | quote }}
    selector:
      matchLabels: {{- include "portolan.selector" . | nindent 8 }}
    parameterNotFoundAction: Allow
{{- end }}
