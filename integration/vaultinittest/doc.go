// Package vaultinittest tests vaultinit's policies against a real Vault. They must allow
// every request that Signet needs and deny others.
//
// A denial proves little if the request is also malformed, so each is followed by a control
// request that must be allowed: the same request with allowed parameters, or sent as root.
//
// To run a subset: go test -run TestPolicies/Issuer/Denied ./integration
package vaultinittest
