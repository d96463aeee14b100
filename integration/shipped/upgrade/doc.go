// Package upgrade upgrades an audit host from the previous release, and rolls it back. It builds
// that release from the Git history, so `make test-all` runs it and `make test` does not.
package upgrade
