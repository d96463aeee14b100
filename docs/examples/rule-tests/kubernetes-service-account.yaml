# Tests the client orders in docs/integrate/workloads.md.
# The caller is a pod with the service account orders, in the namespace shop.
claims:
  iss: https://kubernetes.default.svc.cluster.local
  aud: [https://tokens.example.com]
  sub: system:serviceaccount:shop:orders
  kubernetes.io:
    namespace: shop
    pod: {name: orders-6d5f8b7c9-x2k4q, uid: 0b9c1c5e-7f0a-4d2b-9c57-3e1f6a8d2b40}
    serviceaccount: {name: orders, uid: 5a3e9d12-c4b8-4e67-8f21-7d0c9b6a1e33}
expect: orders
reject:
  other service account:
    sub: system:serviceaccount:shop:orders-test
    kubernetes.io: {serviceaccount: {name: orders-test}}
  other namespace:
    sub: system:serviceaccount:shop-test:orders
    kubernetes.io: {namespace: shop-test}
  token for the API server: {aud: [https://kubernetes.default.svc.cluster.local]}
