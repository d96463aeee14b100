# Tests the client previews in docs/integrate/workloads.md#matching-workloads.
# The caller is a pod with the service account web, in the namespace preview-42.
claims:
  iss: https://kubernetes.default.svc.cluster.local
  aud: [https://tokens.example.com]
  sub: system:serviceaccount:preview-42:web
  kubernetes.io:
    namespace: preview-42
    pod: {name: web-6d5f8b7c9-x2k4q, uid: 0b9c1c5e-7f0a-4d2b-9c57-3e1f6a8d2b40}
    serviceaccount: {name: web, uid: 5a3e9d12-c4b8-4e67-8f21-7d0c9b6a1e33}
expect: previews
reject:
  other service account:
    sub: system:serviceaccount:preview-42:web-admin
    kubernetes.io: {serviceaccount: {name: web-admin}}
  similar namespace:
    sub: system:serviceaccount:previews:web
    kubernetes.io: {namespace: previews}
  namespace with a prefix:
    sub: system:serviceaccount:my-preview-42:web
    kubernetes.io: {namespace: my-preview-42}
