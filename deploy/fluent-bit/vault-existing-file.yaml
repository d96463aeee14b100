# Entries for HashiCorp's Vault chart (0.34.1) that ship an audit file that you already have.
# Merge them into your values by hand: Helm replaces lists, so a second -f would remove your own
# volumes, sidecars and postStart.
#
# Use them only if Vault has a second audit device, and you rotate the file by renaming it.
# Adjust AUDIT_FILE and the mount named audit. See docs/audit/kubernetes.md.
server:
  annotations: # keep Vault's cloud identity, which may unseal it, out of the sidecar
    eks.amazonaws.com/skip-containers: fluent-bit
    azure.workload.identity/skip-containers: fluent-bit
  volumes: # optional, so that Vault starts without them
    - {name: ship-config, configMap: {name: ship-vault, optional: true}}
    - {name: ship-key, secret: {secretName: ship-vault, optional: true}}
    - {name: ship-no-token, emptyDir: {}}
    # The queue must not fill Vault's volume. A large emptyDir could get the pod evicted.
    - name: ship-state
      ephemeral:
        volumeClaimTemplate:
          spec:
            accessModes: [ReadWriteOnce]
            resources: {requests: {storage: 5Gi}}
            # storageClassName: NAME # without this or a default StorageClass, the pod stays Pending
  # While this container is down, the pod is not ready. Keep server.service.publishNotReadyAddresses true.
  extraContainers:
    - name: fluent-bit # inherits Vault's user from the pod, which it needs to read the file
      image: fluent/fluent-bit:5.1.1
      args: [--config, /config/fluent-bit.yaml]
      env:
        - {name: AUDIT_FILE, value: /vault/audit/audit.log}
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
        - {name: ship-state, mountPath: /state}
        - {name: ship-config, mountPath: /config}
        - {name: ship-key, mountPath: /key}
        # Hides the token of Vault's service account, which may patch Vault's pods.
        - {name: ship-no-token, mountPath: /var/run/secrets/kubernetes.io/serviceaccount, readOnly: true}
