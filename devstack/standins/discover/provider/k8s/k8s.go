// Package k8s stubs the go-discover provider that Vault imports directly.
package k8s

// Provider finds no servers.
type Provider struct{}
