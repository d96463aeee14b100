// Package setup creates the files for `signet init`: signet.yaml and its supporting files,
// a first client, and the directory for another host. It does not print, prompt, or contact
// Vault or Redis.
package setup
