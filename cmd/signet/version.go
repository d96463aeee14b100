package main

import (
	"runtime/debug"
	"slices"
)

// unversioned is the version of a binary that was built without make.
const unversioned = "dev"

// version is set at link time. `make build` sets it to the contents of the VERSION file,
// followed by a plus sign and the commit.
var version = unversioned

// withCommit returns linked, the version set at link time. If none was set, it adds the
// commit that the go command recorded, in the Makefile's format.
func withCommit(linked string, settings []debug.BuildSetting) string {
	i := slices.IndexFunc(settings, func(s debug.BuildSetting) bool { return s.Key == "vcs.revision" })
	if linked != unversioned || i < 0 {
		return linked
	}
	commit := settings[i].Value
	commit = commit[:min(len(commit), 12)]
	if slices.Contains(settings, debug.BuildSetting{Key: "vcs.modified", Value: "true"}) {
		commit += "-dirty"
	}
	return linked + "+" + commit
}
