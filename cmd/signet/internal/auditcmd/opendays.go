package auditcmd

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"signet/admin/auditor/ledger"
	"signet/admin/auditor/logscan"
	"signet/admin/auditor/reconcile"
	"signet/cmd/signet/internal/cli"
	"signet/config"
)

// longOutage is how much further to look for the lines of a day that stayed open, in addition to
// lateLines.
const longOutage = 7 * oneDay

type daysOptions struct {
	reconcileOptions

	maxDays int
	format  cli.Format
	auditor *auditorLogin // one for all days, because a few rejected logins can lock the role
}

func newDaysCommand() *cobra.Command {
	var o daysOptions
	cmd := &cobra.Command{
		Use:   "days",
		Short: "Reconcile every day that is still open",
		Long: `Reconcile every open day since auditor.since, and keep the results in auditor.results.

A clean day closes, unless the next day's run sees misuse in it. A day that has ever shown
misuse closes only when someone accepts all of its findings, or the whole day. To do that,
add a line "ID, REASON" to the --accept file, below a line "# accepted by NAME". The output
has the IDs.

The exit code is 3 if an open day has shown misuse, 1 if any other day is open, and
otherwise 0.`,
		Example: `  signet audit days
  signet audit days --all --max-days 0`,
		RunE: func(cmd *cobra.Command, _ []string) error { return runDays(cmd, &o) },
	}
	flags := cmd.Flags()
	cli.AddConfigFlag(flags, &o.configPath)
	o.addRuleFlags(flags)
	o.addRunFlags(flags)
	flags.IntVar(&o.maxDays, "max-days", 10, "most days to reconcile in this run; 0 only shows the results")
	flags.StringVar(&o.until, "until", "1h", "time up to which the logs should have arrived: "+cli.TimeHelp)
	flags.BoolVar(&o.all, "all", false, "also list each closed day")
	o.format.AddFlags(cmd)
	return cmd
}

func runDays(cmd *cobra.Command, o *daysOptions) error {
	until, err := cli.ParseTime("until", o.until)
	if err != nil {
		return err
	}
	cfg, err := o.load(cmd, false)
	if err != nil {
		return err
	}
	if err := o.validate(cfg, until); err != nil {
		return err
	}
	o.defaults = *cfg.Auditor

	if o.maxDays > 0 {
		waiting := sync.OnceFunc(func() { cmd.PrintErrln("waiting for another run to finish") })
		lock, err := ledger.Lock(cmd.Context(), o.defaults.Results, waiting)
		if err != nil {
			return fmt.Errorf("auditor.results: %w", err)
		}
		defer lock.Close() //nolint:errcheck // read-only
	}
	days, err := ledger.Load(o.defaults.Results, o.defaults.Since, until)
	if err != nil {
		return fmt.Errorf("auditor.results: %w", err)
	}

	due := ledger.Due(days, o.maxDays)
	if len(due) > 0 {
		var stop func()
		o.auditor, stop = startAuditorLogin(cmd, cfg)
		defer stop()
	}
	var saveErr error // a full disk must not hide the findings
	for _, d := range due {
		if cmd.Context().Err() != nil {
			break
		}
		saveErr = errors.Join(saveErr, o.attempt(cmd, cfg, d))
		if previous := d.ReopenPrevious(days); previous != nil {
			saveErr = errors.Join(saveErr, o.attempt(cmd, cfg, previous))
		}
	}
	return cmp.Or(o.show(cmd, days), saveErr, openDaysError(days))
}

func (o *daysOptions) validate(cfg *config.Config, until time.Time) error {
	a := cmp.Or(cfg.Auditor, &config.Auditor{})
	switch {
	case a.Results == "" || a.Since.IsZero() || a.VaultLog == "" || a.Records == "":
		return cli.Usagef("set auditor.results, auditor.since, auditor.vault_log and auditor.records in the configuration")
	case until.IsZero() || until.After(time.Now()):
		return cli.Usagef("--until %q: use a time in the past", o.until)
	case a.Since.Year() < minYear || a.Since.After(until.Add(2*oneDay)):
		return cli.Usagef("auditor.since is %s: use the time at which both logs began", cli.UTC(a.Since))
	case o.maxDays < 0:
		return cli.Usagef("--max-days %d: use 0 or more", o.maxDays)
	}
	return o.checkMargin()
}

// attempt reconciles a day and saves the outcome. It returns an error only if it cannot save.
func (o *daysOptions) attempt(cmd *cobra.Command, cfg *config.Config, d *ledger.Day) error {
	cmd.PrintErrf("reconciling %s\n", d.Date())

	// Save first, so that a day that gets the process killed goes to the back of the queue.
	d.Tried = time.Now().UTC()
	d.Error = "the last attempt has not finished"
	_ = d.Save(o.defaults.Results) // the second call reports a lasting error

	err := o.retryIfArchived(cmd, func() error { return o.reconcileDay(cmd, cfg, d) })
	if err != nil {
		d.Error = err.Error()
	}
	// The other days may take hours, or get the process killed.
	outcome := string(d.State)
	if d.State == ledger.Open && d.HasMisuse() {
		outcome += ", with possible misuse; `signet audit days --max-days 0` lists the findings"
	}
	cmd.PrintErrf("finished %s, which is %s\n", d.Date(), outcome)
	return d.Save(o.defaults.Results)
}

func (o *daysOptions) reconcileDay(cmd *cobra.Command, cfg *config.Config, d *ledger.Day) error {
	o.span = logscan.Span{From: d.From, To: d.End()}
	noFiles := o.selectFiles(cmd, d)

	c, err := o.reconcileConfig(cmd, cfg, o.auditor)
	if err != nil {
		return err
	}
	c.Margin = o.margin
	c.TempDir = o.tempDir
	c.RequireStarts = true
	c.AllowNoRecords = true
	for id, acceptance := range c.Accepted {
		if acceptance.By == "" || acceptance.Reason == "" {
			cmd.PrintErrf("note: ignoring the acceptance of %q, which needs a name and a reason\n", id)
			delete(c.Accepted, id)
		}
	}

	if len(o.vaultLogs) == 0 {
		d.Update(notProven(noFiles), c.Accepted)
		return nil
	}
	result, err := runWithLessMemory(cmd, c)
	if err != nil {
		return err
	}
	d.Update(result, c.Accepted)
	return nil
}

// selectFiles finds the files for a day. It returns an error if either log has none.
func (o *daysOptions) selectFiles(cmd *cobra.Command, d *ledger.Day) error {
	period := o.span
	if !d.Checked.IsZero() {
		period.To = period.To.Add(longOutage)
	}
	err := o.selectDays(cmd, period, sessionHistory(o.span))
	if err != nil {
		o.records = []string{os.DevNull} // Vault's log can show misuse by itself
	}
	o.emptyDays = slices.DeleteFunc(o.emptyDays, d.End().Before)
	return err
}

// notProven returns the result for a day without logs. Unlike an error, it can be accepted.
func notProven(cause error) *reconcile.Result {
	return &reconcile.Result{
		Summary:  reconcile.Summary{Verdict: reconcile.Inconclusive},
		Findings: []reconcile.Finding{{Kind: reconcile.NotEvaluated, Description: cause.Error()}},
	}
}

// openDaysError returns the error that produces the exit code.
func openDaysError(days []*ledger.Day) (err error) {
	for _, d := range days {
		if d.State != ledger.Open {
			continue
		}
		if d.HasMisuse() {
			return cli.ErrFound
		}
		err = errors.New("inconclusive: some days are still open")
	}
	return err
}
