// Package upgrade runs the session script of every release alongside the current one. It
// reads the scripts from the Git history, so `make test-all` runs it and `make test` does not.
package upgrade
