// Package setup creates the files that `signet init` writes: signet.yaml and its supporting
// files, a clients file with an initial client, and the configuration directory for an
// additional host. The package never prints output, prompts for input, or contacts Vault or
// Redis.
package setup
