# Stands in for deploy/fluent-bit/collector.yaml. The tests copy the logs into its volume.
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: audit-logs}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: audit-accepted}
data: {accepted.txt: "# an earlier line\n"}
---
apiVersion: v1
kind: Pod
metadata: {name: audit-collector, labels: {app: audit-collector}}
spec:
  terminationGracePeriodSeconds: 1
  securityContext: {runAsNonRoot: true, fsGroup: 65532, seccompProfile: {type: RuntimeDefault}}
  containers:
    - name: workload
      image: registry.example.com/orders:1.0.0
      securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
      volumeMounts: [{name: logs, mountPath: /logs}]
  volumes: [{name: logs, persistentVolumeClaim: {claimName: audit-logs}}]
