package cli

import (
	"bytes"
	"cmp"
	"fmt"
	"log/slog"
	"os"
	"os/user"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"signet/audit"
	"signet/audit/journal"
	"signet/config"
	"signet/internal/regularfile"
)

// AuditCommand writes an audit record of a command that has changed something, or has tried to.
// failed is the command's error; nil = it succeeded. r has the subject, ring or sessions that the
// command was about, and AuditCommand adds everything else.
//
// Records of commands are written into a file of their own beside audit.file. If that file cannot
// be written, AuditCommand prints the record to standard error and returns no error: in an
// emergency, the command's work matters more than its record.
func AuditCommand(cmd *cobra.Command, a config.Audit, r audit.Record, failed error) {
	_, name, _ := strings.Cut(cmd.CommandPath(), " ") // CommandPath begins with "signet "
	r.Event = audit.EventCommand
	r.Kind = name
	r.User = osUser()
	for _, f := range givenFlags(cmd) {
		r.Flags = append(r.Flags, "--"+f.name+"="+f.value)
	}
	if failed != nil {
		r.Reason = failed.Error()
	}
	if a.File == "" {
		printRecord(cmd, a, r, "which audit.file would keep")
		return
	}
	if err := keepRecords(cmd, a, r); err != nil {
		printRecord(cmd, a, r, fmt.Sprintf("which could not be kept (%v)", err))
	}
}

// AuditDerived writes the records of the constants that Vault has derived for a command into the file of
// [AuditCommand]. If there is no such file, or it cannot be written, there are no records: the command
// may only have read the keys, and whoever may do that need not be able to write records.
func AuditDerived(cmd *cobra.Command, a config.Audit, derived []audit.Record) {
	if a.File != "" && len(derived) > 0 {
		_ = keepRecords(cmd, a, derived...)
	}
}

// keepRecords writes records of a command into the file for them beside audit.file.
func keepRecords(cmd *cobra.Command, a config.Audit, records ...audit.Record) error {
	file := a.File + audit.CommandsSuffix
	if err := writeRecords(cmd, a, journal.Config{File: file}, records...); err != nil {
		return err
	}
	regularfile.CopyOwner(file, a.File) // so that a reader of the service's records can read these too
	return nil
}

// printRecord prints the record of a command. why says why the record is printed, and not in a file.
func printRecord(cmd *cobra.Command, a config.Audit, r audit.Record, why string) {
	var lines bytes.Buffer
	_ = writeRecords(cmd, a, journal.Config{Stdout: &lines}, r) // writing to a buffer does not fail
	if all := bytes.Split(lines.Bytes(), []byte("\n")); len(all) > 1 {
		commandRecord := all[1] // the first record is the start of this process
		cmd.PrintErrf("record of this command, %s: %s\n", why, commandRecord)
	}
}

// writeRecords opens the journal of a command for some records. c only says where they go.
func writeRecords(cmd *cobra.Command, a config.Audit, c journal.Config, records ...audit.Record) error {
	c.Replica = a.Replica + audit.CommandsSuffix
	c.Build = Version(cmd)
	c.Fsync = journal.Always
	c.Logger = slog.New(slog.DiscardHandler)
	j, err := journal.Open(c)
	if err != nil {
		return err
	}
	for _, r := range records {
		j.Emit(r)
	}
	return j.Close()
}

// osUser returns the name of the user who runs this process. Under sudo it adds the name of the
// user who ran sudo.
func osUser() string {
	name := strconv.Itoa(os.Getuid())
	if u, err := user.Current(); err == nil {
		name = cmp.Or(u.Username, name)
	}
	if by := os.Getenv("SUDO_USER"); by != "" {
		name += " (sudo by " + by + ")"
	}
	return name
}
