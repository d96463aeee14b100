// Package transitname validates transit key names and mount paths. It is stricter than
// Vault, so that valid names need no escaping in a URL or policy. The rules are enforced by
// package config, and also by package vaultspec, which writes the names into policies.
package transitname

import (
	"regexp"
	"strings"
)

var (
	keyPattern   = regexp.MustCompile(`^[A-Za-z0-9_]([A-Za-z0-9_-]{0,126}[A-Za-z0-9_])?$`)
	mountPattern = regexp.MustCompile(`^[A-Za-z0-9_][A-Za-z0-9_.-]*(/[A-Za-z0-9_][A-Za-z0-9_.-]*)*$`)
)

// ValidKey reports whether name is a valid transit key name. The rule is the same as
// Vault's framework.GenericNameRegex, except that it forbids dots and limits names to 128
// characters.
func ValidKey(name string) bool { return keyPattern.MatchString(name) }

// ValidMount reports whether path is a valid mount path for a secrets engine or auth method.
// Leading and trailing slashes are invalid.
func ValidMount(path string) bool { return mountPattern.MatchString(path) }

// LogMount returns the mount of a revocation log's path, and reports whether the path has the form
// MOUNT/data/DIRECTORY, as in the API of a KV engine of version 2.
func LogMount(path string) (mount string, ok bool) {
	mount, _, ok = strings.Cut(path, "/data/")
	return mount, ok && ValidMount(path)
}
