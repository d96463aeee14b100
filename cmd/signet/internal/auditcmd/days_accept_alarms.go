package auditcmd

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"signet/auditor/reconcile"
	"signet/auditor/watch"
	"signet/cmd/signet/internal/cli"
	"signet/config"
	"signet/internal/humanize"
)

// givenAlarms holds the watch's alarms whose IDs were given to `signet audit accept`.
type givenAlarms struct {
	dir    string
	state  *watch.State
	alarms []watch.Alarm
}

// findAlarms only warns if the watch's state is unusable, because a day can be accepted without it.
func findAlarms(cmd *cobra.Command, results string, ids []string) *givenAlarms {
	g := &givenAlarms{dir: watch.Dir(results)}
	state, err := watch.Load(g.dir)
	if err != nil {
		cli.Warnf(cmd, "no alarm of the watch can be ended: %v", err)
		return g
	}

	g.state = state
	for _, a := range state.Alarms {
		if slices.ContainsFunc(ids, func(id string) bool { return namesAlarm(id, &a) }) {
			g.alarms = append(g.alarms, a)
		}
	}
	return g
}

// namesAlarm allows for the colon that follows an ID in a list.
func namesAlarm(id string, a *watch.Alarm) bool {
	return id == a.ID || strings.TrimSuffix(id, ":") == a.ID
}

// split returns the IDs of the alarms among ids that may be acceptable early, and the IDs that name
// no alarm. The state only saves work here, because the logs must confirm each acceptance.
func (g *givenAlarms) split(ids []string) (early, others []string) {
	for _, id := range ids {
		i := slices.IndexFunc(g.alarms, func(a watch.Alarm) bool { return namesAlarm(id, &a) })
		switch {
		case i < 0:
			others = append(others, id)
		case g.alarms[i].Early:
			early = append(early, g.alarms[i].ID)
		}
	}
	return early, others
}

// end ends the alarms, and shows them.
func (g *givenAlarms) end(cmd *cobra.Command, a reconcile.Acceptance) error {
	if len(g.alarms) == 0 {
		return nil
	}
	if err := g.state.End(g.dir, g.alarms, a, time.Now()); err != nil {
		return fmt.Errorf("ending the alarms: %w", err)
	}

	t := cli.NewTable(cmd.OutOrStdout())
	t.Row("Ended " + humanize.Plural(len(g.alarms), "alarm", "alarms") + ":")
	for _, alarm := range g.alarms {
		writeAlarm(t, alarm.Finding, alarm.Last)
	}
	return t.Flush()
}

// confirmAlarms returns the findings about those ids that the logs show to be acceptable early.
func confirmAlarms(cmd *cobra.Command, cfg *config.Config, ids []string) ([]reconcile.Finding, error) {
	if a := cfg.Auditor; len(ids) == 0 || a.Accept == "" || a.VaultLog == "" { // as with paths that have no dates
		return nil, nil
	}
	result, err := reconcileAccepting(cmd, cfg, ids, earlyPeriod())
	if err != nil {
		return nil, err
	}

	mustWait := map[string]bool{}
	for i := range result.Accepted {
		if f := &result.Accepted[i]; !f.CanBeAcceptedEarly() {
			mustWait[f.RequestID] = true
		}
	}
	return slices.DeleteFunc(result.Accepted, func(f reconcile.Finding) bool { return mustWait[f.RequestID] }), nil
}

// without returns the printable IDs of the alarms that scopes does not accept.
func (g *givenAlarms) without(scopes []reconcile.Scope) (ids []string) {
	for _, a := range g.alarms {
		if !slices.ContainsFunc(scopes, func(s reconcile.Scope) bool { return s.ID == a.ID }) {
			ids = append(ids, cli.Sanitize(a.ID))
		}
	}
	return ids
}
