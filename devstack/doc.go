// Command devstack runs a local development stack: a real Vault, Redis and `signet serve`.
//
//	devstack run            runs all three, with Vault in this process
//	devstack server -dev    runs only Vault, like `vault server -dev`
//	devstack redis          runs an embedded Redis, for machines without redis-server
//
// `make run` uses the command in run/, which starts the same stack with an installed Vault.
//
// The devstack is a separate module because it links in Vault's core, which is large and is
// licensed under the Business Source License. The signet binary does not contain any of that
// code. Do not use the devstack in production.
package main
