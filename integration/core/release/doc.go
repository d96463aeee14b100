// Package release tests backward compatibility. Scripts, configuration files and stored data
// that worked with a release must keep working.
//
// The TestGolden tests compare the current code with the golden files in testdata, and name each
// line that is no longer true. Except for those in testdata/config, the files were recorded from
// the releases. Additions pass. At a release, this command records them:
//
//	go test ./integration/core/release -run Golden -update
//
// The command never removes a fact. Run the tests several times before you commit its result, and
// take back any addition that does not hold in every run. If a bug fix makes a line untrue,
// change that line by hand, in a separate commit that explains it.
//
// TestLongMixedVersions runs the first and the previous release beside the current binary, against
// one Vault and one Redis.
//
// After a release, add it to harness.Releases.
package release
