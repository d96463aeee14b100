# Entries for HashiCorp's Vault chart (0.34.1) that rotate and ship a new audit file.
# Merge them into your values by hand: Helm replaces lists, so a second -f would remove your own
# volumes, sidecars and postStart.
#
# Follow the order in docs/audit/kubernetes.md, because another order can stop Vault:
# first the volume on EVERY pod, then a second audit device elsewhere, and only then this file's device.
# Archive whatever /vault/audit already holds before you mount a volume over it.
# For OpenBao, set program=bao, and replace every /vault/audit with /openbao/audit.
server:
  # 3 GiB of rotated files and 4 GB of queue. alerts.yaml watches the free space.
  auditStorage:
    enabled: true
    size: 10Gi
    # storageClass: NAME # without this or a default StorageClass, the pod stays Pending
  # The rotation runs in Vault's container, because shareProcessNamespace would expose Vault's process
  # to the sidecar. Its SIGHUP also makes Vault reload its configuration and certificates.
  postStart:
    - /bin/sh
    - -c
    - |
      program=vault log=/vault/audit/shipped.log rotate_at=$((100 << 20)) keep=$((3 << 30))

      report() { echo "audit log rotation failed: $*" >>/proc/1/fd/2; }

      server_pid() {
        for pid in $(pidof "$program"); do # also lists the readiness probe and operators' commands
          case $(tr '\0' ' ' <"/proc/$pid/cmdline") in "$program server "*) echo "$pid" && return ;; esac
        done
        return 1
      }

      rotate() {
        server=$(server_pid) || { report "no process is named '$program server'; correct the postStart hook"; return; }
        mv "$log" "$log.$(date -u +%Y%m%dT%H%M%SZ)" || { report "cannot rename $log; check its volume"; return; }
        # Vault writes to the renamed file until it has created a new one, so do not prune before then.
        until kill -HUP "$server"; sleep 10; [ -e "$log" ]; do
          report "$program did not reopen $log after SIGHUP; check its log and the volume"
        done
      }

      prune() {
        total=0
        for file in $(ls -r "$log".*Z); do
          size=$(stat -c %s "$file")
          # Empty it first, because a stuck shipper keeps a deleted file's space.
          [ "$total" -lt "$keep" ] || { true >"$file"; rm -f "$file"; }
          total=$((total + size))
        done
      }

      # Without the redirections, the hook would never end.
      (
        while :; do
          before=$(stat -c %s "$log")
          sleep 10
          after=$(stat -c %s "$log")
          # SIGHUP kills a Vault that is starting. A file that grows shows that Vault has started.
          [ "$after" -gt "$before" ] && [ "$after" -ge "$rotate_at" ] && rotate
          prune
        done
      ) </dev/null >/dev/null 2>&1 &
  annotations: # keep Vault's cloud identity, which may unseal it, out of the sidecar
    eks.amazonaws.com/skip-containers: fluent-bit
    azure.workload.identity/skip-containers: fluent-bit
  volumes: # optional, so that Vault starts without them
    - {name: ship-config, configMap: {name: ship-vault, optional: true}}
    - {name: ship-key, secret: {secretName: ship-vault, optional: true}}
    - {name: ship-no-token, emptyDir: {}}
  # While this container is down, the pod is not ready. Keep server.service.publishNotReadyAddresses true.
  extraContainers:
    - name: fluent-bit # inherits Vault's user from the pod, which it needs to read the file
      image: fluent/fluent-bit:5.1.1
      args: [--config, /config/fluent-bit.yaml]
      env:
        - {name: AUDIT_FILE, value: /vault/audit/shipped.log}
        - {name: POD_UID, valueFrom: {fieldRef: {fieldPath: metadata.uid}}}
      resources: # equal, so that a Guaranteed pod stays so
        requests: {cpu: 250m, memory: 512Mi}
        limits: {cpu: 250m, memory: 512Mi}
      securityContext:
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities: {drop: [ALL]}
        seccompProfile: {type: RuntimeDefault}
      volumeMounts:
        - {name: audit, mountPath: /vault/audit, readOnly: true}
        - {name: audit, mountPath: /state, subPath: shipper}
        - {name: ship-config, mountPath: /config}
        - {name: ship-key, mountPath: /key}
        # Hides the token of Vault's service account, which may patch Vault's pods.
        - {name: ship-no-token, mountPath: /var/run/secrets/kubernetes.io/serviceaccount, readOnly: true}
