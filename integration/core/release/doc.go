// Package release tests that a program that follows the manual of the previous release keeps
// working. Package stored covers what the releases stored.
//
// The TestGolden tests compare the current code with the golden files in testdata, and name each
// line that is no longer true. Except for those in testdata/config, the files were recorded from
// the previous release. Additions pass. At a release, this command records them:
//
//	go test ./integration/core/release -run Golden -update
//
// The command never removes a fact. Run the tests several times before you commit its result, and
// take back any addition that does not hold in every run, such as the dates of open days. To break
// something that the manual showed, change its line by hand, and give the upgrade step in the
// changelog. Any other line may change too.
//
// TestLongMixedVersions runs the previous release beside the current binary, against one Vault
// and one Redis.
package release
