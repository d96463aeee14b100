package watch_test

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"signet/auditor/ledger"
	"signet/auditor/logscan"
	"signet/auditor/reconcile"
	"signet/auditor/vaultlog/vaultlogtest"
	"signet/auditor/watch"
	"signet/testutil/expect"
	"signet/vaultkeys/vaultspec"
)

// A watchedVault is a watch of one Vault's log, without any records.
type watchedVault struct {
	*watch.State

	t    *testing.T
	dir  string
	now  time.Time
	text bytes.Buffer
	log  *vaultlogtest.Log
}

func newWatchedVault(t *testing.T) *watchedVault {
	t.Helper()
	v := &watchedVault{State: &watch.State{}, t: t, dir: t.TempDir(), now: time.Date(2026, 11, 27, 12, 0, 0, 0, time.UTC)}
	v.log = vaultlogtest.New(&v.text, vaultlogtest.Config{Unhashed: vaultspec.UnhashedRequestKeys})
	v.rounds(1)
	return v
}

func (v *watchedVault) check(err error) {
	v.t.Helper()
	if err != nil {
		v.t.Fatal(err)
	}
}

func (v *watchedVault) read(path, address string) {
	v.now = v.now.Add(10 * time.Millisecond)
	v.check(v.log.Request(vaultlogtest.Request{Time: v.now, Operation: "read", Path: path, Requester: vaultlogtest.Identity{Address: address}}))
}

// export logs n exports of the key, each of which is misuse.
func (v *watchedVault) export(address string, n int) {
	for range n {
		v.read("transit/export/signing-key/key", address)
	}
}

// sign logs a request in a replica's form.
func (v *watchedVault) sign(id string) {
	v.now = v.now.Add(10 * time.Millisecond)
	v.check(v.log.Write(vaultlogtest.Batch{Time: v.now, ID: id, Key: "key", Version: 1, Items: []vaultlogtest.Item{{Input: id, Reference: "jti"}}}))
}

// rounds runs n rounds, 30 seconds apart.
func (v *watchedVault) rounds(n int) {
	v.t.Helper()
	path := filepath.Join(v.dir, "vault.log")
	for range n {
		v.now = v.now.Add(30 * time.Second)
		v.read("auth/token/lookup-self", "")
		v.check(os.WriteFile(path, v.text.Bytes(), 0o600))
		v.check(os.Chtimes(path, v.now, v.now))
		v.check(v.Round(v.t.Context(), reconcile.Config{
			Log:      logscan.Source{Paths: []string{path}},
			Keys:     []reconcile.Key{{Name: "key"}},
			OwnRoles: []reconcile.OwnRole{{Name: "signet-issuer"}},
			Margin:   10 * time.Second,
			Now:      v.now,
		}))
	}
}

func (v *watchedVault) end(alarms ...watch.Alarm) {
	v.t.Helper()
	v.check(v.End(v.dir, alarms, reconcile.Acceptance{By: "alice", Reason: "planned"}, v.now))
	v.check(v.LoadEnded(v.dir))
}

// pagingBy counts the alarms that page, by the given property.
func (v *watchedVault) pagingBy(property func(*watch.Alarm) string) map[string]int {
	counts := map[string]int{}
	for _, a := range v.Paging() {
		counts[property(&a)]++
	}
	return counts
}

func alarmAddress(a *watch.Alarm) string { return a.Who[strings.LastIndex(a.Who, " ")+1:] }

func alarmLevel(a *watch.Alarm) string { return string(a.Level) }

func TestOneSenderCannotHideAnother(t *testing.T) {
	v := newWatchedVault(t)
	v.export("10.0.0.1", 25)
	last := v.now.Add(time.Millisecond) // of the response
	v.export("10.0.0.2", 1)

	v.rounds(3) // each reads the requests
	expect.Equal(t, "alarms", v.pagingBy(alarmAddress), map[string]int{"10.0.0.1": 20, "10.0.0.2": 1})
	expect.Equal(t, "Last of the 19th alarm", v.Alarms[18].Last, time.Time{})
	expect.Equal(t, "Last of the 20th alarm", v.Alarms[19].Last, last)
}

func TestAlarmsOfAllSendersAreLimited(t *testing.T) {
	v := newWatchedVault(t)
	for i := range 1030 {
		v.export(fmt.Sprintf("10.0.%d.%d", i/250, i%250), 1)
	}
	last := v.now.Add(time.Millisecond)
	v.export("10.0.0.0", 5) // the first sender

	v.rounds(2)
	expect.Equal(t, "alarms", len(v.Alarms), 1001)
	others := v.Alarms[len(v.Alarms)-1]
	expect.Equal(t, "the last alarm's sender", others.Who, "other senders")
	expect.Equal(t, "the last alarm's Last", others.Last, last)

	v.end(v.Alarms...)
	v.rounds(1)
	expect.Equal(t, "alarms after all were ended", len(v.Alarms), 0)
}

func TestEndedAlarmsDoNotReturn(t *testing.T) {
	for name, request := range map[string]func(v *watchedVault, i int){
		"misuse":      func(v *watchedVault, _ int) { v.export("", 1) },
		"unexplained": func(v *watchedVault, i int) { v.sign(vaultlogtest.ID(1000 + uint64(i))) },
	} {
		t.Run(name, func(t *testing.T) {
			v := newWatchedVault(t)
			for i := range 25 {
				request(v, i)
			}
			for i := 0; i < 10 && len(v.Paging()) == 0; i++ {
				v.rounds(1)
			}
			if len(v.Paging()) != 20 {
				t.Fatalf("got %d alarms, want 20", len(v.Paging()))
			}

			v.end(v.Alarms[19]) // which stands for five more
			v.rounds(2)
			expect.Equal(t, "alarms after the last was ended", len(v.Alarms), 19)

			v.end(v.Alarms...)
			v.text.WriteString(v.text.String()) // a shipper sends everything again
			v.rounds(2)
			expect.Equal(t, "alarms after all were ended", len(v.Alarms), 0)

			request(v, 25)
			v.rounds(8)
			expect.Equal(t, "alarms after another request", v.pagingBy(alarmLevel), map[string]int{name: 1})
		})
	}
}

// While one delay follows another, a sender's alarm is old although its lines are not.
func TestPauseDependsOnAgeOfMissingLines(t *testing.T) {
	for age, want := range map[time.Duration]int{time.Minute: 0, time.Hour: 1} {
		v := newWatchedVault(t)
		v.now = v.now.Add(time.Hour)
		v.rounds(1)

		from := v.now.Add(-age)
		v.Alarms = []watch.Alarm{{Finding: ledger.Finding{Time: from}, Level: reconcile.LinesMissing, Seen: v.now.Add(-time.Hour), From: from, Checked: v.now}}
		v.rounds(1) // which finds nothing missing, if it looks
		expect.Equal(t, fmt.Sprint("alarms about lines that are ", age, " old"), len(v.Alarms), want)
	}
}

func TestRelease(t *testing.T) {
	const id = "request"
	midnight := time.Date(2026, 11, 27, 0, 0, 0, 0, time.UTC)
	noon, night := midnight.Add(12*time.Hour), midnight.Add(26*time.Hour)
	accepted := func(checked time.Time, acceptedID string) ledger.Day {
		return ledger.Day{From: midnight, State: ledger.Accepted, Checked: checked, ID: "day", Acceptances: map[string]ledger.Acceptance{acceptedID: {}}}
	}
	clean := ledger.Day{From: midnight, State: ledger.Clean, Checked: night}

	for name, c := range map[string]struct {
		day      ledger.Day
		accepted reconcile.Acceptances
		last     time.Time
		// Whether misuse stays, and whether any other alarm does.
		misuse, others bool
	}{
		"open day":                           {day: ledger.Day{From: midnight, State: ledger.Open}, misuse: true, others: true},
		"clean day":                          {day: clean, misuse: true},
		"previous day":                       {day: ledger.Day{From: midnight.AddDate(0, 0, -1), State: ledger.Clean}, misuse: true, others: true},
		"next day":                           {day: ledger.Day{From: midnight.AddDate(0, 0, 1), State: ledger.Clean}, misuse: true, others: true},
		"alarm that extends to the next day": {day: clean, last: night, misuse: true, others: true},
		"day accepted":                       {day: accepted(night, "day")},
		"day accepted before the alarm":      {day: accepted(night.Add(-2*time.Hour), "day"), misuse: true},
		"another finding accepted":           {day: accepted(night, "other"), misuse: true},
		"request accepted":                   {accepted: reconcile.Acceptances{reconcile.ScopeOf(id, reconcile.Export, noon): {}}},
		"request accepted as another kind":   {accepted: reconcile.Acceptances{reconcile.ScopeOf(id, reconcile.Backup, noon): {}}, misuse: true, others: true},
	} {
		for _, level := range []reconcile.Certainty{reconcile.Proven, reconcile.Unexplained, reconcile.LinesMissing, reconcile.Unchecked} {
			s := watch.State{Alarms: []watch.Alarm{{
				Finding: ledger.Finding{ID: id, Kind: reconcile.Export, Time: noon}, Level: level, Last: c.last, Seen: night.Add(-time.Hour), Raised: true,
			}}}
			s.Release(c.accepted, []*ledger.Day{&c.day})

			want := c.others
			if level == reconcile.Proven {
				want = c.misuse
			}
			expect.Equal(t, fmt.Sprintf("%s: whether %s stays", name, level), len(s.Alarms) == 1, want)
		}
	}
}

func TestRaisedRequestThatDisappearsIsMisuse(t *testing.T) {
	const id = "00000000-0000-4000-8000-00000000f00d"
	for name, remove := range map[string]func(line string) string{
		"removed":     func(string) string { return "" },
		"overwritten": func(line string) string { return strings.Repeat(" ", len(line)-1) + "\n" },
	} {
		t.Run(name, func(t *testing.T) {
			v := newWatchedVault(t)
			v.sign(id)
			v.rounds(8)
			expect.Equal(t, "alarms", v.pagingBy(alarmLevel), map[string]int{"unexplained": 1})

			text := v.text.String()
			v.text.Reset()
			for line := range strings.Lines(text) {
				if strings.Contains(line, id) {
					line = remove(line)
				}
				v.text.WriteString(line)
			}
			v.rounds(4)
			expect.Equal(t, "alarms without the request", v.pagingBy(alarmLevel), map[string]int{"misuse": 1})
		})
	}
}
