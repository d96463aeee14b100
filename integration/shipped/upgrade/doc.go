// Package upgrade runs the session script of every release alongside the current one, and upgrades
// and rolls back an audit host. It reads the releases from the Git history, so `make test-all` runs
// it and `make test` does not.
package upgrade
