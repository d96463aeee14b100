# Enables every optional feature, and uses AppRole instead of Kubernetes auth.
config:
  auditor: {results: /results}
  issuer: https://tokens.example.com/signet
  listen:
    address: ":8080"
    drain: 1m30s
    tls: {cert: /etc/signet/secrets/signet.tls/tls.crt, key: /etc/signet/secrets/signet.tls/tls.key}
  vault:
    address: http://vault.vault:8200
    insecure: true
    auth:
      method: approle
      role_id: {file: /etc/signet/secrets/signet-issuer/role_id}
      secret_id: {file: /etc/signet/secrets/signet-issuer/secret_id}
  keys: {former: {file: /etc/signet/secrets/former-keys/former.json, until: 2027-02-01T00:00:00Z}}
  redis: {addresses: ["redis:6379"], insecure: true}
  keeper:
    vault:
      auth:
        method: approle
        role_id: {file: /etc/signet/secrets/signet-keeper/role_id}
        secret_id: {file: /etc/signet/secrets/signet-keeper/secret_id}
clients:
  - {id: api, secrets: ["sha256:PC4QVS3yYVXyzOARWq9kweWCsEsOfDM0wxxox7q05P8"], audiences: [https://api.example.com], introspect: true}
image: {repository: registry.example.com/signet, tag: 0.2.1}
replicas: 1
pod:
  nodeSelector: {kubernetes.io/arch: amd64}
  tolerations: [{key: dedicated, operator: Equal, value: signet, effect: NoSchedule}]
  affinity: {nodeAffinity: {requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/os, operator: In, values: [linux]}]}]}}}
  priorityClassName: high
  imagePullSecrets: [{name: registry}]
vaultAudience: https://vault.example.com
networkPolicy:
  metricsFrom: [{ipBlock: {cidr: 10.0.0.0/8}}]
  egress:
    - {to: [{namespaceSelector: {}}], ports: [{port: 53, protocol: UDP}, {port: 8200}, {port: 6379}]}
serviceMonitor: {enabled: true}
prometheusRule: {enabled: true}
dashboard: {enabled: true}
reconcile:
  flags: ["--vault-log=/logs/vault/*", "--records=/logs/signet/*"]
  pod:
    volumes: [{name: results, persistentVolumeClaim: {claimName: audit-results}}, {name: logs, persistentVolumeClaim: {claimName: audit-logs}}]
    containers: [{name: signet, volumeMounts: [{name: results, mountPath: /results}, {name: logs, mountPath: /logs, readOnly: true}]}]
ingress:
  enabled: true
  className: nginx
  tlsSecret: signet-tls
  annotations: {cert-manager.io/cluster-issuer: letsencrypt}
