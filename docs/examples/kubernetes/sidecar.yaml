# A pod whose sidecar keeps an access token in /run/orders/token.
# See docs/deploy/kubernetes.md#give-a-pod-a-token-with-a-sidecar.
apiVersion: v1
kind: Pod
metadata: {name: orders, namespace: shop}
spec:
  serviceAccountName: orders
  automountServiceAccountToken: false
  securityContext: {runAsNonRoot: true, runAsUser: 65532, runAsGroup: 65532, fsGroup: 65532, seccompProfile: {type: RuntimeDefault}}
  containers:
    - name: orders
      image: registry.example.com/orders:1.0.0
      securityContext: &restricted {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
      volumeMounts: [{name: token, mountPath: /run/orders, readOnly: true}]
  initContainers:
    - name: token
      image: registry.example.com/signet:0.23.0
      args: [token, --issuer=https://tokens.example.com, --audience=https://billing.example.com, --assertion-file=/run/identity/token, --out=/run/orders/token]
      restartPolicy: Always
      startupProbe:
        exec: {command: [/signet, token, check, /run/orders/token, --issuer=https://tokens.example.com]}
        periodSeconds: 2
        timeoutSeconds: 5
        failureThreshold: 60
      securityContext: *restricted
      resources: {requests: {cpu: 1m, memory: 32Mi}, limits: {memory: 64Mi}}
      volumeMounts: [{name: token, mountPath: /run/orders}, {name: identity, mountPath: /run/identity, readOnly: true}]
  volumes:
    - {name: token, emptyDir: {medium: Memory, sizeLimit: 1Mi}}
    - name: identity
      projected: {sources: [{serviceAccountToken: {path: token, audience: "https://tokens.example.com", expirationSeconds: 3600}}]}
