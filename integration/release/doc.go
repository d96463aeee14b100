// Package release tests backward compatibility with the first release: scripts that call it,
// files written for it and data that it stored must keep working.
//
// TestGolden compares the current binary with the golden files in testdata, which the
// released binary generated (except for testdata/config). To check the release itself
// against them, run the following from the repository root after TestLongMixedVersions has
// built it. Add -update to regenerate the files.
//
//	SIGNET_BIN=$PWD/bin/signet-dfa4a0e go test ./integration/release -run Golden
//
// When fixing a bug in the release changes a golden file, make that change in a separate
// commit that explains it.
//
// TestLongMixedVersions runs both binaries side by side against one Vault and one Redis.
//
// After a new release, set the released constant to its commit and add its new behavior to
// the golden files.
package release
