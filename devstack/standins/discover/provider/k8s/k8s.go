// Package k8s stubs go-discover's Kubernetes provider, which Vault imports directly.
package k8s

// Provider is a placeholder that does not discover any servers.
type Provider struct{}
