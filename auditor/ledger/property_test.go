package ledger_test

import (
	"fmt"
	"os"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"signet/auditor/ledger"
	"signet/auditor/reconcile"
	"signet/testutil/seeded"
)

// A model knows, without reading the results, what the runs saw and what a person accepted.
type model struct {
	*site

	serial   uint64
	seen     map[int][]string // request IDs of each day's misuse, from its own runs and the next day's
	approved map[string]bool
	printed  []printedID
}

// A printedID is a day's ID, with the misuse that had been seen when a run printed it.
type printedID struct {
	id     string
	covers []string
}

func (m *model) addLines(t *rapid.T) {
	n := max(0, m.ended-rapid.IntRange(0, 2).Draw(t, "days late"))
	m.serial++
	id := fmt.Sprint(m.serial, "-")
	choices := [][]reconcile.Finding{{forged(n, id)}, {unsigned(n, m.serial)}, {gap(n, id)}, flood(n, id)}
	m.logs = append(m.logs, choices[rapid.IntRange(0, len(choices)-1).Draw(t, "lines")]...)
}

func (m *model) removeLines(t *rapid.T) {
	m.logs = m.logs[:rapid.IntRange(0, len(m.logs)).Draw(t, "findings left")]
}

func (m *model) acceptFinding(t *rapid.T) {
	id := fmt.Sprint(m.serial - rapid.Uint64Range(0, m.serial).Draw(t, "age of the finding"))
	m.accept(id + "-")
	m.approved[id+"-"] = true
	m.accept("record-" + id) // must have no effect
}

func (m *model) acceptPrinted(t *rapid.T) {
	if len(m.printed) == 0 {
		return
	}
	p := m.printed[len(m.printed)-rapid.IntRange(1, len(m.printed)).Draw(t, "age of the ID")]
	m.accept(p.id)
	for _, id := range p.covers {
		m.approved[id] = true
	}
}

func (m *model) runJob(t *rapid.T) {
	m.ended += rapid.SampledFrom([]int{1, 0, 0, 2}).Draw(t, "nights")
	m.maxDays = rapid.SampledFrom([]int{3, 2, 1}).Draw(t, "--max-days")

	m.during = func(n int, _ *reconcile.Result) error {
		switch rapid.SampledFrom([]string{"", "", "", "kill", "error", "remove"}).Draw(t, "fault") {
		case "kill":
			panic(errKilled)
		case "error":
			return os.ErrPermission
		case "remove":
			defer m.removeLines(t)
		}

		for _, f := range m.logs {
			if at := number(f.Time); f.Kind.IndicatesMisuse() && (at == n || at == n-1 || (at < n && f.Log != "")) {
				m.seen[at] = append(m.seen[at], f.RequestID)
			}
		}
		return nil
	}

	m.run(m.logs...)

	for n, d := range m.load() {
		i := slices.IndexFunc(m.seen[n], func(id string) bool { return !m.approved[id] })
		if i >= 0 && (d.State != ledger.Open || !d.HasMisuse()) {
			t.Fatalf("day %d has forgotten %s: %+v", n, m.seen[n][i], d)
		}
		if d.Unreadable() || (d.HasMisuse() && len(m.seen[n]) == 0) {
			t.Fatalf("day %d is a false alarm: %+v", n, d)
		}

		if d.State == ledger.Open && d.ID != "" {
			m.printed = append(m.printed, printedID{d.ID, m.seen[n]})
		}
	}
}

// No day stays closed with misuse that its own run or a later day's saw, and that no person
// accepted. Whatever happened, accepting the printed IDs then closes every day.
func TestNoFindingIsForgotten(t *testing.T) {
	t.Parallel()
	seeded.Check(t, 100, func(rt *rapid.T) {
		m := &model{site: newSite(t), seen: map[int][]string{}, approved: map[string]bool{}}
		m.t = rt
		events := []func(*rapid.T){
			m.addLines, m.acceptPrinted, m.addLines, m.removeLines, m.acceptFinding,
			func(*rapid.T) { clear(m.accepted) },
		}
		for range 8 {
			for _, i := range rapid.SliceOfN(rapid.IntRange(0, len(events)-1), 0, 3).Draw(rt, "events") {
				events[i](rt)
			}
			m.runJob(rt)
		}

		m.maxDays = 100
		m.run(m.logs...)
		for _, d := range m.load() {
			if d.State == ledger.Open {
				m.accept(d.ID)
			}
		}
		m.run(m.logs...)
		if days := m.load(); slices.ContainsFunc(days, func(d *ledger.Day) bool { return d.State == ledger.Open }) {
			rt.Fatalf("after accepting every day: %s", states(days))
		}
	})
}
