// Package vaultinittest tests vaultinit's policies against a real Vault. The policies must
// allow every request that Signet needs and deny the rest.
//
// A denial proves little if the request is also malformed. Each denied request is therefore
// followed by a control request that must succeed. The control is the same request, either
// with allowed parameters or with the root token.
//
// To run a subset of the tests:
//
//	go test -run TestPolicies/Issuer/Denied ./integration
package vaultinittest
