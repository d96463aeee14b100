# A production setup: three replicas (one is a spare) behind an Ingress, and Redis with Sentinel.
config:
  issuer: https://tokens.example.com
  listen:
    drain: 20s # the load balancer is slow to deregister a pod
    trusted_proxies: [10.0.0.0/8]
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
  - id: orders
    secrets: ["sha256:emXcGipYLMMi14ZOuZ17EW9AR1kQCIiGy1iE9F3ZwA0"] # replace with the hash from `signet client new`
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
