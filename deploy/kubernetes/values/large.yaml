# A production setup: three replicas (one is a spare) behind an Ingress, and Redis with Sentinel.
config:
  issuer: https://tokens.example.com
  listen:
    drain: 20s # the load balancer is slow to deregister a pod
    # To record callers' addresses, list the ingress controller's. List only addresses that no other
    # pod can have, because a caller from a listed address can choose the address that is recorded.
    # trusted_proxies: [192.0.2.10, 192.0.2.11]
  vault:
    address: https://vault.example.com:8200
    ca_cert: /etc/signet/secrets/vault-ca/ca.crt
  rings:
    - {name: signet-es256}
    - {name: signet-rs256, algorithm: RS256}
  signing: {queue_max: 1000000}
  redis:
    addresses: ["sentinel-0.redis:26379", "sentinel-1.redis:26379", "sentinel-2.redis:26379"]
    master_name: mymaster
    username: signet
    password: {file: /etc/signet/secrets/signet-redis/password}
    sentinel_password: {file: /etc/signet/secrets/signet-redis/sentinel}
    tls: {ca_cert: /etc/signet/secrets/redis-ca/ca.crt}
  keeper: {trim_after: 8760h}
clients:
  issuers:
    - name: cluster
      issuer: https://kubernetes.default.svc.cluster.local # as `kubectl get --raw /.well-known/openid-configuration` shows it
      jwks: {url: "https://kubernetes.default.svc/openid/v1/jwks", ca_cert: /etc/signet/kubernetes/ca.crt, token_file: /etc/signet/kubernetes/token}
  clients:
    - id: orders
      assertions: [{issuer: cluster, subject: "system:serviceaccount:shop:orders"}]
      grants: [client_credentials]
      audiences: [https://billing.example.com]
      scopes: ["billing:read"]
image: {repository: registry.example.com/signet}
replicas: 3
resources:
  requests: {cpu: "2", memory: 512Mi}
  limits: {memory: 512Mi}
pod:
  nodeSelector: {node.kubernetes.io/instance-type: large}
  priorityClassName: system-cluster-critical
ingress: {enabled: true, className: haproxy, tlsSecret: tokens-example-com}
serviceMonitor: {enabled: true, labels: {release: prometheus}}
prometheusRule: {enabled: true, labels: {release: prometheus}}
