# Configures the sidecar that sends a Vault pod's audit file to the collector.
# It reads a file because on standard output, long lines are split and may stay so.
apiVersion: v1
kind: ConfigMap
metadata: {name: ship-vault, namespace: vault}
data:
  fluent-bit.yaml: |
    service:
      storage.path: /state/queue
      storage.max_chunks_up: 32 # of about 2 MB each, to stay within the memory limit
      flush: 10 # shipper.yaml explains these three
      scheduler.base: 10
      scheduler.cap: 600
    pipeline:
      inputs:
        - name: tail
          path: ${AUDIT_FILE}* # also finds a file that was rotated while the sidecar was down
          exclude_path: "*.gz,*.bz2,*.xz,*.zst,*.lz4,*.zip"
          rotate_wait: 3650d # follow a rotated file until it is deleted, or it would be sent again
          # Keep old files apart from new lines, because the audit also dates an entry by its neighbors.
          tag_regex: (?<file>[-.\w]+)$
          tag: ${HOSTNAME}.${POD_UID}.<file>
          buffer_max_size: 8M
          truncate_long_lines: true # the audit reports a cut line; by default, the rest of the file is skipped
          read_from_head: true
          refresh_interval: 1
          db: /state/positions.db
          storage.type: filesystem
      outputs:
        - name: forward
          match: "*"
          host: audit-collector.signet.svc
          port: 24225
          require_ack_response: true
          retry_limit: no_limits
          storage.total_limit_size: 4G # then the oldest lines are dropped
          net.io_timeout: 30s
          compress: gzip # or a backlog costs the collector so much CPU that every chunk can time out
          tls: on
          tls.ca_file: /key/tls.crt
          tls.crt_file: /key/tls.crt
          tls.key_file: /key/tls.key
