# The chart of deploy/chart with the values of deploy/kubernetes/values/least.yaml, made by
# `make manifests`. Put your issuer, Vault and Redis into both signet.yaml, and your image
# into both Deployments; then kubectl apply -n signet -f manifests.yaml
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: signet
  labels:
    app.kubernetes.io/name: signet
    app.kubernetes.io/instance: signet
    app.kubernetes.io/version: "0.8.0"
    helm.sh/chart: signet-0.8.0
data:
  # Without the keeper: a replica may sign, so it must not be able to rotate.
  signet.yaml: |
    clients:
      file: /etc/signet/clients
    issuer: https://tokens.example.com
    ops:
      address: :9090
    redis:
      addresses:
      - redis.example.com:6379
      tls: {}
    rings:
    - name: signet-es256
    vault:
      address: https://vault.example.com:8200
      auth:
        method: kubernetes
        role: signet-issuer
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: signet-keeper
  labels:
    app.kubernetes.io/name: signet
    app.kubernetes.io/instance: signet
    app.kubernetes.io/version: "0.8.0"
    helm.sh/chart: signet-0.8.0
data:
  signet.yaml: |
    clients:
      file: /etc/signet/clients
    issuer: https://tokens.example.com
    keeper:
      vault:
        auth:
          method: kubernetes
          role: signet-keeper
    ops:
      address: :9090
    redis:
      addresses:
      - redis.example.com:6379
      tls: {}
    rings:
    - name: signet-es256
    vault:
      address: https://vault.example.com:8200
      auth:
        method: kubernetes
        role: signet-issuer
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: signet-clients
  labels:
    app.kubernetes.io/name: signet
    app.kubernetes.io/instance: signet
    app.kubernetes.io/version: "0.8.0"
    helm.sh/chart: signet-0.8.0
data:
  clients.yaml: |
    clients: []
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: signet-keeper
  labels:
    app.kubernetes.io/name: signet
    app.kubernetes.io/instance: signet
    app.kubernetes.io/version: "0.8.0"
    helm.sh/chart: signet-0.8.0
---
# Rotates and retires keys. It may be away for hours: nothing is due at once.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: signet-keeper
  labels:
    app.kubernetes.io/name: signet
    app.kubernetes.io/instance: signet
    app.kubernetes.io/version: "0.8.0"
    helm.sh/chart: signet-0.8.0
spec:
  replicas: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: signet
      app.kubernetes.io/instance: signet
      app.kubernetes.io/component: keeper
  template:
    metadata:
      labels:
        app.kubernetes.io/name: signet
        app.kubernetes.io/instance: signet
        app.kubernetes.io/version: "0.8.0"
        app.kubernetes.io/component: keeper
      annotations:
        checksum/config: f50bded6ca7b5177e4819ab3ef488e32021ba1bdd443c42f318ddce4135d850a # signet.yaml is read at start only
    spec:
      serviceAccountName: signet-keeper
      automountServiceAccountToken: false # its token is for Vault, not for Kubernetes: below
      enableServiceLinks: false
      terminationGracePeriodSeconds: 30 # listen.drain, then up to 15 seconds for what is under way
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: signet
          image: signet:0.8.0
          args: [keeper, --config, /etc/signet/config/signet.yaml]
          ports:
            - {name: ops, containerPort: 9090}
          livenessProbe: {httpGet: {path: /livez, port: ops}}
          readinessProbe: {httpGet: {path: /readyz, port: ops}, periodSeconds: 5}
          resources:
            limits:
              memory: 128Mi
            requests:
              cpu: 10m
              memory: 128Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: config, mountPath: /etc/signet/config}
            - {name: token, mountPath: /var/run/secrets/kubernetes.io/serviceaccount}
      volumes:
        - {name: config, configMap: {name: signet-keeper}}
        - name: token
          projected:
            sources:
              - serviceAccountToken: {path: token, audience: vault}
---
apiVersion: v1
kind: Service
metadata:
  name: signet
  labels:
    app.kubernetes.io/name: signet
    app.kubernetes.io/instance: signet
    app.kubernetes.io/version: "0.8.0"
    helm.sh/chart: signet-0.8.0
spec:
  selector:
    app.kubernetes.io/name: signet
    app.kubernetes.io/instance: signet
    app.kubernetes.io/component: serve
  ports:
    - {name: http, port: 8080, targetPort: http}
---
# Metrics of the replicas and of the keeper.
apiVersion: v1
kind: Service
metadata:
  name: signet-metrics
  labels:
    app.kubernetes.io/name: signet
    app.kubernetes.io/instance: signet
    app.kubernetes.io/version: "0.8.0"
    helm.sh/chart: signet-0.8.0
    app.kubernetes.io/component: metrics
spec:
  clusterIP: None
  selector:
    app.kubernetes.io/name: signet
    app.kubernetes.io/instance: signet
  ports:
    - {name: ops, port: 9090, targetPort: ops}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: signet
  labels:
    app.kubernetes.io/name: signet
    app.kubernetes.io/instance: signet
    app.kubernetes.io/version: "0.8.0"
    helm.sh/chart: signet-0.8.0
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: signet
      app.kubernetes.io/instance: signet
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: http}]
    - ports: [{port: ops}]
      from:
        - namespaceSelector:
            matchLabels:
              kubernetes.io/metadata.name: monitoring
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: signet
  labels:
    app.kubernetes.io/name: signet
    app.kubernetes.io/instance: signet
    app.kubernetes.io/version: "0.8.0"
    helm.sh/chart: signet-0.8.0
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: signet
  labels:
    app.kubernetes.io/name: signet
    app.kubernetes.io/instance: signet
    app.kubernetes.io/version: "0.8.0"
    helm.sh/chart: signet-0.8.0
spec:
  replicas: 2
  selector:
    matchLabels:
      app.kubernetes.io/name: signet
      app.kubernetes.io/instance: signet
      app.kubernetes.io/component: serve
  template:
    metadata:
      labels:
        app.kubernetes.io/name: signet
        app.kubernetes.io/instance: signet
        app.kubernetes.io/version: "0.8.0"
        app.kubernetes.io/component: serve
      annotations:
        checksum/config: fba571d219ca630e90de420efb2d86551a4a6dd79de2acc2a977306495ae8ee2 # signet.yaml is read at start only
    spec:
      serviceAccountName: signet
      automountServiceAccountToken: false # its token is for Vault, not for Kubernetes: below
      enableServiceLinks: false
      terminationGracePeriodSeconds: 30 # listen.drain, then up to 15 seconds for what is under way
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: signet
              app.kubernetes.io/instance: signet
              app.kubernetes.io/component: serve
          matchLabelKeys: [pod-template-hash]
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: signet
              app.kubernetes.io/instance: signet
              app.kubernetes.io/component: serve
          matchLabelKeys: [pod-template-hash]
      containers:
        - name: signet
          image: signet:0.8.0
          args: [serve, --config, /etc/signet/config/signet.yaml]
          ports:
            - {name: http, containerPort: 8080}
            - {name: ops, containerPort: 9090}
          livenessProbe: {httpGet: {path: /livez, port: ops}}
          readinessProbe: {httpGet: {path: /readyz, port: ops}, periodSeconds: 5}
          resources:
            limits:
              memory: 256Mi
            requests:
              cpu: "1"
              memory: 256Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: config, mountPath: /etc/signet/config}
            - {name: clients, mountPath: /etc/signet/clients}
            - {name: token, mountPath: /var/run/secrets/kubernetes.io/serviceaccount}
      volumes:
        - {name: config, configMap: {name: signet}}
        - {name: clients, configMap: {name: signet-clients}} # a directory: a subPath would never change
        - name: token
          projected:
            sources:
              - serviceAccountToken: {path: token, audience: vault}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: signet
  labels:
    app.kubernetes.io/name: signet
    app.kubernetes.io/instance: signet
    app.kubernetes.io/version: "0.8.0"
    helm.sh/chart: signet-0.8.0
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: signet
      app.kubernetes.io/instance: signet
      app.kubernetes.io/component: serve
