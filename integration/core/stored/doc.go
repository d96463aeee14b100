// Package stored tests that the current code opens what the releases stored.
//
// Each directory in testdata was written by the binary of the release that it is named after.
// Never edit or replace one. Its keys, tokens and secrets belonged to servers that ran only for
// the recording.
//
// testdata/deployments has the Redis keys, Vault keys, revocation log, tokens, key cache, issuance
// records and Vault's log of one replica. The older releases are there for these reasons:
//
//	0.1.0   counts retries in a session, and has the first policies
//	0.2.0   repeats an outcome record if the disk fills up, as it did in this recording
//	0.3.0   does too, and is the last whose sessions have a random parent
//	0.4.0   is the last that records no key derivations, such as that of a start that failed
//	0.7.0   is the last with the policies in vaultkeys/vaultspec/templates/released
//	0.9.0   has the current policies, but sends no heads
//	0.13.0  is the last whose records only anchors protect
//	0.21.0  is the last without a revocation log, and whose sessions keep no restrictions
//	0.22.0  is the last without endings and email addresses, and has a canary that Vault rejected
//
// testdata/audithosts has the day results and the accept file of an audit host, with the generated
// logs that it read. Release 0.20.0 accepts a token by its jti alone. Results of 0.16.0, the first
// release to store any, are in the testdata of package release.
//
// At a release, this command adds its directories, which are named after the file VERSION:
//
//	go test ./integration/core/stored -run Record -record
//
// Without the flag, the same tests record into a temporary directory and check the result. When a
// release stores something new, extend them first. What only a rare event stores, such as a full
// revocation log, is in literal form in a TestStored test of the package that reads it.
package stored
