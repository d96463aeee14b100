package auditcmd

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"signet/audit"
	"signet/audit/recordstest"
	"signet/auditor/vaultlog/vaultlogtest"
	"signet/cmd/signet/internal/clitest"
)

// The tests of a day without files audit only the last ten minutes of March 2, because a replica
// must sign every minute.
var lateEvening = march(3, 0).Add(-10 * time.Minute)

const lastMinutes = " --since 2026-03-02T23:50:00Z --until 2026-03-03"

const noReplica = "no replica is known to have run between "

// minutes returns a time after lateEvening.
func minutes(n int) time.Time { return lateEvening.Add(time.Duration(n) * time.Minute) }

// newOutage returns a collector that dates lines by their arrival, and audits from lateEvening.
func newOutage(t *testing.T) *collector {
	t.Helper()
	c := newCollector(t, 0)
	c.configure("since: 2026-03-01T10:00:00Z", "since: "+lateEvening.Format(time.RFC3339))
	c.byArrival = true
	return c
}

// flush turns the lines that were written at c.now into chunks.
func (c *collector) flush() {
	c.chunks = append(c.chunks, &chunk{"signet.host", c.records.Text(), c.now, c.now}, &chunk{"vault.active", c.vaultLog.String(), c.now, c.now})
	c.records.Lines = nil
	c.vaultLog.Reset()
}

// issueBetween issues a token every 50 seconds.
func (c *collector) issueBetween(from, to time.Time) {
	for c.now = from; c.now.Before(to); c.now = c.now.Add(50 * time.Second) {
		c.issue(int(c.requests))
		c.flush()
	}
}

// pollBetween has another Vault node log a request every 50 seconds.
func (c *collector) pollBetween(from, to time.Time) {
	for at := from; at.Before(to); at = at.Add(50 * time.Second) {
		c.must(c.log.Request(vaultlogtest.Request{Time: at, Operation: "read", Path: "sys/metrics"}))
		c.requests++
		c.chunks = append(c.chunks, &chunk{"vault.other", c.vaultLog.String(), at, at})
		c.vaultLog.Reset()
	}
}

// addRestored adds a copy of one log's lost lines to March 2.
func (c *collector) addRestored(log string, from, to time.Time) {
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	for _, lines := range c.chunks {
		if strings.HasPrefix(lines.file, log) && !lines.at.Before(from) && lines.at.Before(to) {
			_, _ = w.Write([]byte(lines.text))
		}
	}
	c.must(w.Close())
	const dir = "logs/recent/20260302/"
	c.must(os.MkdirAll(dir, 0o700))
	c.writeFile(dir+log+".host.restored.1772500000.gz", packed.String())
}

func TestDayWhoseLinesArrivedLater(t *testing.T) {
	signs := func(c *collector) { c.issueBetween(minutes(-2), minutes(12)) }

	for name, test := range map[string]struct {
		play func(c *collector)
		late func(c *collector) // changes the arrival of some lines
		code int
		want string
	}{
		"nothing is lost": {play: signs, code: clitest.ExitOK},
		"the records arrive days after Vault's lines": {play: signs, code: clitest.ExitOK, late: func(c *collector) {
			c.delay("signet", march(2, 0), never, march(11, 1))
		}},
		"another node delivers a forged signature days later": {play: signs, code: clitest.ExitFound, want: "10.0.0.66", late: func(c *collector) {
			_, lines := c.forge(minutes(5))
			lines.file, lines.arrives = "vault.other", march(11, 1)
		}},
		"records are lost": {play: signs, code: clitest.ExitFound, want: "records are missing between number", late: func(c *collector) {
			c.delay("signet", minutes(3).Add(-time.Second), minutes(6), never)
		}},
		"Vault's lines are lost": {play: signs, code: clitest.ExitFailed, want: "another Vault node's log is missing", late: func(c *collector) {
			c.delay("vault", minutes(3).Add(-time.Second), minutes(6), never)
		}},
		// The active node's lines, and those of any other replica, could be lost without a trace.
		"the chain is that of a stopped replica, and the log that of an idle node": {
			code: clitest.ExitFailed, want: noReplica + "2026-03-02 00:00:00 and",
			play: func(c *collector) {
				c.addRecord(audit.Record{Event: audit.EventStop})
				c.flush()
				c.pollBetween(minutes(-2), minutes(12))
				c.now = minutes(12)
				c.addRecord(audit.Record{Event: audit.EventStart})
				c.issueBetween(minutes(12), minutes(13))
			},
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := newOutage(t)
			test.play(c)
			c.delay("", march(2, 0), never, march(4, 9))
			if test.late != nil {
				test.late(c)
			}
			c.deliver(march(11, 3))
			for _, line := range []string{"days --until 2026-03-03", "reconcile" + lastMinutes, checkReport + lastMinutes} {
				out := c.audit(test.code, line)
				clitest.WantContains(t, withoutZones(out), test.want)
				if !strings.Contains(out, "records are missing between") {
					wantAbsent(t, out, "restore them")
				}
			}
		})
	}
}

// The day's missing files suggest a loss rather than a suspended host.
func TestSilenceOnDayWithoutFiles(t *testing.T) {
	c := newOutage(t)
	c.issueBetween(minutes(-2), minutes(1))
	c.issueBetween(minutes(15), minutes(17))
	c.delay("vault", march(2, 0), never, march(4, 9))
	c.deliver(march(5, 3))
	for _, line := range []string{"days --until 2026-03-03", "reconcile" + lastMinutes, checkReport + lastMinutes} {
		clitest.WantContains(t, c.audit(clitest.ExitFailed, line), "audit log has no entries between")
	}
	c.audit(clitest.ExitOK, "accept gap:2026-03-02T23:50-24:00"+byAnn)
	c.audit(clitest.ExitOK, "days --until 2026-03-03")
	c.audit(clitest.ExitOK, checkReport+lastMinutes)
}

// The other log has files for the day, so only one of them shows that an outage has begun.
func TestOneLogArrivesDaysLater(t *testing.T) {
	for _, log := range []string{"vault", "signet"} {
		t.Run(log, func(t *testing.T) {
			c := newOutage(t)
			c.issueBetween(minutes(-2), minutes(12))
			c.delay(log, march(2, 0), never, march(8, 1))
			c.deliver(march(9, 3))
			c.audit(clitest.ExitOK, "reconcile"+lastMinutes)
		})
	}
}

// `tokens` has no second log to show that a day is complete, and counts every break that it reads.
func TestTokensKeepsItsRuleForDayWithoutFiles(t *testing.T) {
	c := newOutage(t)
	c.issueBetween(minutes(-2), minutes(12))
	c.delay("", march(2, 0), never, march(4, 9))
	c.issueBetween(march(9, 0), march(9, 0).Add(3*time.Minute))
	c.delay("signet", march(9, 0), march(9, 0).Add(time.Minute), never)
	c.deliver(march(11, 3))
	clitest.WantContains(t, c.audit(clitest.ExitFailed, "tokens"+lastMinutes), "files are missing for 2026-03-02;")
	c.audit(clitest.ExitOK, "tokens --records logs/*/2026030[1-4]/signet.* --since 2026-03-01T10:00:00Z --until 2026-03-02")
}

func TestOnlyCompleteCopyClosesLostDay(t *testing.T) {
	for name, test := range map[string]struct {
		from time.Time
		code int
	}{
		"complete": {minutes(-2), clitest.ExitOK},
		"partial":  {minutes(5), clitest.ExitFailed},
		"empty":    {never, clitest.ExitFailed},
	} {
		t.Run(name, func(t *testing.T) {
			c := newOutage(t)
			// Each pod has its own chain, so losing some leaves no break.
			for _, from := range []int{-2, 5, 12} {
				c.now, c.records = minutes(from), recordstest.Chain{Replica: fmt.Sprint("pod", from)}
				c.addRecord(audit.Record{Event: audit.EventStart})
				c.issueBetween(minutes(from), minutes(from+7))
			}
			c.delay("", march(2, 0), minutes(12), never)
			c.deliver(march(3, 3))
			c.addRestored("signet", test.from, minutes(12))
			c.addRestored("vault", test.from, minutes(12))
			c.audit(test.code, "days --until 2026-03-03")
			c.audit(test.code, checkReport+lastMinutes)
			c.audit(clitest.ExitFailed, "tokens"+lastMinutes)
		})
	}
}

// The first pod and the older part of Vault's log are gone, so the copy begins with the second pod.
func TestPartialCopyHidesNoEarlierLoss(t *testing.T) {
	const gap = noReplica + "2026-03-02 23:51:20 and 2026-03-02 23:55:00"

	for name, test := range map[string]struct {
		second string // the name of the second pod
		idle   bool   // whether other replicas have an unbroken chain, but do not sign
		from   time.Time
		code   int
		want   string
	}{
		"partial":                {second: "pod-b", from: minutes(5), code: clitest.ExitFailed, want: gap},
		"pods share a name":      {second: "signet-1", from: minutes(5), code: clitest.ExitFailed, want: gap},
		"beside an idle replica": {second: "pod-b", idle: true, from: minutes(5), code: clitest.ExitFailed, want: gap},
		"complete":               {second: "pod-b", from: minutes(0), code: clitest.ExitOK},
	} {
		t.Run(name, func(t *testing.T) {
			c := newOutage(t)
			c.issueBetween(minutes(-2), minutes(5))
			c.records = recordstest.Chain{Replica: test.second}
			c.now = minutes(5)
			c.addRecord(audit.Record{Event: audit.EventStart})
			c.issueBetween(minutes(5), minutes(12))
			if test.idle {
				c.addIdleReplicas(minutes(-5), minutes(11))
			}
			c.delay("", minutes(2), minutes(8), never)
			c.deliver(march(3, 3))
			c.addRestored("signet", test.from, minutes(8))
			c.addRestored("vault", test.from, minutes(8))
			for _, line := range []string{"days --until 2026-03-03", "reconcile" + lastMinutes, checkReport + lastMinutes} {
				clitest.WantContains(t, withoutZones(c.audit(test.code, line)), test.want)
			}
			c.audit(clitest.ExitOK, "reconcile --since 2026-03-02T23:56:00Z --until 2026-03-03")
		})
	}
}

// addIdleReplicas adds a keeper, and a replica that is stopped between the given times.
func (c *collector) addIdleReplicas(from, to time.Time) {
	add := func(at time.Time, event audit.Event) {
		c.now = at
		c.addRecord(audit.Record{Event: event})
		c.flush()
	}
	c.records = recordstest.Chain{Replica: "keeper"}
	add(from, audit.EventStart)
	add(to, audit.EventStop)
	c.records = recordstest.Chain{Replica: "standby"}
	add(from, audit.EventStart)
	c.issueBetween(from, from.Add(time.Second))
	add(from, audit.EventStop)
	add(to, audit.EventStart)
}

// Both logs lose the end of a day, and the next days have no files. A keeper's chain spans the loss.
func TestIdleChainDoesNotExcuseLostEvening(t *testing.T) {
	for name, otherNodeLogs := range map[string]bool{"both logs are silent": false, "another node logs": true} {
		t.Run(name, func(t *testing.T) {
			c := newOutage(t)
			c.issueBetween(minutes(-2), minutes(12))
			c.forge(minutes(6))
			c.delay("", minutes(3), march(8, 9), never)
			if otherNodeLogs {
				c.pollBetween(minutes(-2), minutes(12))
			}
			c.now, c.records = march(8, 10), recordstest.Chain{Replica: "pod-b"}
			c.addRecord(audit.Record{Event: audit.EventStart})
			c.issueBetween(march(8, 10), march(8, 10).Add(3*time.Minute))
			c.addIdleReplicas(minutes(-5), march(8, 10))
			c.deliver(march(9, 3))
			for _, line := range []string{"reconcile" + lastMinutes, "days --until 2026-03-03"} {
				clitest.WantContains(t, c.audit(clitest.ExitFailed, line), noReplica)
			}
		})
	}
}

// A quiet node's originals outlast those of the active node.
func TestCompleteCopyOfAnotherNodeHidesNoLoss(t *testing.T) {
	c := newOutage(t)
	c.issueBetween(minutes(-2), minutes(5))
	c.forge(minutes(3))
	c.now, c.records = minutes(5), recordstest.Chain{Replica: "pod-b"}
	c.addRecord(audit.Record{Event: audit.EventStart})
	c.issueBetween(minutes(5), minutes(12))
	c.pollBetween(minutes(-2), minutes(12))
	c.delay("", minutes(2), minutes(8), never)
	c.deliver(march(3, 3))
	c.addRestored("signet", minutes(5), minutes(8))
	c.addRestored("vault.active", minutes(5), minutes(8))
	c.addRestored("vault.other", minutes(-2), minutes(8))
	for _, line := range []string{"reconcile" + lastMinutes, "days --until 2026-03-03"} {
		clitest.WantContains(t, c.audit(clitest.ExitFailed, line), noReplica)
	}
}

func TestDayOnWhichOutageBeganClosesInFirstRun(t *testing.T) {
	c := newOutage(t)
	c.issueBetween(minutes(-2), minutes(12))
	c.delay("", minutes(3), march(4, 0), march(8, 1))
	c.deliver(march(9, 3))
	c.audit(clitest.ExitOK, "days --until 2026-03-03")
}

// The job, reconcile and the report give a gap the same ID, so one acceptance serves them all.
func TestAcceptedGapPassesEveryCommand(t *testing.T) {
	const id = "gap:2026-03-02T23:53-24:00"
	c := newShutdown(t, march(3, 2))
	c.deliver(march(3, 3))
	commands := []string{"days --until 2026-03-03", "reconcile" + lastMinutes, checkReport + lastMinutes}

	for _, line := range commands {
		clitest.WantContains(t, c.audit(clitest.ExitFailed, line), noReplica)
	}
	c.audit(clitest.ExitOK, "accept "+id+byAnn)
	for _, line := range commands {
		c.audit(clitest.ExitOK, line)
	}
}

// An early outage must not make a report read, and fail on, a damaged file long after its period.
func TestLaterDaysCountFromTheDayWithoutFiles(t *testing.T) {
	c := newOutage(t)
	c.issueBetween(minutes(-2), minutes(12))
	for day := 4; day <= 20; day++ {
		c.issueBetween(march(day, 12), march(day, 12).Add(time.Second))
	}
	c.delay("", march(2, 0), march(4, 0), march(4, 9))
	c.deliver(march(21, 3))
	for until, lastRead := range map[string]string{"2026-03-03": "2026-03-12", "2026-03-08": "2026-03-13", "2026-03-15": "2026-03-17"} {
		out := c.audit(clitest.ExitFailed, checkReport+" --since 2026-03-01T10:00:00Z --until "+until) // the days have silences
		clitest.WantContains(t, out, "auditor.records: reading 2026-03-01, 2026-03-04 to "+lastRead+"\n")
	}
}

// The successor's records begin in mid-run, so its start and its evening were lost.
func TestStopDoesNotExcuseLostSuccessor(t *testing.T) {
	c := newOutage(t)
	c.issueBetween(minutes(-2), minutes(3))
	c.addRecord(audit.Record{Event: audit.EventStop})
	c.flush()
	c.now, c.records = minutes(4), recordstest.Chain{Replica: "pod-b"}
	c.addRecord(audit.Record{Event: audit.EventStart})
	c.issueBetween(minutes(4), minutes(12))
	c.delay("", minutes(4), march(4, 0), never)
	c.issueBetween(march(4, 8), march(4, 8).Add(3*time.Minute))
	c.addRecord(audit.Record{Event: audit.EventStop}) // too late to explain the silence
	c.flush()
	c.addIdleReplicas(minutes(-5), march(4, 9))
	c.deliver(march(5, 3))
	clitest.WantContains(t, c.audit(clitest.ExitFailed, "reconcile"+lastMinutes), noReplica)
}

// withoutZones gives the times in sentences the form that they have in tables and JSON.
func withoutZones(text string) string { return strings.ReplaceAll(text, " UTC", "") }

// newShutdown returns the logs of a replica that stops at 23:53 on March 2, and starts again at restart.
func newShutdown(t *testing.T, restart time.Time) *collector {
	t.Helper()
	c := newOutage(t)
	c.issueBetween(minutes(-2), minutes(3))
	c.addRecord(audit.Record{Event: audit.EventStop})
	c.flush()
	c.now, c.records = restart, recordstest.Chain{Replica: "pod-b"}
	c.addRecord(audit.Record{Event: audit.EventStart})
	c.issueBetween(restart, restart.Add(3*time.Minute))
	return c
}

// closeAsRelease21 stores a clean result of the day that begins at from, as 0.21.0 did.
func (c *collector) closeAsRelease21(from time.Time) {
	c.must(os.MkdirAll("results", 0o700))
	checked := from.Truncate(oneDay).Add(27 * time.Hour).Format(time.RFC3339)
	c.writeFile("results/"+from.Format(time.DateOnly)+".json",
		`{"v":1,"from":"`+from.Format(time.RFC3339)+`","state":"clean","verdict":"clean","checked":"`+checked+`"}`)
}

func TestAcceptGapOfClosedDay(t *testing.T) {
	const id = "gap:2026-03-02T23:53-24:00"
	c := newShutdown(t, march(3, 2))
	c.deliver(march(3, 3))
	c.closeAsRelease21(lateEvening)

	clitest.WantContains(t, c.audit(clitest.ExitFailed, checkReport+lastMinutes), "cause: ID "+id+": "+noReplica)
	for _, other := range []string{"gap:2026-03-02T23:00-24:00", "heads:2026-03-02", "heads:2026-13-02", "heads:2999-01-01"} {
		clitest.WantContains(t, c.audit(clitest.ExitFailed, "accept "+id+" "+other+byAnn), "nothing was accepted", other)
	}
	c.audit(clitest.ExitFailed, checkReport+lastMinutes)

	clitest.WantContains(t, c.audit(clitest.ExitOK, "accept "+id+byAnn), noReplica)
	c.audit(clitest.ExitOK, checkReport+lastMinutes)
}

func TestAcceptedGapsCloseOutageOfWholeDays(t *testing.T) {
	for _, restartDay := range []int{4, 11} { // the second outage is longer than the records' history
		t.Run(fmt.Sprint(restartDay), func(t *testing.T) {
			c := newShutdown(t, march(restartDay, 24).Add(-2*time.Minute))
			c.deliver(march(restartDay+1, 3))
			job := "days --until " + march(restartDay+1, 0).Format(time.DateOnly)
			c.audit(clitest.ExitFailed, job)

			gaps := regexp.MustCompile(`gap:[\dT:-]+\d`).FindAllString(c.audit(clitest.ExitFailed, job), -1)
			c.audit(clitest.ExitOK, "accept "+strings.Join(gaps, " ")+byAnn)
			c.audit(clitest.ExitOK, job)
		})
	}
}
