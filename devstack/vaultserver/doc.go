// Package vaultserver runs a real Vault and its HTTP API in-process. It includes the transit
// and PKI secrets engines, the auth methods that Signet supports, and file audit devices.
// Data is stored in memory or in a directory.
//
// Do not use it in production: the unseal key is printed or stored next to the data.
package vaultserver
