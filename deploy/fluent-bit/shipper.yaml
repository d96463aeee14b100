# Sends the standard output of Signet's pods from each node to the collector.
apiVersion: v1
kind: ConfigMap
metadata: {name: ship-signet, namespace: audit-shippers}
data:
  fluent-bit.yaml: |
    service:
      storage.path: /state/queue
      # Each flush makes a chunk for each pod, and a chunk holds a file descriptor in the last 10 seconds
      # before each retry. These three settings keep a long outage within the usual limit of 1,024.
      # At most 16,384 chunks can await a retry, which takes about 900 descriptors. A shipper that stops
      # retries all its chunks at once, so it can delete some if it has more than about 900.
      flush: 10
      scheduler.base: 10 # with a shorter wait, a chunk is deleted if no descriptor is free
      scheduler.cap: 600
      multiline_buffer_limit: 8M # the default cuts lines at 2 MB
    pipeline:
      inputs:
        - name: tail
          # NAMESPACE_POD_UID/CONTAINER. The last * finds a file that was rotated while the shipper was down.
          path: /var/log/pods/signet_signet-*/signet/*.log*
          exclude_path: "*.gz,*.tmp,*-audit-reconcile-*,*-audit-watch-*,*_signet-check-*" # these pods print no records
          rotate_wait: 3650d # follow a rotated file until it is deleted, or it would be sent again
          tag_regex: ^/var/log/pods/[^_]+_(?<pod>[^_]+)_
          tag: <pod>
          multiline.parser: cri
          buffer_max_size: 8M
          read_from_head: true
          refresh_interval: 1 # a pod can come and go within the default minute
          db: /state/positions.db
          storage.type: filesystem
      filters:
        - {name: grep, match: "*", regex: stream stdout}
      outputs:
        - name: forward
          match: "*"
          host: audit-collector.signet.svc
          port: 24224
          require_ack_response: true
          retry_limit: no_limits # the default gives up after one retry
          storage.total_limit_size: 1G # then the oldest lines are dropped
          net.io_timeout: 30s
          compress: gzip # or a backlog costs the collector so much CPU that every chunk can time out
          tls: on
          tls.ca_file: /key/tls.crt
          tls.crt_file: /key/tls.crt
          tls.key_file: /key/tls.key
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: ship-signet, namespace: audit-shippers}
spec:
  selector: {matchLabels: {app: ship-signet}}
  template:
    metadata: {labels: {app: ship-signet}}
    spec:
      automountServiceAccountToken: false
      tolerations: [{operator: Exists}]
      containers:
        - name: fluent-bit
          image: fluent/fluent-bit:5.1.1
          args: [--config, /config/fluent-bit.yaml]
          resources: {requests: {cpu: 50m, memory: 128Mi}}
          securityContext: {runAsUser: 0, allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          volumeMounts:
            - {name: pods, mountPath: /var/log/pods, readOnly: true}
            - {name: state, mountPath: /state}
            - {name: config, mountPath: /config}
            - {name: key, mountPath: /key}
      volumes:
        - {name: pods, hostPath: {path: /var/log/pods}}
        - {name: state, hostPath: {path: /var/lib/ship-signet, type: DirectoryOrCreate}}
        - {name: config, configMap: {name: ship-signet}}
        - {name: key, secret: {secretName: ship-signet}}
