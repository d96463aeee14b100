package auditcmd

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"signet/auditor/archive"
	"signet/auditor/audithash"
	"signet/auditor/ledger"
	"signet/auditor/logmerge"
	"signet/auditor/logscan"
	"signet/auditor/reconcile"
	"signet/auditor/tokenlist"
	"signet/cmd/signet/internal/cli"
	"signet/config"
	"signet/internal/humanize"
)

// listAndCheck lists the tokens, and checks against Vault's log that none is missing.
//
// The open part of the period, which follows the last closed day, is listed from the pass that
// reconciles it. Its records are still growing, so a reading of its own would differ. Only the
// part before it is read separately, because reconciling closed days again would take far longer.
func (o *tokensOptions) listAndCheck(cmd *cobra.Command, emit func(*tokenlist.Token)) (l listing, err error) {
	c := o.comparison(cmd)
	if !c.hasVaultLog() {
		l, err = o.list(cmd, o.span, o.span, emit)
		l.doubt = errNoVaultLog
		return l, err
	}

	days := loadClosedDays(&c.defaults, o.span)
	closed, open := splitAfterClosed(o.span, days)
	if open == o.span {
		return o.listOpen(cmd, c, days, emit)
	}

	if l, err = o.list(cmd, o.span, closed, emit); err != nil {
		return l, err
	}

	listener := tokenlist.NewListener(o.filter, open, emit)
	complete, doubt := completeDays(days, o.span, &l.Coverage)
	periods := outsideDays(o.span, l.Coverage.Records.From, complete)
	if doubt == nil && len(periods) > 0 {
		doubt = o.reconcilePeriods(cmd, c, periods, listener, func(period logscan.Span, reconciled *logmerge.Coverage) error {
			return compareDays(&l.Coverage, reconciled, period.From, earliest(period.To, closed.To))
		})
	}

	if closed != o.span {
		rest, err := o.finishList(cmd, open, listener, emit)
		if doubt = errors.Join(doubt, err); err == nil {
			l.Tokens += rest.Tokens
			l.Undelivered += rest.Undelivered
		}
	}
	l.doubt = doubt
	return l, nil
}

var errNoVaultLog = errors.New("tokens may be missing, because only Vault's audit log shows whether these are the records of all replicas, and auditor.vault_log is not set; " +
	"run the command on the audit host, or name the files to list with --records")

// comparison returns the options for reconciling. It ignores auditor.replicas, because today's
// replicas need not have run in the period, and auditor.seen, because a token that was signed
// outside Vault was not issued.
func (o *tokensOptions) comparison(cmd *cobra.Command) *comparisonOptions {
	c := &comparisonOptions{auditSources: auditSources{device: audithash.DefaultDevice}}
	c.loadDefaults(cmd, o.cfg)
	c.findRecords(o.cfg.Audit)
	c.roles = c.defaults.Roles
	if !cli.IsMissing(c.defaults.Accept) {
		c.accept.path = c.defaults.Accept
	}
	return c
}

// listOpen is listAndCheck for a period in which no closed day is current.
func (o *tokensOptions) listOpen(cmd *cobra.Command, c *comparisonOptions, days []closedDay, emit func(*tokenlist.Token)) (listing, error) {
	files, err := o.selectRecords(cmd, o.span) // the reconciliation may select more days, and counts those that Vault's log lacks
	if err != nil {
		return listing{}, err
	}

	listener := tokenlist.NewListener(o.filter, o.span, emit)
	listener.BreaksIn = files.records
	doubt := o.reconcilePeriods(cmd, c, []logscan.Span{o.span}, listener, nil)
	summary, err := o.finishList(cmd, o.span, listener, emit)
	if err != nil {
		return listing{}, errors.Join(doubt, err)
	}

	_, lost := completeDays(days, o.span, &summary.Coverage)
	return listing{Summary: summary, emptyDays: files.emptyDays, doubt: cmp.Or(lost, doubt)}, nil
}

// finishList returns the listener's summary. If the reconciliation failed before any token, finishList
// reads the period's records alone, because an unchecked list is better than none.
func (o *tokensOptions) finishList(cmd *cobra.Command, period logscan.Span, listener *tokenlist.Listener, emit func(*tokenlist.Token)) (*tokenlist.Summary, error) {
	if summary := listener.Summary(); summary != nil {
		return summary, nil
	}
	if listener.Emitted() > 0 { // another reading may have another order, and would repeat some
		return nil, errors.New("the list is cut short, because the reconciliation failed partway; to list all tokens without that check, name their files with --records")
	}
	l, err := o.list(cmd, period, period, emit)
	return l.Summary, err
}

// reconcilePeriods returns an error unless Vault's log shows that the records have every token of
// the periods. The listener gets the records of the last one. If check is not nil, each period
// must pass it too.
func (o *tokensOptions) reconcilePeriods(cmd *cobra.Command, c *comparisonOptions, periods []logscan.Span, listener reconcile.Listener, check func(logscan.Span, *logmerge.Coverage) error) error {
	auditor, stop := startAuditorLogin(cmd, o.cfg)
	defer stop()

	for i, period := range periods {
		c.span = period
		var result *reconcile.Result
		err := c.retryIfArchived(cmd, func() (selection, error) {
			files, err := c.selectDays(cmd, period, oneDay, c.readAfter())
			if err != nil {
				return files, err
			}
			reconcileCfg, err := c.reconcileConfig(cmd, o.cfg, auditor, files)
			if err != nil {
				return files, err
			}

			if i == len(periods)-1 {
				reconcileCfg.Listener = listener
			}
			result, err = runWithLessMemory(cmd, reconcileCfg)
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
		if check != nil {
			if err := check(period, &result.Summary.Coverage); err != nil {
				return err
			}
		}
	}
	return nil
}

// compareDays returns an error if the list lacks tokens on a day between from, which may be zero,
// and to. Such a day is not closed, but precedes one that is, so it was listed with the closed days.
func compareDays(listed, reconciled *logmerge.Coverage, from, to time.Time) error {
	from = cmp.Or(from, reconciled.Records.From)
	if !from.Before(to) {
		return nil
	}
	for day := from.Truncate(oneDay); day.Before(to); day = day.Add(oneDay) {
		if listed.TokensOn(day) < reconciled.TokensOn(day) {
			return errors.New("tokens may be missing, because the reconciliation found records that the list lacks; if they have just arrived, run the command again, and otherwise name their files with --records")
		}
	}
	return nil
}

// earliest returns the earlier of two ends of periods. The first may be zero, for no end.
func earliest(end, limit time.Time) time.Time {
	if end.IsZero() || end.After(limit) {
		return limit
	}
	return end
}

// A closedDay is a day whose result says how many tokens it had.
type closedDay struct {
	*ledger.Day

	tokens  int
	current bool // its files have not changed since
}

// loadClosedDays returns the closed days that overlap the period, in order.
func loadClosedDays(auditor *config.Auditor, period logscan.Span) (closed []closedDay) {
	if auditor.Results == "" {
		return nil
	}
	days, _ := ledger.Load(auditor.Results, auditor.Since, time.Now()) // without results, every day is reconciled
	run := ledger.Run{VaultLog: archive.Pattern(auditor.VaultLog), Records: archive.Pattern(auditor.Records)}
	files := run.Files()

	for _, d := range days {
		tokens, known := d.Tokens()
		if known && d.End().After(period.From) && (period.To.IsZero() || d.From.Before(period.To)) {
			closed = append(closed, closedDay{Day: d, tokens: tokens, current: files.IsCurrent(d)})
		}
	}
	return closed
}

// splitAfterClosed splits the period at the end of the last current day. If there is none, the open
// part is the whole period.
func splitAfterClosed(period logscan.Span, days []closedDay) (closed, open logscan.Span) {
	open = period
	for _, d := range days {
		if d.current {
			open.From = earliest(period.To, d.End())
		}
	}
	return logscan.Span{From: period.From, To: open.From}, open
}

// completeDays returns those days whose results show that the listed records have all their tokens.
// It returns an error if a result shows that tokens are gone.
func completeDays(days []closedDay, period logscan.Span, listed *logmerge.Coverage) (complete []*ledger.Day, err error) {
	start := cmp.Or(period.From, listed.Records.From)
	for _, d := range days {
		switch got := listed.TokensOn(d.From); {
		case !d.End().After(start): // its records have expired
		case got >= d.tokens && d.current:
			complete = append(complete, d.Day)
		case got < d.tokens && !d.From.Before(start): // otherwise the day's first hours may just have expired
			return nil, fmt.Errorf("tokens may be missing: %s had %s when it was closed, but its records now have %d; restore their files, or %s",
				d.Date(), humanize.Plural(d.tokens, "token", "tokens"), got, listRemaining)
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
