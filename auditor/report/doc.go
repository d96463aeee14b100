// Package report builds an audit report from the issuance records and from the key changes in
// Vault's audit log. The report covers tokens by client and key version, rejected requests, session
// abuse, and key ages and rotations. It also shows which replicas and time ranges the records cover.
// The package does not call Vault itself.
//
// # How a report is built
//
// Start at [Report] in report.go, which is also the JSON format, and then read collector.go. The
// command `signet audit report` takes these steps:
//
//  1. It passes a [Collector] to package reconcile, which feeds it the entries of both logs.
//     [Collector.Observe] sends a record to records.go, and a key change to keychanges.go.
//  2. It adds the state of each key, as read from Vault (keys.go), and hashes the input files
//     (inputs.go).
//  3. [Collector.Report] assembles the sections.
//  4. It adds the user of each refresh token event (subjects.go), the result of the
//     reconciliation (comparison.go), and the results of the nightly audit (days.go).
//
// # Sections
//
//	counts by value and period       records.go, collector.go; lateretries.go
//	events, and which are listed     events.go, ranks.go; interruptions.go for those of signing
//	key ages and changes             keys.go, keychanges.go
//	revoked keys, and by whom        revoke*.go
//	changes to the clients files     clients.go, access.go
//	gaps in the logs and chains      coverage.go, breaks.go
//
// csv.go writes the counts as CSV, and the page subpackage renders a report as HTML.
package report
