// Package setup does the work of `signet init` on a host: it writes signet.yaml and the files
// that signet.yaml names, makes a first client, and collects the files for another host. It
// prints nothing, asks the user nothing, and sends nothing to Vault or Redis.
package setup
