package auditcmd

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"signet/admin/auditor/logscan"
	"signet/admin/auditor/records"
	"signet/cmd/signet/internal/cli"
	"signet/config"
)

// New returns the command `signet audit`.
func New() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "audit",
		Short: "Follow tokens into Vault's audit log, compare both, and add them up",
		Long: `Read Vault's audit log and Signet's issuance records: files, plain or gzip, in
any order. Nothing is changed, neither in Vault nor in the files.`,
		Example: `  signet audit trace - --vault-log /var/log/vault/audit.log --records issuance.jsonl
  signet audit reconcile --config signet.yaml --vault-log /var/log/vault/audit.log --records issuance.jsonl
  signet audit report --config signet.yaml --vault-log /var/log/vault/audit.log --records issuance.jsonl --out report.html`,
	}
	cmd.AddCommand(newAuditTraceCommand(), newAuditReconcileCommand(), newAuditReportCommand(), newAuditTokensCommand())
	return cmd
}

// hashTimeout is how long one call of sys/audit-hash may take.
const hashTimeout = 30 * time.Second

type auditSources struct {
	configPath         string
	records, vaultLogs []string
}

func (s *auditSources) add(flags *pflag.FlagSet) {
	cli.AddConfigFlag(flags, &s.configPath)
	flags.StringArrayVar(&s.records, "records", nil, "a file of issuance records; may be repeated (default: where audit.file writes them, rotated ones too)")
	flags.StringArrayVar(&s.vaultLogs, "vault-log", nil, "a file of Vault's audit log; may be repeated")
}

func (s *auditSources) needRecords(a config.Audit) error {
	s.findRecords(a)
	if len(s.records) == 0 {
		return cli.Usagef("name the issuance records: --records FILE. The configuration has no audit.file, or there is no such file here: the records went to standard output, or are on another host")
	}
	return nil
}

// findRecords finds the files of issuance records beside audit.file, if --records was not given.
func (s *auditSources) findRecords(a config.Audit) {
	if len(s.records) == 0 && a.File != "" {
		s.records = records.Files(a.File)
	}
}

func (s *auditSources) expand() (err error) {
	s.records, err = matching("records", s.records)
	if err != nil {
		return err
	}
	s.vaultLogs, err = matching("vault-log", s.vaultLogs)
	return err
}

func (s *auditSources) anyStdin() bool {
	return slices.Contains(s.records, logscan.Stdin) || slices.Contains(s.vaultLogs, logscan.Stdin)
}

func (s *auditSources) bothStdin() bool {
	return slices.Contains(s.records, logscan.Stdin) && slices.Contains(s.vaultLogs, logscan.Stdin)
}

// matching returns the files that the values of a flag name. A value is a path, - for standard input, or a pattern.
func matching(flag string, values []string) ([]string, error) {
	var files []string
	for _, value := range values {
		_, missing := os.Lstat(value)
		isPattern := missing != nil && strings.ContainsAny(value, "*?[") // an existing file may have such a name
		if !isPattern {
			files = append(files, value)
			continue
		}
		found, err := filepath.Glob(value)
		if err != nil || len(found) == 0 {
			return nil, cli.Usagef("--%s %s: there is no such file", flag, value)
		}
		files = append(files, found...)
	}
	return files, nil
}

// timeSpan returns the times of --since and --until. A flag that was not given means no bound.
func timeSpan(since, until string) (span logscan.Span, err error) {
	span.From, err = timeFlag("since", since)
	if err != nil {
		return span, err
	}
	span.To, err = timeFlag("until", until)
	if err != nil {
		return span, err
	}
	bothGiven := !span.From.IsZero() && !span.To.IsZero()
	if bothGiven && !span.From.Before(span.To) {
		return span, cli.Usagef("--since %s is not before --until %s", since, until)
	}
	return span, nil
}

// timeHelp says which texts timeFlag understands.
const timeHelp = "RFC 3339, a date, yesterday or today"

func timeFlag(name, text string) (time.Time, error) {
	midnight := time.Now().UTC().Truncate(24 * time.Hour)
	switch text {
	case "":
		return time.Time{}, nil
	case "today":
		return midnight, nil
	case "yesterday":
		return midnight.AddDate(0, 0, -1), nil
	}
	t, err := time.Parse(time.RFC3339, text)
	if err != nil {
		t, err = time.Parse(time.DateOnly, text)
	}
	if err != nil {
		return t, cli.Usagef("--%s %s: write a time such as 2026-11-27T12:00:00Z, or a date, yesterday or today, which are their midnights in UTC", name, text)
	}
	return t, nil
}

// name is what the lines about the progress call the log.
func logSource(cmd *cobra.Command, paths []string, name string, status *cli.Progress) logscan.Source {
	return logscan.Source{Paths: paths, Stdin: cmd.InOrStdin(), Progress: func(done, total int64) {
		if total > 0 {
			status.Printf("reading %s: %d of %d MB", name, done/1e6, total/1e6)
			return
		}
		status.Printf("reading %s: %d MB", name, done/1e6)
	}}
}
