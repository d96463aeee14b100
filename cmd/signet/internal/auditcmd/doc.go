// Package auditcmd implements `signet audit`, whose commands read Vault's audit log and Signet's
// issuance records. The package turns flags and signet.yaml into the input of the packages under
// auditor, which analyze the logs, and turns their results into output and an exit code.
//
// # How the logs are reconciled
//
// Start at audit.go, which lists the commands, and follow runReconcile in reconcile.go. The commands
// days and report take the same steps:
//
//  1. The auditor section of signet.yaml supplies the flags that were omitted (select.go).
//  2. The command logs in to Vault as the auditor, if that login is configured and the user has no
//     token of their own (login.go).
//  3. It selects the files for its period, and selects them again if one is archived before it is
//     opened (select.go).
//  4. reconcileConfig describes what Signet is expected to do in Vault, and which findings are
//     accepted (accept.go). Package reconcile then compares the logs.
//
// # Commands
//
// A command's files begin with its name, and each command has a package that does its work:
//
//	reconcile   reconcile*.go     package reconcile
//	days        days*.go          package ledger, which stores each day's result
//	watch       watch*.go         package watch, which stores the alarms
//	status      status.go         packages watch and ledger
//	accept      days_accept*.go   packages acceptfile and ledger; accept.go is for the --accept flag
//	report      report*.go        packages report and report/page
//	trace       trace*.go         package trace
//	tokens      tokens*.go        package tokenlist
//	check       check.go          package setupcheck
//
// Files that end in _print.go write a command's results. Those that end in _terminal.go write the
// layout for a terminal, which may fold what a pipe gets in full. period.go parses the flags that
// select a period.
package auditcmd
