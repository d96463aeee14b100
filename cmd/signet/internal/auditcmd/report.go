package auditcmd

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"signet/admin/auditor/logscan"
	"signet/admin/auditor/reconcile"
	"signet/admin/auditor/report"
	"signet/admin/auditor/report/page"
	"signet/cmd/signet/internal/cli"
	"signet/internal/regularfile"
)

type reportOptions struct {
	comparisonOptions

	period    string
	format    string
	out       string
	reconcile bool

	command string // with these flags
}

func newAuditReportCommand() *cobra.Command {
	var o reportOptions
	cmd := &cobra.Command{
		Use:   "report --config FILE [--records FILE...] [--vault-log FILE...] --out FILE",
		Short: "Add up what was issued, refused and revoked, how old the keys are and who rotated them",
		Long: `Write a report for an auditor, from the issuance records and Vault's audit log. It
has:

  - a first page to sign: the verdict, exceptions, where each key came from, and what
    no log can show
  - tokens by client, audience, ring, key version and grant
  - refusals, failed authentications and revocations
  - reuse of refresh tokens, and other security events
  - the age of every key version, compared with its rotation period and with two years
    (NIST SP 800-57)
  - rotations, and who made them
  - the replicas and times that the records cover

Files may be plain or gzip, of several replicas, rotated, in any order. The file
name - stands for standard input. For several files, repeat the flag, or give a
pattern in quotes, such as 'records-*.jsonl.gz'.

The report has figures for each hour if it covers up to three days, for each day up
to 92 days, and for each week beyond. --period chooses another period. The ages of
keys come from Vault, if your own token may read them (VAULT_ADDR, VAULT_TOKEN or
~/.vault-token; the policy signet-auditor is enough). Otherwise they come from
Vault's audit log. The report says which.

The format html is one file that needs no network and no script. It needs --out. The
format json has everything, and csv is one long table of period, dimension, value
and count. A token counts once it is issued.

If Vault's log is clear, the command also checks whether every signature in the log
was declared in a record, as signet audit reconcile does. If the log is hashed, it
does so only with --reconcile or --seen, and else the report begins with that command.

Exit code 3 if the chain of records is broken, and 1 if there are no records of the
time of --since and --until. If both logs were compared, the exit code is that of
signet audit reconcile: 3 with findings, 1 if not everything could be judged. The
report is written in all these cases, and says so.`,
		Example: `  signet audit report --config signet.yaml --records records.jsonl --vault-log audit.log --out report.html
  signet audit report --config signet.yaml --vault-log audit.log --reconcile --out report.html
  signet audit report --config signet.yaml --records a.jsonl.gz --records b.jsonl --since 2026-10-01T00:00:00Z --format csv`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			o.command = cli.CommandLine(cmd) // before check replaces patterns by the names of files
			if err := o.check(); err != nil {
				return err
			}
			r, err := makeReport(cmd, &o)
			if err != nil {
				return err
			}
			if err := o.write(cmd, r); err != nil {
				return err
			}
			return reportError(r)
		},
	}
	o.add(cmd)
	return cmd
}

func reportError(r *report.Report) error {
	if n := r.Coverage.Breaks.Count; n > 0 {
		return fmt.Errorf("%w: the chain of records is broken in %s: signet audit reconcile says more", cli.ErrFound, cli.Plural(n, "place"))
	}
	if n := r.Comparison.Undeclared; n > 0 {
		return fmt.Errorf("%w: Vault made %s that no record declares: signet audit reconcile says which", cli.ErrFound, cli.Plural(n, "signature"))
	}
	if r.Summary.Chain == report.ChainNone {
		return errors.New("the records do not reach into the time of --since and --until: give the files that do")
	}
	return verdictError(reconcile.Verdict(r.Comparison.Verdict))
}

func (o *reportOptions) add(cmd *cobra.Command) {
	flags := cmd.Flags()
	o.comparisonOptions.add(flags)
	flags.StringVar(&o.since, "since", "", "count from this time on: "+timeHelp)
	flags.StringVar(&o.until, "until", "", "count before this time: "+timeHelp)
	flags.StringVar(&o.period, "period", "", "hour, day or week; without it by the span")
	flags.StringVar(&o.format, "format", formatHTML, "html, json or csv")
	flags.StringVar(&o.out, "out", "", "the file to write; without it json and csv are printed")
	flags.BoolVar(&o.reconcile, "reconcile", false, "compare both logs also where Vault's is hashed")
}

// The formats of --format.
const (
	formatHTML = "html"
	formatJSON = "json"
	formatCSV  = "csv"
)

func (o *reportOptions) check() (err error) {
	o.asked, err = timeSpan(o.since, o.until)
	if err != nil {
		return err
	}
	switch {
	case !slices.Contains([]string{formatHTML, formatJSON, formatCSV}, o.format):
		return cli.Usagef("--format %s: use html, json or csv", o.format)
	case o.format == formatHTML && o.out == "":
		return cli.Usagef("html is for a browser: name the file with --out, or use --format json or csv")
	case o.period != "" && report.Unit(o.period).Length() == 0: // no such unit
		return cli.Usagef("--period %s: use hour, day or week", o.period)
	case o.reconcile && len(o.vaultLogs) == 0:
		return cli.Usagef("--reconcile compares with Vault's log: name it with --vault-log")
	case len(o.seen) > 0 && len(o.vaultLogs) == 0:
		return cli.Usagef("--seen is a part of the comparison with Vault's log: name it with --vault-log")
	case o.bothStdin():
		return cli.Usagef("both --records and --vault-log are standard input: name a file for one of them")
	case slices.Contains(o.records, "") || slices.Contains(o.vaultLogs, ""):
		return cli.Usagef("an empty file name: give --records and --vault-log a value, or leave --vault-log away")
	}
	return o.expand()
}

func (o *reportOptions) write(cmd *cobra.Command, r *report.Report) error {
	if command := r.Comparison.Command; command != "" {
		cmd.PrintErrf("note: the logs were not compared, for Vault's is hashed. This does it:\n  %s\n", command)
	}
	content := func(out io.Writer) error {
		switch o.format {
		case formatJSON:
			return cli.EncodeJSON(out, r)
		case formatCSV:
			return r.CSV(out)
		}
		return page.Write(out, r)
	}
	if o.out == "" {
		return content(cmd.OutOrStdout())
	}
	if err := regularfile.Rewrite(o.out, content); err != nil {
		return fmt.Errorf("writing the report: %w", err)
	}
	cmd.Printf("%s: %s\n", o.out, oneLine(r))
	return nil
}

func oneLine(r *report.Report) string {
	s := &r.Summary
	parts := []string{
		cli.Plural(s.Tokens, "token") + " of " + cli.Plural(s.Declared, "declaration"),
		"chain " + strings.ReplaceAll(string(s.Chain), "_", " "),
		cli.Plural(s.Events(), "event") + " to look at",
		"key ages " + strings.ReplaceAll(string(s.Keys), "_", " "),
		"compared with Vault's log: " + strings.ReplaceAll(r.Comparison.Verdict, "_", " "),
	}
	c := &r.Comparison
	compared := logscan.Span{From: c.From, To: c.To}
	if !c.From.IsZero() && !r.CoveredBy(compared) { // only a part of the report's time was compared
		parts = append(parts, "only from "+cli.UTC(c.From)+" to "+cli.UTC(c.To))
	}
	return strings.Join(parts, ", ")
}
