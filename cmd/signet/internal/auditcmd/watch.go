package auditcmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"signet/auditor/archive"
	"signet/auditor/ledger"
	"signet/auditor/vaultlog"
	"signet/auditor/watch"
	"signet/cmd/signet/internal/cli"
	"signet/config"
	"signet/internal/regularfile"
	"signet/internal/wait"
)

type watchOptions struct {
	daysOptions

	every  time.Duration
	listen string
}

func newWatchCommand() *cobra.Command {
	var o watchOptions
	cmd := &cobra.Command{
		Use:   "watch",
		Short: "Raise an alarm within minutes of a forged token or a change in Vault",
		Long: `Keep reconciling the lines that have just arrived, and report alarms on stderr, in
/metrics and in "signet audit status". The watch is for logs that arrive continuously.
It only raises alarms, so it does not replace the nightly "signet audit days".

Each round reads signet.yaml and the accept file again. The watch keeps its state in
auditor.results, and ignores what precedes its first start or auditor.since. See
docs/audit/using.md#respond-to-an-alarm.`,
		Example: `  signet audit watch

  # Let Prometheus on another host scrape the watch
  signet audit watch --listen 10.0.0.5:9095`,
		RunE: func(cmd *cobra.Command, _ []string) error { return runWatch(cmd, &o) },
	}

	flags := cmd.Flags()
	o.auditSources.addFlags(flags)
	o.addRuleFlags(flags)
	o.addRunFlags(flags)
	cli.DurationVar(flags, &o.every, "every", 30*time.Second, "time between rounds, up to 30s")
	flags.StringVar(&o.listen, "listen", "127.0.0.1:9095", "`address` for /metrics, or off")

	// The watch ignores these, so that it can take the job's flags.
	flags.Int("max-days", 0, "")
	flags.String("until", "", "")
	flags.Bool("all", false, "")
	flags.StringP("output", "o", "", "")
	for _, name := range []string{"max-days", "until", "all", "output", "seen", "replicas"} {
		flags.Lookup(name).Hidden = true
	}
	return cmd
}

func runWatch(cmd *cobra.Command, o *watchOptions) error {
	if o.every <= 0 || o.every > 30*time.Second {
		return cli.Usagef("--every %s: use a positive duration of at most 30s, or the watch would seem blind", o.every)
	}
	start := *o
	if _, err := start.loadForWatch(cmd); err != nil {
		return err
	}

	w := &watcher{cmd: cmd, options: o, results: start.defaults.Results, stopLogin: func() {}}
	waiting := sync.OnceFunc(func() { cmd.PrintErrln("waiting for another watch to end") })
	lock, err := ledger.Lock(cmd.Context(), watch.Dir(w.results), waiting)
	if err != nil {
		return fmt.Errorf("auditor.results: %w", err)
	}
	defer lock.Close()                                     //nolint:errcheck // read-only
	regularfile.CopyOwner(watch.Dir(w.results), w.results) // so that a run by root does not lock out the service
	if w.state, err = watch.Load(watch.Dir(w.results)); err != nil {
		return err
	}

	metrics := &watchMetrics{started: time.Now()}
	metrics.set(w.state, nil)
	stop, err := metrics.serve(cmd.Context(), o.listen)
	if err != nil {
		return fmt.Errorf("--listen: %w; use a free HOST:PORT, or off", err)
	}
	defer stop()

	// The steps of a round would repeat their warnings, so only the log prints.
	log := &watchLog{out: cmd.ErrOrStderr()}
	cmd.SetErr(io.Discard)
	defer cmd.SetErr(log.out)
	defer debug.SetGCPercent(debug.SetGCPercent(lessMemory))

	for next := time.Now(); wait.Sleep(cmd.Context(), time.Until(next)); {
		next = time.Now().Add(o.every)
		w.round(time.Now())
		if cmd.Context().Err() != nil {
			break
		}
		metrics.set(w.state, w.days)
		log.print(w.state, w.state.Save(watch.Dir(w.results))) // a full disk must not hide an alarm
	}
	w.requests.Wait()
	w.stopLogin()
	return nil
}

// loadForWatch loads the configuration, and checks that it has all that the watch needs.
func (o *watchOptions) loadForWatch(cmd *cobra.Command) (*config.Config, error) {
	o.seenLogs = []string{os.DevNull} // instead of auditor.seen
	cfg, err := o.load(cmd, false)
	if err != nil {
		return nil, err
	}

	// Without auditor.records, read the records of this host's replica, which may have yet to start.
	if len(o.records) == 0 && o.defaults.Records == "" && cfg.Audit.File != "" {
		o.findRecords(cfg.Audit)
		o.records = append(o.records, cfg.Audit.File)
	}
	return cfg, cmp.Or(o.validate(time.Now(), true), o.checkMargin())
}

// A watcher runs the rounds of `signet audit watch`.
type watcher struct {
	cmd     *cobra.Command
	options *watchOptions
	results string

	state *watch.State
	days  []*ledger.Day

	login     *auditorLogin
	loginFor  string // the hash of the signet.yaml that configured login
	stopLogin func()

	requests sync.WaitGroup         // see sendRequest
	loginErr atomic.Pointer[string] // of the last one
}

func (w *watcher) round(now time.Time) {
	o := *w.options // loading modifies it
	err := w.reconcile(&o, now)

	days, daysErr := loadDays(w.results, o.defaults.Since, now)
	if daysErr == nil {
		w.days = days
	}
	endedErr := w.state.LoadEnded(watch.Dir(w.results))
	w.state.Release(o.accept.Accepted, w.days)

	w.state.Ran, w.state.Error = now, ""
	if err := cmp.Or(err, daysErr, endedErr); err != nil {
		w.state.Error = err.Error()
	}
	if text := w.loginErr.Load(); text != nil {
		w.state.LoginError = *text
	}
}

func (w *watcher) reconcile(o *watchOptions, now time.Time) error {
	cfg, err := o.loadForWatch(w.cmd)
	if err != nil {
		return err
	}
	if err := o.loadAccepted(w.cmd); err != nil {
		return err
	}

	w.logIn(cfg)
	c, err := o.reconcileConfig(w.cmd, cfg, w.login, selection{})
	if err != nil {
		return err
	}
	if c.Hasher != nil {
		w.requests.Go(func() { w.sendRequest(w.cmd.Context(), c.Hasher) })
	}

	c.Now, c.Since, c.Progress = now, o.defaults.Since, nil
	var logErr, recordsErr error
	c.Log.Paths, logErr = currentFiles(now, o.defaults.VaultLog, o.vaultLogs)
	c.Records.Paths, recordsErr = currentFiles(now, o.defaults.Records, o.records)
	if err := cmp.Or(logErr, recordsErr); err != nil {
		return err
	}
	return w.state.Round(w.cmd.Context(), *c)
}

// logIn keeps one login for all rounds, because a few rejected logins can lock the role.
func (w *watcher) logIn(cfg *config.Config) {
	switch {
	case w.loginFor != cfg.SHA256() || (w.login != nil && w.login.conn == nil):
		w.stopLogin()
		w.login, w.stopLogin = startAuditorLogin(w.cmd, cfg)
		w.loginFor = cfg.SHA256()
	case w.login != nil:
		w.login.failure.Store(nil) // an outage concerns only its own round
	}
}

// sendRequest puts a line into Vault's log, so that the log is never silent for an honest reason,
// even if no replica runs. A round must not wait for it, because Vault may be overloaded.
func (w *watcher) sendRequest(ctx context.Context, hasher vaultlog.Hasher) {
	text := ""
	if _, err := hasher.All(ctx, []string{"signet audit watch"}); err != nil {
		text = err.Error()
	}
	w.loginErr.Store(&text)
}

// currentFiles returns a log's files of yesterday and today, given its setting and its flags.
func currentFiles(now time.Time, setting string, flags []string) (all []string, err error) {
	for _, pattern := range append([]string{setting}, flags...) {
		switch {
		case pattern == "":
			continue
		case cli.Exists(pattern): // a name may have a pattern's characters
			all = append(all, pattern)
			continue
		}

		files, err := archive.Pattern(pattern).Recent(oneDay, now)
		if err := cmp.Or(err, archive.Pattern(pattern).CheckUndated()); err != nil {
			return nil, err
		}
		all = append(all, files...)
	}
	return all, nil
}

// loadDays returns the days that `signet audit days` lists by default.
func loadDays(results string, since, now time.Time) ([]*ledger.Day, error) {
	days, err := ledger.Load(results, since, now.Add(-ledger.DeliveryTime))
	if err != nil {
		return nil, fmt.Errorf("auditor.results: %w", err)
	}
	return days, nil
}
