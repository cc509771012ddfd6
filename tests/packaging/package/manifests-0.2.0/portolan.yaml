# The names of the members. They must resolve before a member is ready, because it needs the others to become so.
apiVersion: v1
kind: Service
metadata:
  name: portolan-members
  labels: {app.kubernetes.io/name: portolan}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: portolan}
  ports:
    - {name: https, port: 8420, targetPort: https}
---
# The API and the console, on any member that is ready.
apiVersion: v1
kind: Service
metadata:
  name: portolan
  labels: {app.kubernetes.io/name: portolan}
spec:
  selector: {app.kubernetes.io/name: portolan}
  ports:
    - {name: https, port: 8420, targetPort: https}
---
# The embedded DNS server. It answers without a leader, too, when no member is ready.
apiVersion: v1
kind: Service
metadata:
  name: portolan-dns
  labels: {app.kubernetes.io/name: portolan}
spec:
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: portolan}
  ports:
    - {name: dns, port: 53, targetPort: dns, protocol: UDP}
    - {name: dns-tcp, port: 53, targetPort: dns-tcp}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: portolan
  labels: {app.kubernetes.io/name: portolan}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: portolan}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: portolan
  labels: {app.kubernetes.io/name: portolan}
spec:
  serviceName: portolan-members
  replicas: 3
  # After a restart of all, the first member is not ready until a second one runs.
  podManagementPolicy: Parallel
  minReadySeconds: 10
  selector:
    matchLabels: {app.kubernetes.io/name: portolan}
  template:
    metadata:
      labels: {app.kubernetes.io/name: portolan}
    spec:
      automountServiceAccountToken: false
      # The daemon would take variables such as PORTOLAN_PORT for misspelt options.
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAntiAffinity:
          # Preferred, so that a test cluster of one node works, too.
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {app.kubernetes.io/name: portolan}
      containers:
        - name: portolan
          image: portolan
          command: [/bin/sh, /etc/portolan/config/start.sh]
          env:
            - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
            - {name: DOMAIN, value: "portolan-members.$(NAMESPACE).svc"}
            - {name: PEERS, value: portolan-0 portolan-1 portolan-2}
            - {name: PORTOLAN_CONFIG, value: /etc/portolan/config/portolan.toml}
            - {name: PORTOLAN_ADVERTISE, value: "$(POD).$(DOMAIN):8420"}
            - {name: PORTOLAN_HOSTS, value: "portolan.$(NAMESPACE).svc"}
            # For the command line: in start.sh, and with `kubectl exec`.
            - {name: PORTOLAN_SERVER, value: "https://$(PORTOLAN_ADVERTISE)"}
            - {name: PORTOLAN_CA, value: /etc/portolan/secret/ca.crt}
            - {name: PORTOLAN_TOKEN_FILE, value: /etc/portolan/secret/admin-token}
          ports:
            - {name: https, containerPort: 8420}
            - {name: dns, containerPort: 8453, protocol: UDP}
            - {name: dns-tcp, containerPort: 8453}
          startupProbe:
            httpGet: {path: /healthz, port: https, scheme: HTTPS}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 300
          livenessProbe:
            httpGet: {path: /healthz, port: https, scheme: HTTPS}
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: https, scheme: HTTPS}
            periodSeconds: 5
            timeoutSeconds: 5
          # A limit on memory must leave room for limits.max_live_bytes, and for the compiler of plugins.
          resources:
            requests: {cpu: 250m, memory: 512Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/portolan}
            - {name: config, mountPath: /etc/portolan/config, readOnly: true}
            - {name: secret, mountPath: /etc/portolan/secret, readOnly: true}
            - {name: founding, mountPath: /etc/portolan/founding, readOnly: true}
      volumes:
        - {name: config, configMap: {name: portolan}}
        - {name: secret, secret: {secretName: portolan, defaultMode: 0440}}
        - {name: founding, configMap: {name: portolan-founding, optional: true}}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 10Gi}
