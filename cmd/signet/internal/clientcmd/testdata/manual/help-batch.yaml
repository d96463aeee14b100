claims:
  iss: https://kubernetes.default.svc.cluster.local
  aud: [https://tokens.example.com]
  sub: system:serviceaccount:ops:batch
  kubernetes.io:
    namespace: ops
    pod: {name: batch-6d5f8b7c9-x2k4q, uid: 0b9c1c5e-7f0a-4d2b-9c57-3e1f6a8d2b40}
    serviceaccount: {name: batch, uid: 5a3e9d12-c4b8-4e67-8f21-7d0c9b6a1e33}
expect: batch
reject:
  other service account:
    sub: system:serviceaccount:ops:batch-test
    kubernetes.io: {serviceaccount: {name: batch-test}}
  other namespace:
    sub: system:serviceaccount:ops-test:batch
    kubernetes.io: {namespace: ops-test}
