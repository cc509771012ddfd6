{{- $name := include "portolan.name" . }}
{{- $domain := include "portolan.domain" . }}
{{- $listen := .Values.listenAddress }}
{{- $backup := .Values.backup }}
{{- $members := list }}
{{- range until (int .Values.replicas) }}
{{- $members = append $members (printf "%s-%d.%s" $name . $domain) }}
{{- end }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{- include "portolan.labels" . | nindent 4 }}
spec:
  serviceName: {{ $name }}-members
  replicas: {{ .Values.replicas }}
  # Founding needs all pods. After a restart of all, the first member is not ready until a second one runs.
  podManagementPolicy: Parallel
  minReadySeconds: 10
  selector:
    matchLabels: {{- include "portolan.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "portolan.labels" . | nindent 8 }}
      annotations: {{ merge (dict "checksum/config" (sha256sum .Values.config)) .Values.podAnnotations | toJson }}
    spec:
      automountServiceAccountToken: false
      # The daemon would take variables such as PORTOLAN_PORT for misspelt options.
      enableServiceLinks: false
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets:
        {{- range . }}
        - name: {{ quote . }}
        {{- end }}
      {{- end }}
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      nodeSelector: {{ toJson .Values.nodeSelector }}
      tolerations: {{ toJson .Values.tolerations }}
      {{- if .Values.affinity }}
      affinity: {{ toJson .Values.affinity }}
      {{- else }}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{- include "portolan.selector" . | nindent 20 }}
      {{- end }}
      containers:
        - name: portolan
          image: {{ printf "%s:%s" (required "set image.repository to the repository to which you have pushed the image" .Values.image.repository) (.Values.image.tag | default .Chart.AppVersion) | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command: [/usr/bin/start-member]
          env:
            - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: MEMBER, value: "$(POD).{{ $domain }}"}
            - {name: MEMBERS, value: {{ join " " $members | quote }}}
            {{- if .Values.found }}
            - {name: FOUNDER, value: {{ first $members | quote }}}
            {{- end }}
            - {name: PORTOLAN_CONFIG, value: /etc/portolan/config/portolan.toml}
            - {name: PORTOLAN_LISTEN, value: "{{ $listen }}:8420"}
            - {name: PORTOLAN_ADVERTISE, value: "$(MEMBER):8420"}
            - {name: PORTOLAN_HOSTS, value: {{ prepend .Values.hosts (include "portolan.host" .) | join "," | quote }}}
            - {name: PORTOLAN_ACCESS_ADMIN_TOKEN_FILE, value: /etc/portolan/secret/admin-token}
            - {name: PORTOLAN_TLS_CERTIFICATE, value: /etc/portolan/secret/tls.crt}
            - {name: PORTOLAN_TLS_KEY, value: /etc/portolan/secret/tls.key}
            {{- if $backup.enabled }}
            - {name: PORTOLAN_BACKUP_DIRECTORY, value: {{ ternary "/var/backups/portolan" "/var/lib/portolan/backups" $backup.ownVolume }}}
            - {name: PORTOLAN_BACKUP_EVERY_MS, value: {{ mul $backup.everyHours 3600000 | quote }}}
            - {name: PORTOLAN_BACKUP_KEEP, value: {{ int $backup.keep | quote }}}
            {{- end }}
            {{- if .Values.dns.enabled }}
            - {name: PORTOLAN_DNS_LISTEN, value: "{{ $listen }}:8453"}
            {{- if .Values.dns.lines }}
            - {name: PORTOLAN_DNS_LINES, value: /etc/portolan/config/lines.txt}
            {{- end }}
            {{- end }}
            {{- if .Values.sentinel.enabled }}
            - {name: PORTOLAN_SENTINEL_LISTEN, value: "{{ $listen }}:26379"}
            {{- end }}
            # For the command line: in start-member, and with `kubectl exec`.
            - {name: PORTOLAN_SERVER, value: "https://$(MEMBER):8420"}
            - {name: PORTOLAN_CA, value: /etc/portolan/secret/ca.crt}
            - {name: PORTOLAN_TOKEN_FILE, value: /etc/portolan/secret/admin-token}
          ports:
            - {name: https, containerPort: 8420}
            - {name: founding, containerPort: 8421}
            {{- if .Values.dns.enabled }}
            - {name: dns, containerPort: 8453, protocol: UDP}
            - {name: dns-tcp, containerPort: 8453, protocol: TCP}
            {{- end }}
            {{- if .Values.sentinel.enabled }}
            - {name: sentinel, containerPort: 26379}
            {{- end }}
          startupProbe:
            httpGet: {path: /healthz, port: https, scheme: HTTPS}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 300
          livenessProbe:
            httpGet: {path: /healthz, port: https, scheme: HTTPS}
            timeoutSeconds: 5
            failureThreshold: 6
          # Without a quorum, the pods that still run stay ready, because they answer DNS and Sentinel clients.
          readinessProbe:
            httpGet: {path: "/readyz?last_resort=true", port: https, scheme: HTTPS}
            periodSeconds: 2
            timeoutSeconds: 5
          resources: {{ toJson .Values.resources }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/portolan}
            {{- if $backup.ownVolume }}
            - {name: backups, mountPath: /var/backups/portolan}
            {{- end }}
            - {name: config, mountPath: /etc/portolan/config, readOnly: true}
            - {name: secret, mountPath: /etc/portolan/secret, readOnly: true}
            {{- range .Values.extraVolumeMounts }}
            - {{ toJson . }}
            {{- end }}
      volumes:
        - {name: config, configMap: {name: {{ $name }}-config}}
        - name: secret
          projected:
            defaultMode: 288 # 0440
            sources:
              - secret:
                  name: {{ include "portolan.tlsSecret" . | quote }}
                  items: [{key: ca.crt, path: ca.crt}, {key: tls.crt, path: tls.crt}, {key: tls.key, path: tls.key}]
              - secret:
                  name: {{ include "portolan.tokenSecret" . | quote }}
                  items: [{key: admin-token, path: admin-token}]
        {{- range .Values.extraVolumes }}
        - {{ toJson . }}
        {{- end }}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {{- include "portolan.claim" .Values.storage | nindent 8 }}
    {{- if $backup.ownVolume }}
    - metadata: {name: backups}
      spec: {{- include "portolan.claim" $backup | nindent 8 }}
    {{- end }}
