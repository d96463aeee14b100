# The tests use these Services' IP addresses, so they do not depend on the cluster's DNS domain.
apiVersion: v1
kind: Service
metadata: {name: vault}
spec: {selector: {app: vault}, ports: [{port: 8200}]}
---
apiVersion: v1
kind: Service
metadata: {name: redis}
spec: {selector: {app: redis}, ports: [{port: 6379}]}
---
apiVersion: v1
kind: Service
metadata: {name: ingress}
spec: {selector: {app: ingress}, ports: [{port: 443, targetPort: 8443}]}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: servers}
