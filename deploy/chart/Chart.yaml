apiVersion: v2
name: signet
description: Signs JWTs with keys that never leave HashiCorp Vault
type: application
version: 0.23.0
appVersion: 0.23.0
kubeVersion: ">=1.27.0-0"
