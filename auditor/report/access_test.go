package report_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"signet/audit"
	"signet/auditor/report"
	"signet/testutil/expect"
)

func TestAccess(t *testing.T) {
	const baseline = "0 a loaded A 1|0 b loaded A 1|"

	for name, c := range map[string]struct {
		steps, clients string
		unnamed        int
	}{
		"restart without a change":       {steps: "20 a start|20 a loaded A 1"},
		"before the period":              {steps: "5 a loaded B 2 added x|20 c start|20 c loaded B 2"},
		"reload on two replicas":         {"20 a loaded B 2 added x, y; removed z|21 b loaded B 2 added x, y; removed z", "added:[x y] removed:[z]", 0},
		"edited twice":                   {"20 a loaded B 2 edited x|21 a loaded C 3 edited x", "edited:[x]", 0},
		"added and removed again":        {"20 a loaded B 2 added x|21 a loaded A 1 removed x", "added:[x] removed:[x]", 0},
		"partly rejected":                {"20 a refused B 2 removed x", "removed:[x]", 0},
		"wholly rejected":                {steps: "20 a refused B 1"},
		"across two restarts":            {"20 a start|20 a loaded B 2|21 b start|21 b loaded B 2", "", 1},
		"restart before a reload":        {"20 a start|20 a loaded B 2|21 b loaded B 2 added x", "added:[x]", 0},
		"restart after two reloads":      {"20 a loaded B 2 added x|21 a loaded C 3 added y|22 b start|22 b loaded C 3", "added:[x y]", 0},
		"older release, then a newer":    {"20 a loaded B 2|21 b loaded B 2 added x", "added:[x]", 0},
		"named, undone, then unnamed":    {"20 a loaded B 2 added x|21 a loaded A 1 removed x|22 a start|22 a loaded B 2", "added:[x] removed:[x]", 1},
		"new file, same fingerprint":     {"20 a start|20 a loaded B 1|21 b start|21 b loaded B 1", "", 1},
		"new replica":                    {steps: "20 c start|20 c loaded A 1"},
		"new replicas with a change":     {"20 c loaded B 2|21 d loaded B 2", "", 1},
		"new replicas, back and forward": {"20 c loaded B 2|21 d loaded A 1|22 e loaded B 2", "", 3},
	} {
		t.Run(name, func(t *testing.T) {
			a := reportOfSteps(strings.Split(baseline+c.steps, "|")).Access
			got := fmt.Sprint(a.Clients)
			expect.Equal(t, "Clients", got, "map["+c.clients+"]")
			expect.Equal(t, "Unnamed", a.Unnamed, c.unnamed)
			expect.Equal(t, "Partial", a.Partial, false)
			if !a.Since.IsZero() {
				t.Errorf("Since = %v, want zero", a.Since)
			}
		})
	}
}

func TestAccessWithoutBaseline(t *testing.T) {
	a := reportOfSteps([]string{"20 a start", "20 a loaded A 1", "21 b start", "21 b loaded A 1"}).Access
	if want := baseTime.Add(20 * time.Minute); !a.Since.Equal(want) || a.Unnamed != 0 {
		t.Errorf("got %+v, want no change since %v", a, want)
	}
}

// Records that begin in the middle of a run have no configuration to compare a reload with.
func TestAccessNeverDeniesChange(t *testing.T) {
	for name, c := range map[string]struct {
		steps   string
		unnamed int
	}{
		"first reload":               {"20 a loaded B 2", 1},
		"on two replicas":            {"20 a loaded B 2|21 b loaded B 2", 1},
		"named":                      {"20 a loaded B 2 added x", 0},
		"before a named reload":      {"20 a loaded B 2|21 a loaded C 3 added x", 1},
		"after a new replica":        {"19 b start|19 b loaded B 2|20 a loaded B 2", 1},
		"catching up in the period":  {"0 a loaded A 1|0 b loaded A 1|5 a loaded B 2|20 b start|20 b loaded B 2", 1},
		"still rejecting an old one": {"20 a refused B 1", 0},
	} {
		t.Run(name, func(t *testing.T) {
			if a := reportOfSteps(strings.Split(c.steps, "|")).Access; a.Unnamed != c.unnamed {
				t.Errorf("got %+v, want %d unnamed", a, c.unnamed)
			}
		})
	}
}

// The list of changes is limited, and counts a change once for each replica.
func TestAccessCountsUnlistedChanges(t *testing.T) {
	const changes = 6000
	steps := []string{"0 a loaded A 1", "0 b loaded A 1"}
	for i := range changes {
		names := []string{"", fmt.Sprint("added x", i)}[i%2]
		for _, replica := range []string{"a", "b"} {
			steps = append(steps, fmt.Sprintf("%d %s loaded F%d %d %s", 20+i, replica, i, 2+i, names))
		}
	}
	r := reportOfSteps(steps)
	added := len(r.Access.Clients["added"])
	if r.ClientsChanges.Omitted == 0 {
		t.Error("ClientsChanges.Omitted is zero")
	}
	expect.Equal(t, "added clients", added, changes/2)
	expect.Equal(t, "Access.Unnamed", r.Access.Unnamed, changes/2)
}

func TestAccessIsPartial(t *testing.T) {
	var many []string
	for i := range 10_001 {
		many = append(many, fmt.Sprint("x", i))
	}
	for changed, want := range map[string]int{"added x and 3 more": 1, "added " + strings.Join(many, ", "): 10_000} {
		a := reportOfSteps([]string{"0 a loaded A 1", "20 a loaded B 2 " + changed, "21 a loaded C 3 edited y"}).Access
		if got := len(a.Clients["added"]); !a.Partial || got != want {
			t.Errorf("%.20s: got %d added and partial %t, want %d and true", changed, got, a.Partial, want)
		}
	}
}

func TestRestartWithEarlierFileKeepsItsHash(t *testing.T) {
	r := reportOfSteps([]string{"0 a loaded A 1", "5 a loaded B 2", "20 a start", "20 a loaded A 1"})
	if all := r.ClientsChanges.Listed; len(all) != 1 || !slices.Equal(all[0].Repeated, []string{"41"}) {
		t.Errorf("got %+v, want one change with the hash 41", all)
	}
}

func TestAccessNamesEveryRecordedClient(t *testing.T) {
	var added []string
	for i := range 25 {
		added = append(added, fmt.Sprint("x", 10+i))
	}
	j := newJournal(report.Config{})
	j.add(baseTime, audit.Record{Event: audit.EventClients, Kind: "loaded", Fingerprint: 1, AddedClients: added})

	a := j.Report().Access

	expect.Equal(t, "Clients", a.Clients, map[string][]string{"added": added})
	expect.Equal(t, "Partial", a.Partial, false)
}
