package harness

import "slices"

// A Release is a published version of Signet.
type Release struct {
	Version string
	Commit  string
}

// Releases lists every release, oldest first. Add a row after each release.
var Releases = []Release{
	{"0.1.0", "dfa4a0e4"},
	{"0.2.0", "5320e2d1"},
	{"0.3.0", "f0a63543"},
	{"0.4.0", "4740854d"},
	{"0.5.0", "614d806a"},
	{"0.6.0", "c3a786e8"},
	{"0.7.0", "ecdaf238"},
	{"0.8.0", "43c8bc3b"},
	{"0.9.0", "43d51aa1"},
	{"0.10.0", "ee516f0c"},
	{"0.11.0", "ec6e5457"},
	{"0.12.0", "f9568a6d"},
	{"0.13.0", "bada4692"},
	{"0.14.0", "a6936e02"},
	{"0.15.0", "95018dd6"},
	{"0.16.0", "97032b9a"},
	{"0.17.0", "402ab6cd"},
	{"0.18.0", "f4efa3fa"},
	{"0.19.0", "0951dfef"},
	{"0.20.0", "1aa07ef4"},
}

var (
	// FirstRelease defined the stored formats.
	FirstRelease = Releases[0]
	// PreviousRelease is the release from which users upgrade to this tree.
	PreviousRelease = Releases[len(Releases)-1]
)

// CommitOf returns the commit of a released version, such as 0.9.0. It panics for any other
// version.
func CommitOf(version string) string {
	i := slices.IndexFunc(Releases, func(r Release) bool { return r.Version == version })
	if i < 0 {
		panic("harness: no release has the version " + version)
	}
	return Releases[i].Commit
}
