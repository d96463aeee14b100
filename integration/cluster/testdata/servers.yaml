apiVersion: v1
kind: Pod
metadata: {name: vault, labels: {app: vault}}
spec:
  serviceAccountName: servers
  terminationGracePeriodSeconds: 1
  securityContext: {runAsUser: 100, runAsGroup: 1000}
  containers:
    - name: vault
      image: registry.example.com/vault:test
      args: [server, -dev, -dev-no-store-token]
      env:
        - {name: VAULT_DEV_ROOT_TOKEN_ID, value: root}
        - {name: VAULT_DEV_LISTEN_ADDRESS, value: "0.0.0.0:8200"}
        - {name: SKIP_SETCAP, value: "1"}
        - {name: SKIP_CHOWN, value: "1"}
      resources: {requests: {cpu: 300m}} # without a request, starting pods can starve Vault past Signet's deadline
      readinessProbe: {httpGet: {path: /v1/sys/health, port: 8200}, periodSeconds: 1, timeoutSeconds: 10}
      volumeMounts: [{name: logs, mountPath: /vault/logs}]
    - name: logs # reads the audit log
      image: registry.example.com/orders:1.0.0
      volumeMounts: [{name: logs, mountPath: /vault/logs}]
  volumes: [{name: logs, emptyDir: {}}]
---
apiVersion: v1
kind: Pod
metadata: {name: redis, labels: {app: redis}}
spec:
  serviceAccountName: servers
  terminationGracePeriodSeconds: 1
  containers:
    - name: redis
      image: registry.example.com/redis:test
      args: [--port, "0", --tls-port, "6379", --tls-cert-file, /tls/tls.crt, --tls-key-file, /tls/tls.key, --tls-auth-clients, "no", --appendonly, "yes", --requirepass, test-password]
      resources: {requests: {cpu: 50m}}
      volumeMounts: [{name: tls, mountPath: /tls}]
  volumes: [{name: tls, secret: {secretName: tls}}]
