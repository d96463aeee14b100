package auditcmd

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"signet/admin/auditor/logscan"
	"signet/admin/auditor/records"
	"signet/cmd/signet/internal/cli"
	"signet/config"
)

// New returns the `signet audit` command.
func New() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "audit",
		Short: "Trace tokens, reconcile the logs and write audit reports",
		Long: `Analyze Vault's audit log and Signet's issuance records. Files can be plain or
gzipped, and can be given in any order. These commands do not modify Vault or the logs.`,
		Example: `  signet audit trace - --vault-log /var/log/vault/audit.log --records issuance.jsonl
  signet audit reconcile --config signet.yaml --vault-log /var/log/vault/audit.log --records issuance.jsonl
  signet audit report --config signet.yaml --vault-log /var/log/vault/audit.log --records issuance.jsonl --out report.html`,
	}
	cmd.AddCommand(newTraceCommand(), newReconcileCommand(), newReportCommand(), newTokensCommand())
	return cmd
}

// hashTimeout is the timeout for each call to Vault's sys/audit-hash endpoint.
const hashTimeout = 30 * time.Second

type auditSources struct {
	configPath         string
	records, vaultLogs []string
}

func (s *auditSources) addFlags(flags *pflag.FlagSet) {
	cli.AddConfigFlag(flags, &s.configPath)
	flags.StringArrayVar(&s.records, "records", nil, "issuance records file (repeatable; default: audit.file and its rotated files)")
	flags.StringArrayVar(&s.vaultLogs, "vault-log", nil, "Vault audit log file (repeatable)")
}

func (s *auditSources) requireRecords(a config.Audit) error {
	s.findRecords(a)
	if len(s.records) == 0 {
		return cli.Usagef("specify the issuance records with --records FILE: audit.file is not set, or its file does not exist on this host; the records may have been written to stdout or on another host")
	}
	return nil
}

// findRecords uses audit.file and its rotated files if --records was not given.
func (s *auditSources) findRecords(a config.Audit) {
	if len(s.records) == 0 && a.File != "" {
		s.records = records.Files(a.File)
	}
}

func (s *auditSources) expand() (err error) {
	s.records, err = expandGlobs("records", s.records)
	if err != nil {
		return err
	}
	s.vaultLogs, err = expandGlobs("vault-log", s.vaultLogs)
	return err
}

func (s *auditSources) anyStdin() bool {
	return slices.Contains(s.records, logscan.Stdin) || slices.Contains(s.vaultLogs, logscan.Stdin)
}

func (s *auditSources) bothStdin() bool {
	return slices.Contains(s.records, logscan.Stdin) && slices.Contains(s.vaultLogs, logscan.Stdin)
}

// expandGlobs expands the glob patterns among a flag's values. Each value is a path, a glob
// pattern, or "-" for stdin.
func expandGlobs(flag string, values []string) ([]string, error) {
	var files []string
	for _, value := range values {
		_, statErr := os.Lstat(value)
		isPattern := statErr != nil && strings.ContainsAny(value, "*?[") // if a file has this exact name, it is not a pattern
		if !isPattern {
			files = append(files, value)
			continue
		}
		matches, err := filepath.Glob(value)
		if err != nil || len(matches) == 0 {
			return nil, cli.Usagef("--%s %s: no matching files", flag, value)
		}
		files = append(files, matches...)
	}
	return files, nil
}

// parseTimeSpan parses --since and --until. If a flag is omitted, that end of the span is
// unbounded.
func parseTimeSpan(since, until string) (span logscan.Span, err error) {
	span.From, err = parseTimeFlag("since", since)
	if err != nil {
		return span, err
	}
	span.To, err = parseTimeFlag("until", until)
	if err != nil {
		return span, err
	}
	bothGiven := !span.From.IsZero() && !span.To.IsZero()
	if bothGiven && !span.From.Before(span.To) {
		return span, cli.Usagef("--since %s is not before --until %s", since, until)
	}
	return span, nil
}

// timeHelp lists the formats that parseTimeFlag accepts.
const timeHelp = "an RFC 3339 time, a date, yesterday, today, or an age such as 1h or 7d"

func parseTimeFlag(name, text string) (time.Time, error) {
	midnight := time.Now().UTC().Truncate(24 * time.Hour)
	switch text {
	case "":
		return time.Time{}, nil
	case "today":
		return midnight, nil
	case "yesterday":
		return midnight.AddDate(0, 0, -1), nil
	}
	if age := parseAge(text); age > 0 {
		return time.Now().UTC().Add(-age).Truncate(time.Second), nil
	}
	t, err := time.Parse(time.RFC3339, text)
	if err != nil {
		t, err = time.Parse(time.DateOnly, text)
	}
	if err != nil {
		return t, cli.Usagef("--%s %s: use a time such as 2026-11-27T12:00:00Z, an age such as 1h or 7d, or a day (a date, yesterday or today), which means midnight UTC", name, text)
	}
	return t, nil
}

// parseAge parses a Go duration or a whole number of days, such as "7d". It returns zero
// for any other input.
func parseAge(text string) time.Duration {
	if number, inDays := strings.CutSuffix(text, "d"); inDays {
		days, err := strconv.ParseUint(number, 10, 16) // limited to 16 bits so that the Duration cannot overflow
		if err != nil {
			return 0
		}
		return time.Duration(days) * 24 * time.Hour
	}
	age, _ := time.ParseDuration(text) // zero on error
	return age
}

// logSource returns a source that reads the given files. The name identifies the log in
// progress messages.
func logSource(cmd *cobra.Command, paths []string, name string, progress *cli.Progress) logscan.Source {
	return logscan.Source{Paths: paths, Stdin: cmd.InOrStdin(), Progress: func(done, total int64) {
		if total > 0 {
			progress.Printf("reading %s: %d of %d MB", name, done/1e6, total/1e6)
			return
		}
		progress.Printf("reading %s: %d MB", name, done/1e6)
	}}
}
