// Package service tests running replicas: their clients, mutual TLS and their behavior
// during outages.
package service
