# Tests the client shop-pods in docs/integrate/workloads.md#tell-an-api-which-workload-calls.
# The caller is any pod in the namespace shop.
claims:
  iss: https://kubernetes.default.svc.cluster.local
  aud: [https://tokens.example.com]
  sub: system:serviceaccount:shop:web
  kubernetes.io:
    namespace: shop
    pod: {name: web-6d5f8b7c9-x2k4q, uid: 0b9c1c5e-7f0a-4d2b-9c57-3e1f6a8d2b40}
    serviceaccount: {name: web, uid: 5a3e9d12-c4b8-4e67-8f21-7d0c9b6a1e33}
expect: shop-pods
reject:
  other namespace:
    sub: system:serviceaccount:shop-test:web
    kubernetes.io: {namespace: shop-test}
  service account named shop:
    sub: system:serviceaccount:bank:shop
    kubernetes.io: {namespace: bank, serviceaccount: {name: shop}}
