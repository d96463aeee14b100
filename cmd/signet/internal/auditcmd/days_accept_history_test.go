package auditcmd

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"signet/audit"
	"signet/auditor/ledger"
	"signet/auditor/vaultlog/vaultlogtest"
	"signet/cmd/signet/internal/clitest"
	"signet/testutil/expect"
)

// In each history, an operator accepts yesterday's planned work before the job has run. A forgery
// then reaches the logs, and the job must fail on exactly that.
func TestEarlyAcceptanceHidesNoLaterForgery(t *testing.T) {
	planned := map[string]func(*collector) string{
		"a signature": func(c *collector) string { return c.signAs(administrator) },
		"a change":    func(c *collector) string { return c.change("sys/remount") },
	}

	// A forgery is given the accepted ID, and returns the kind and ID of each finding that it causes.
	forgeries := map[string]func(c *collector, accepted string) []string{
		"none": func(*collector, string) []string { return nil },
		"the same person signs": func(c *collector, _ string) []string {
			return []string{"undeclared_signature " + c.signAs(administrator)}
		},
		"the same person repeats the change": func(c *collector, _ string) []string {
			return []string{"mount_changed " + c.change("sys/remount")}
		},
		"an attacker signs as the replica": func(c *collector, _ string) []string {
			c.signUnrecorded("forged")
			return []string{"undeclared_signature " + vaultlogtest.ID(c.requests)}
		},
		"a copy of the key signs": func(c *collector, _ string) []string {
			restore := c.change("transit/restore/copy")
			c.requests++
			c.must(c.log.Write(vaultlogtest.Batch{Time: c.now, Key: "copy", Version: 1, Items: []vaultlogtest.Item{{Input: "Y29weQ=="}}, Requester: administrator}))
			return []string{"restore " + restore, "undeclared_signature " + vaultlogtest.ID(c.requests)}
		},
		"a record names the accepted request": func(c *collector, accepted string) []string {
			batch := c.records.Seq + 1
			c.addRecord(audit.Record{Event: audit.EventToken, Batch: batch, JTI: "forged", ClientID: "shop", Ring: "es", KeyVersion: 1, Input: "cmVoZWFyc2Fs"})
			c.addRecord(audit.Record{Event: audit.EventBatch, Batch: batch, Items: 1, Outcome: audit.OutcomeIssued, RequestID: accepted})
			return []string{"unsigned_record "}
		},
	}

	for work, plan := range planned {
		for name, forge := range forgeries {
			t.Run(work+"/"+name, func(t *testing.T) {
				c := newUncheckedYesterday(t)
				accepted := plan(c)
				c.ship()
				c.audit(clitest.ExitOK, "accept "+accepted+byAnn)

				c.now = c.now.Add(time.Second)
				want := forge(c, accepted)
				wantAcceptances := map[string]ledger.Acceptance{accepted: {By: "Ann", Reason: "drill"}}
				if work == "a signature" && name == "a record names the accepted request" { // its findings change their kinds
					want, wantAcceptances = append([]string{"declared_late " + accepted, "other_login " + accepted}, want...), nil
				}
				wantCode, wantState := clitest.ExitFound, ledger.Open
				if want == nil {
					wantCode, wantState = clitest.ExitOK, ledger.Accepted
				}
				day := c.finishDay(wantCode)

				var got []string
				for _, f := range day.Listed() {
					got = append(got, string(f.Kind)+" "+f.ID)
				}
				slices.Sort(got)
				expect.Equal(t, "findings", got, want)
				expect.Equal(t, "state", day.State, wantState)
				expect.Equal(t, "acceptances", day.Acceptances, wantAcceptances)
			})
		}
	}
}

// newUncheckedYesterday returns a collector whose logs began two minutes before the last midnight.
func newUncheckedYesterday(t *testing.T) *collector {
	t.Helper()
	earlyClock = func() time.Time { return march(2, 1) }
	t.Cleanup(func() { earlyClock = time.Now })
	return newUncheckedDayFrom(t, march(2, 0).Add(-2*time.Minute))
}

// finishDay continues both logs past midnight, runs the job, and returns the first day's result.
func (c *collector) finishDay(wantCode int) *ledger.Day {
	c.t.Helper()
	midnight := c.now.Truncate(oneDay).Add(oneDay)
	for i := 10; c.now.Before(midnight.Add(time.Minute)); i++ {
		c.now = c.now.Add(20 * time.Second)
		c.issue(i)
	}
	c.chunks = []*chunk{{"signet.host", c.records.Text(), midnight.Add(-time.Second), c.now}, {"vault.active", c.vaultLog.String(), midnight.Add(-time.Second), c.now}}
	c.deliver(c.now)

	stdout, _ := signet.Run(c.t, wantCode, strings.Fields("audit days -o json --until "+midnight.Format(time.DateOnly))...)
	var result struct{ Days []*ledger.Day }
	c.must(json.Unmarshal([]byte(stdout), &result))
	if len(result.Days) != 1 {
		c.t.Fatalf("got %d days, want 1:\n%s", len(result.Days), stdout)
	}
	return result.Days[0]
}
