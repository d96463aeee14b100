// Package cli provides the code that all commands share, so that they behave alike: the root
// command, exit codes, flags, output, prompts, and access to Vault with the operator's token.
// The commands themselves are in the packages beside this one, such as keyscmd.
//
// # How a command runs
//
// Start at run.go and root.go. [NewRoot] assembles the commands and gives them their common
// behavior, such as finding signet.yaml (configfile.go). [Run] executes one command line, and
// turns its error into an exit code: 2 for an error from [Usagef], 3 for [ErrFound], and 1 for
// any other.
//
// # Output
//
// A command says what kind of text it prints, and this package lays it out for a terminal or a
// pipe. terminalOf, in terminal.go, decides which of the two a stream is.
//
//	data, such as a token     cmd.Printf, which changes nothing
//	sentences                 Printf (prose.go)
//	warnings and notes        Warnf, Label (prose.go)
//	advice for a person       Notef (prose.go): only on a terminal, never beside JSON or CSV
//	rows and lists            Table (table.go; terminaltable.go and columns.go fit a terminal)
//	a table or JSON           Format.Show (output.go)
//	times, counts, raw text   format.go
//	a library's log           NewLogger (logger.go)
//
// # Other files
//
//   - flags.go, logflags.go, commands.go and errors.go parse and check the command line, and
//     help.go and completion.go describe it.
//   - prompt.go asks for confirmation. input.go and files.go read tokens and clients files.
//   - The operator*.go files connect to Vault with the operator's token, and override.go keeps
//     a command from changing another Vault than the configured one. servicelogin.go connects
//     with Signet's own credentials.
//   - auditrecord.go records what a command has changed.
//   - audithost.go, certificates.go and unusedredis.go hold messages that several commands give.
package cli
