package auditcmd

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"signet/auditor/archive"
	"signet/auditor/logscan"
	"signet/auditor/trace"
	"signet/cmd/signet/internal/cli"
)

// trace searches more and more of the configured days, beginning at the token's iat. A forger
// chooses the iat, so only the whole archive can show that a signature is missing.
func (o *traceOptions) trace(cmd *cobra.Command, c trace.Config, subject *trace.Subject) (*trace.Report, error) {
	if o.defaults.VaultLog == "" && o.defaults.Records == "" {
		return trace.Run(cmd.Context(), c, subject)
	}

	var reason string
	switch {
	case subject.Iat.IsZero():
		reason = "the time of issuance is unknown"
	case slices.ContainsFunc(slices.Concat(o.vaultLogs, o.records), isPipe):
		reason = "a pipe can be searched only once"
	default:
		if report := o.traceOwnDay(cmd, c, subject); report != nil {
			return report, nil
		}
		report, err := o.traceAround(cmd, c, subject, logscan.Span{From: subject.Iat, To: subject.Iat})
		missed := errors.Is(err, errNoFiles) || (err == nil && o.needsOtherDays(report))
		if !missed {
			return report, err
		}
		reason = "the days around the token's iat do not explain it"
	}

	cli.LabelNote.PrintErrf(cmd, "searching the whole archive, because %s; to search less, pass --vault-log and --records", reason)
	return o.traceAround(cmd, c, subject, logscan.Span{})
}

// needsOtherDays reports whether files that were not selected could change the verdict.
func (o *traceOptions) needsOtherDays(r *trace.Report) bool {
	if !r.Found {
		return o.defaults.VaultLog != ""
	}
	outsideRecords := r.Verdict == trace.Inconclusive && !r.Recipient.Recorded
	return outsideRecords && o.defaults.Records != ""
}

// traceAround searches the files that a reconciliation of the period would read.
func (o *traceOptions) traceAround(cmd *cobra.Command, c trace.Config, subject *trace.Subject, period logscan.Span) (report *trace.Report, err error) {
	err = o.retryIfArchived(cmd, func() (selection, error) {
		files, err := o.selectDays(cmd, period, sessionHistory(period), lateLines)
		if err == nil {
			c.Log.Paths, c.Records.Paths = files.vaultLogs, files.records
			report, err = trace.Run(cmd.Context(), c, subject)
		}
		return files, err
	})
	return report, err
}

// traceOwnDay returns the report for a token without a session if the files of its own day
// explain it. Otherwise it returns nil, and the wider search reports any problem.
func (o *traceOptions) traceOwnDay(cmd *cobra.Command, c trace.Config, subject *trace.Subject) *trace.Report {
	if subject.SID != "" || o.defaults.VaultLog == "" || o.defaults.Records == "" {
		return nil
	}

	issued, now := logscan.Span{From: subject.Iat, To: subject.Iat}, time.Now()
	// A token that outlives its day can be revoked on a later one.
	lifetime := min(max(subject.Exp.Sub(subject.Iat), time.Second), lateLines)
	log, logErr := archive.Pattern(o.defaults.VaultLog).Select(issued, 0, time.Second, now)
	records, recordsErr := archive.Pattern(o.defaults.Records).Select(issued, 0, lifetime, now)
	unreadable := cmp.Or(archive.Pattern(o.defaults.VaultLog).CheckUndated(), archive.Pattern(o.defaults.Records).CheckUndated())
	if cmp.Or(logErr, recordsErr, unreadable) != nil || len(log.Files) == 0 || len(records.Files) == 0 {
		return nil
	}

	if !foldsProgress(cmd) {
		cli.PrintErrf(cmd, "auditor.vault_log: reading %s\nauditor.records: reading %s\n", log.Days(), records.Days())
	}
	c.Log.Paths, c.Records.Paths = log.Files, records.Files
	report, err := trace.Run(cmd.Context(), c, subject)
	if err == nil && report.Verdict == trace.Signed && report.Recipient.Recorded && len(report.Lineage) == 0 {
		return report
	}
	return nil
}
