package auditcmd

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"signet/auditor/archive"
	"signet/auditor/audithash"
	"signet/auditor/ledger"
	"signet/auditor/logmerge"
	"signet/auditor/logscan"
	"signet/auditor/reconcile"
	"signet/auditor/records"
	"signet/cmd/signet/internal/cli"
	"signet/config"
	"signet/internal/humanize"
)

// checkComplete returns an error unless Vault's log shows that the listed records have every
// token of the period, up to the time when the listing started.
//
// It ignores auditor.replicas, because today's replicas need not have run in the period, and
// auditor.seen, because a token that was signed outside Vault was not issued.
func (o *tokensOptions) checkComplete(cmd *cobra.Command, listed *logmerge.Coverage, started time.Time) error {
	c := comparisonOptions{auditSources: auditSources{device: audithash.DefaultDevice}}
	c.loadDefaults(cmd, o.cfg)
	c.findRecords(o.cfg.Audit)
	if !c.hasVaultLog() {
		return errors.New("tokens may be missing, because only Vault's audit log shows whether these are the records of all replicas, and auditor.vault_log is not set; " +
			"run the command on the audit host, or name the files to list with --records")
	}
	c.roles = c.defaults.Roles
	if !cli.IsMissing(c.defaults.Accept) {
		c.accept.path = c.defaults.Accept
	}

	days, err := completeDays(&c.defaults, o.span, listed)
	if err != nil {
		return err
	}
	periods := outsideDays(o.span, listed.Records.From, days)
	if len(periods) == 0 {
		return nil
	}

	auditor, stop := startAuditorLogin(cmd, o.cfg)
	defer stop()
	for _, c.span = range periods {
		var result *reconcile.Result
		err := c.retryIfArchived(cmd, func() (selection, error) {
			files, err := c.selectDays(cmd, c.span, oneDay, c.readAfter())
			if err != nil {
				return files, err
			}
			reconcileCfg, err := c.reconcileConfig(cmd, o.cfg, auditor, files)
			if err == nil {
				result, err = runWithLessMemory(cmd, reconcileCfg)
			}
			return files, err
		})
		if err != nil {
			return fmt.Errorf("tokens may be missing: %w", err)
		}

		if doubts := result.TokenDoubts(); len(doubts) > 0 {
			advice := "for details, run `signet audit reconcile` for the same days; if the records are lost for good, " + listRemaining
			if flags := coveredPeriod(o.span, &result.Summary.Coverage); flags != "" {
				advice += "; Vault's log ends before the records do, so wait for the rest, or use " + flags
			}
			return withCauses(errors.New("tokens may be missing, because the records could not be shown to agree with Vault's audit log; "+advice), doubts)
		}
		if arrivedLater(listed, &result.Summary.Coverage, c.span, started) {
			return errors.New("tokens may be missing, because the reconciliation found records that the list lacks; if they have just arrived, run the command again, and otherwise name their files with --records")
		}
	}
	return nil
}

// completeDays returns the days of the period whose results show that the listed records have all
// their tokens. It returns an error if a result shows that tokens are gone.
func completeDays(auditor *config.Auditor, period logscan.Span, listed *logmerge.Coverage) (complete []*ledger.Day, err error) {
	if auditor.Results == "" {
		return nil, nil
	}
	days, _ := ledger.Load(auditor.Results, auditor.Since, time.Now()) // without results, every day is reconciled
	run := ledger.Run{VaultLog: archive.Pattern(auditor.VaultLog), Records: archive.Pattern(auditor.Records)}
	files := run.Files()
	start := cmp.Or(period.From, listed.Records.From)

	for _, d := range days {
		want, known := d.Tokens()
		if !known || !d.End().After(start) || (!period.To.IsZero() && !d.From.Before(period.To)) {
			continue
		}

		switch got := listed.TokensOn(d.From); {
		case got >= want && files.IsCurrent(d):
			complete = append(complete, d)
		case got < want && !d.From.Before(start): // otherwise the day's first hours may just have expired
			return nil, fmt.Errorf("tokens may be missing: %s had %s when it was closed, but its records now have %d; restore their files, or %s",
				d.Date(), humanize.Plural(want, "token", "tokens"), got, listRemaining)
		}
	}
	return complete, nil
}

const listRemaining = "list the remaining ones with --records"

// coveredPeriod returns the flags for the part of the period that Vault's log covers, if that log
// ends within the period and before the records do. Otherwise it returns "".
func coveredPeriod(period logscan.Span, c *logmerge.Coverage) string {
	end := c.Log.To.Add(-time.Minute).UTC() // a record precedes its request, and clocks differ
	behind := c.Log.To.Before(c.Records.To) && (period.To.IsZero() || c.Log.To.Before(period.To))
	if !behind || !end.After(period.From) {
		return ""
	}

	until := "--until " + end.Format(time.RFC3339)
	if period.From.IsZero() {
		return until
	}
	return "--since " + period.From.UTC().Format(time.RFC3339) + " " + until // --month allows neither
}

// arrivedLater reports whether the reconciliation of a period has read records that the listing
// lacked, although they were written well before the listing started.
func arrivedLater(listed, reconciled *logmerge.Coverage, period logscan.Span, started time.Time) bool {
	ends := map[string]time.Time{}
	for _, r := range listed.Active(logscan.Span{}) {
		ends[r.Name] = r.To
	}

	due := started.Add(-logscan.MaxSilence)
	if !period.To.IsZero() && period.To.Before(due) {
		due = period.To
	}
	return slices.ContainsFunc(reconciled.Active(logscan.Span{From: period.From, To: due}), func(r records.Replica) bool {
		return ends[r.Name].Before(due) && ends[r.Name].Before(r.To)
	})
}

// outsideDays returns the parts of the period that none of the days covers, all of which must overlap
// it. The period's ends may be zero. Without a start, it begins with the first record.
func outsideDays(period logscan.Span, first time.Time, days []*ledger.Day) (parts []logscan.Span) {
	start := cmp.Or(period.From, first)
	for _, d := range days {
		if d.From.After(start) {
			parts = append(parts, logscan.Span{From: period.From, To: d.From})
		}
		start, period.From = d.End(), d.End()
	}

	if period.To.IsZero() || start.Before(period.To) {
		parts = append(parts, period)
	}
	return parts
}
