# The tests replace NAME and ARGS.
apiVersion: v1
kind: Pod
metadata: {name: NAME, labels: {app: NAME}}
spec:
  serviceAccountName: servers
  terminationGracePeriodSeconds: 1
  containers:
    - name: workload
      image: registry.example.com/orders:1.0.0
      args: ARGS
      volumeMounts: [{name: tls, mountPath: /tls}]
  volumes: [{name: tls, secret: {secretName: tls}}]
