package auditcmd

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"signet/auditor/ledger"
	"signet/auditor/logmerge"
	"signet/auditor/reconcile"
	"signet/auditor/watch"
	"signet/cmd/signet/internal/cli"
	"signet/config"
	"signet/internal/humanize"
	"signet/internal/shellword"
)

func newStatusCommand() *cobra.Command {
	var configPath string
	var format cli.Format
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show whether the logs arrive, the alarms and the open days",
		Long: `Show whether both logs arrive and from whom, the alarms of "signet audit watch" with
their next steps, and the days that the nightly job has left open. The command reads
only auditor.results.

The exit code is 3 if there is an alarm, 1 if the watch is blind, and otherwise 0. A watch
that stops counts as blind within five minutes. Only the nightly job shows that a day is
clean.`,
		Example: `  signet audit status`,
		RunE:    func(cmd *cobra.Command, _ []string) error { return runStatus(cmd, configPath, format) },
	}
	cli.AddConfigFlag(cmd.Flags(), &configPath)
	format.AddFlags(cmd)
	return cmd
}

// A status is the result of `signet audit status`. Its JSON encoding is stable.
type status struct {
	V            int                  `json:"v"`
	WatchedUntil time.Time            `json:"watched_until,omitzero"`
	Blind        string               `json:"blind,omitempty"` // why
	Problems     []string             `json:"problems,omitempty"`
	VaultLog     map[string]time.Time `json:"vault_log"` // when each file last grew
	Records      map[string]time.Time `json:"records"`   // each replica's latest record
	Alarms       []statusAlarm        `json:"alarms"`
	OpenDays     map[string]string    `json:"open_days"` // why each is open

	watching bool           // otherwise, nothing is known about the logs
	config   *logmerge.File // for the commands that a remedy prints
}

type statusAlarm struct {
	ledger.Finding

	Level   reconcile.Certainty `json:"level"`
	Last    time.Time           `json:"last,omitzero"`
	Command string              `json:"command,omitempty"`
}

func runStatus(cmd *cobra.Command, configPath string, format cli.Format) error {
	cfg, err := config.Load(configPath)
	if err != nil {
		return err
	}
	if cfg.Auditor == nil || cfg.Auditor.Results == "" {
		return cli.Usagef("auditor.results is not set in %s: run this command where the audit runs; see docs/audit/hosts.md", configPath)
	}

	now := time.Now()
	state, err := watch.Load(watch.Dir(cfg.Auditor.Results))
	if err != nil {
		return err
	}
	days, daysErr := loadDays(cfg.Auditor.Results, cfg.Auditor.Since, now) // must not hide an alarm

	s := statusOf(state, days, now)
	s.config = configFile(cfg)
	if since := cfg.Auditor.Since; since.After(now) {
		s.Problems = append(s.Problems, "the watch ignores everything before "+cli.Time(since)+", which is auditor.since")
	}
	if err := format.Show(cmd, s, s.write); err != nil {
		return err
	}
	switch {
	case len(state.Paging()) > 0:
		return errors.Join(daysErr, cli.ErrFound)
	case s.Blind != "":
		return errors.Join(daysErr, errors.New("the watch is blind; see docs/operate/alerts.md#signetauditblind"))
	}
	return daysErr
}

// recently allows for a replica's longest silence, and a round at each end.
const recently = 2 * time.Minute

func statusOf(state *watch.State, days []*ledger.Day, now time.Time) *status {
	s := &status{
		V:            1,
		WatchedUntil: state.WatchedUntil().UTC(),
		Problems:     watchProblems(state),
		VaultLog:     map[string]time.Time{},
		Records:      map[string]time.Time{},
		Alarms:       []statusAlarm{},
		OpenDays:     map[string]string{},
		watching:     now.Sub(state.Ran) < recently && state.Error == "",
	}
	if state.IsBlind(now) {
		s.Blind = whyBlind(state, now)
	}

	for i := range state.VaultLog {
		if t := &state.VaultLog[i]; now.Sub(t.Grew()) < recently {
			s.VaultLog[t.Path] = t.Grew().UTC()
		}
	}
	maps.Copy(s.Records, state.Replicas)
	maps.DeleteFunc(s.Records, func(_ string, at time.Time) bool { return now.Sub(at) >= recently })

	for _, a := range state.Alarms {
		if a.Raised || (a.Level == reconcile.LinesMissing && now.Sub(a.Time) > watch.MaxLag) {
			s.Alarms = append(s.Alarms, statusAlarm{Finding: a.Finding, Level: a.Level, Last: a.Last, Command: a.Command})
		}
	}
	for _, d := range openDays(days) {
		s.OpenDays[d.Date()] = d.WhyOpen()
	}
	return s
}

func whyBlind(s *watch.State, now time.Time) string {
	switch {
	case s.Ran.IsZero():
		return "the watch has never run; start `signet audit watch`"
	case now.Sub(s.Ran) > watch.MaxLag:
		return "the watch has not run since " + cli.Time(s.Ran)
	case s.Error != "" && now.Sub(s.Heard) > watch.MaxLag:
		return "the watch's rounds fail"
	case len(s.VaultLog) == 0:
		return "no current file matches auditor.vault_log or --vault-log"
	case s.Heard.IsZero():
		return "no line of Vault's log has arrived"
	case now.Sub(s.Heard) > watch.MaxLag:
		return "no line of Vault's log has arrived since " + cli.Time(s.Heard)
	}
	return "lines have been missing since " + cli.Time(s.WatchedUntil())
}

func watchProblems(s *watch.State) (problems []string) {
	if s.Error != "" {
		problems = append(problems, "the last round failed: "+s.Error)
	}
	if s.LoginError != "" {
		problems = append(problems, "the watch cannot hash values, so some changes wait for the nightly job: "+s.LoginError)
	}
	return problems
}

func openDays(days []*ledger.Day) []*ledger.Day {
	return slices.DeleteFunc(slices.Clone(days), func(d *ledger.Day) bool { return d.State != ledger.Open })
}

func senderOf(a *watch.Alarm) string { return cmp.Or(a.Who, "an unknown sender") }

// statusLevels lists the levels with the gravest last, next to the verdict.
var statusLevels = []struct {
	level       reconcile.Certainty
	style       cli.Style
	title, next string
}{
	{reconcile.Unchecked, cli.Warning, "Not evaluated", "the nightly job will evaluate these requests"},
	{reconcile.LinesMissing, cli.Warning, "Missing lines", "check the shippers, and restore the lines (docs/operate/alerts.md#signetreconcilefailed); a gap can hide misuse"},
	{reconcile.Unexplained, cli.Bad, "UNEXPLAINED", "if the sender is your replica, check its shipper, because the record clears the alarm; otherwise follow docs/incidents/vault-credentials.md#stolen-credentials-or-compromised-host"},
	{reconcile.Proven, cli.Bad, "MISUSE", ""},
}

func (s *status) write(t cli.Table) {
	if s.watching {
		t.Untrusted().Row("Vault's log", vaultLogArrival(slices.Sorted(maps.Keys(s.VaultLog))))
		t.Untrusted().Row("Records", recordsArrival(slices.Sorted(maps.Keys(s.Records))))
	} else {
		t.Row("Both logs", cli.Warning.Cell("are not being watched"))
	}
	t.Row("Open days", len(s.OpenDays))
	for _, date := range slices.Sorted(maps.Keys(s.OpenDays)) {
		t.Untrusted().Item(2, cli.LabelBullet, date+": "+s.OpenDays[date])
	}
	if len(s.OpenDays) > 0 {
		t.Command("  For their findings: ", "signet audit days --max-days 0")
	}
	for _, problem := range s.Problems {
		t.Untrusted().Item(0, cli.LabelWarning, problem)
	}

	paging := 0
	for _, l := range statusLevels {
		alarms := slices.DeleteFunc(slices.Clone(s.Alarms), func(a statusAlarm) bool { return a.Level != l.level })
		if len(alarms) > 0 {
			t.Heading(l.style, l.title)
			s.writeAlarms(t, alarms, l.next)
		}
		if l.level.Pages() {
			paging += len(alarms)
		}
	}

	t.Row()
	style, verdict := cli.Plain, "no alarms"
	if paging > 0 {
		style, verdict = cli.Bad, humanize.Plural(paging, "alarm", "alarms")
	}
	if s.Blind != "" {
		t.Row(cli.Bad.Cell(verdict + ", but BLIND: " + s.Blind))
		return
	}
	t.Row(style.Cell(verdict + "; watched until " + cli.Time(s.WatchedUntil)))
}

// writeAlarms writes alarms and their next steps. If next is empty, each kind has its own advice.
func (s *status) writeAlarms(t cli.Table, alarms []statusAlarm, next string) {
	var ids []string
	var rows []reconcile.Row
	for _, a := range alarms {
		writeAlarm(t, a.Finding, a.Last)
		ids = append(ids, a.ID)
		if a.Level.Pages() {
			rows = append(rows, reconcile.Row{Kind: a.Kind, Command: a.Command, Signer: a.Signer})
		}
	}

	if next != "" {
		t.Item(2, cli.LabelRemedy, next)
	}
	for _, kind := range reconcile.Kinds {
		var advice []string
		if next == "" && slices.ContainsFunc(rows, func(r reconcile.Row) bool { return r.Kind == kind }) {
			advice = reconcile.Advice(rows, kind)
		}
		writeRemedy(t, advice, reconcile.FirstSteps(rows, kind, s.config))
	}

	id := "ID"
	if len(ids) == 1 && shellword.Quote(ids[0]) == ids[0] { // an ID comes from a log
		id = ids[0]
	}
	t.Command("  Once it is explained: ", "signet audit accept "+id+" --reason TEXT")
}

func writeAlarm(t cli.Table, f ledger.Finding, last time.Time) {
	writeDayFindings(t, []ledger.Finding{f})
	if last.After(f.Time) {
		t.Row("      and more from this sender, until " + cli.Time(last))
	}
}
