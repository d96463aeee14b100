package auditcmd

import (
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"testing"
	"time"

	"signet/audit"
	"signet/auditor/vaultlog/vaultlogtest"
	"signet/cmd/signet/internal/clitest"
)

// newLateCollector is like newCollector, but files lines by arrival and knows Signet's role.
func newLateCollector(t *testing.T, lastDay int) *collector {
	t.Helper()
	c := newCollector(t, lastDay)
	c.byArrival = true
	c.appendTo("signet.yaml", "  roles: [signet-issuer]\n")
	return c
}

var otherIdentity = vaultlogtest.Identity{User: "ada", Policies: []string{"admins"}}

// signOnStandby adds a signature without a record to another node's log, and returns its request ID.
func (c *collector) signOnStandby(who vaultlogtest.Identity, at, arrives time.Time) string {
	c.now, c.identity = at, who
	c.sign("Zm9yZ2Vk", "late")
	c.chunks = append(c.chunks, &chunk{"vault.standby", c.vaultLog.String(), at, arrives})
	c.vaultLog.Reset()
	return vaultlogtest.ID(c.requests)
}

func cleanAfter(first string, days int) string { return first + strings.Repeat(" clean", days) }

func TestLateSignatureFailsTheJobUntilAccepted(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	within := func(d time.Duration) time.Duration { return time.Duration(random.Int64N(int64(d))) }
	for i := range 16 {
		at := march(1, 11).Add(within(2 * oneDay))
		arrives := at.Add(time.Duration(i%8)*oneDay + within(oneDay))
		file := []string{"vault.standby", "vault.active"}[i/8]
		due := arrives.Day() + 1 // the night that audits the day of arrival
		last := due + random.IntN(3)

		t.Run(fmt.Sprint(file, " ", arrives.Sub(at).Round(time.Minute)), func(t *testing.T) {
			c := newLateCollector(t, last)
			id := c.signOnStandby(otherIdentity, at, arrives)
			c.chunks[len(c.chunks)-1].file = file
			job := func(night, wantCode int) string {
				c.deliver(march(night, 3))
				return c.audit(wantCode, "days --until "+march(night, 0).Format(time.DateOnly))
			}

			for night := 2; march(night, 3).Before(arrives); night++ {
				job(night, clitest.ExitOK)
			}
			for night := due; night <= last; night++ {
				clitest.WantContains(t, job(night, clitest.ExitFound), id)
			}
			c.audit(clitest.ExitOK, "accept "+id+byAnn)
			job(last+1, clitest.ExitOK)
		})
	}
}

func TestLateSignatureFailsEveryCommand(t *testing.T) {
	for name, tc := range map[string]struct {
		who vaultlogtest.Identity
		day int // of its arrival
	}{
		"Signet's identity after a week":  {day: 8},
		"another identity after ten days": {who: otherIdentity, day: 11},
	} {
		t.Run(name, func(t *testing.T) {
			c := newLateCollector(t, tc.day)
			id := c.signOnStandby(tc.who, march(1, 15), march(tc.day, 12))
			c.night(tc.day, clitest.ExitOK, cleanAfter("clean", tc.day-2))

			clitest.WantContains(t, c.night(tc.day+1, clitest.ExitFound, cleanAfter("open", tc.day-1)), id)
			clitest.WantContains(t, c.audit(clitest.ExitFound, "reconcile --all"+march1), id)
			c.audit(clitest.ExitFound, checkReport+march1)

			c.accept("Ann", id, "a drill")
			c.night(tc.day+1, clitest.ExitOK, cleanAfter("accepted", tc.day-1))
			clitest.WantContains(t, c.audit(clitest.ExitOK, checkReport+march1), "a drill")
		})
	}
}

func TestFirstRunFindsLateSignature(t *testing.T) {
	c := newLateCollector(t, 6)
	id := c.signOnStandby(vaultlogtest.Identity{}, march(1, 15), march(6, 12))
	out := c.night(7, clitest.ExitFound, cleanAfter("open", 5))
	clitest.WantContains(t, out, "signet audit accept "+id)
}

func TestSignatureBeyondItsDaysReachNamesItsFile(t *testing.T) {
	c := newLateCollector(t, 12)
	id := c.signOnStandby(otherIdentity, march(1, 15), march(12, 12))
	c.night(11, clitest.ExitOK, cleanAfter("clean", 9))
	out := c.night(13, clitest.ExitFound, cleanAfter("open", 11))
	clitest.WantContains(t, out, id, "GONE", "arrived late, in logs/recent/20260312/vault.standby")
}

// A frozen node signs after the replica has given up, and ships that line days later. By then, the
// replica has another Vault token.
func TestLateLineOfLostResponseIsNoMisuse(t *testing.T) {
	c := newLateCollector(t, 0)
	c.now = march(1, 11)
	batch := c.records.Seq + 1
	c.addRecord(audit.Record{Event: audit.EventToken, Batch: batch, JTI: "late", Ring: "es", KeyVersion: 1, Input: "Zm9yZ2Vk"})
	head := c.records.HeadFor("Zm9yZ2Vk")
	c.addRecord(audit.Record{Event: audit.EventBatch, Batch: batch, Items: 1, Outcome: audit.OutcomeUnknown})
	c.flush()
	c.now = c.now.Add(30 * time.Second)
	c.signWithHead("Zm9yZ2Vk", "late", head)
	c.chunks = append(c.chunks, &chunk{"vault.standby", c.vaultLog.String(), c.now, march(3, 12)})
	c.vaultLog.Reset()

	c.identity.SecretID = "2026-03-01T12:00:00Z"
	for day := 2; day <= 5; day++ {
		c.issueBetween(march(day, 0).Add(-5*time.Second), march(day, 0).Add(time.Minute))
	}
	for night := 2; night <= 5; night++ {
		c.night(night, clitest.ExitOK, cleanAfter("clean", night-2))
	}
}

func TestResentEntryIsNotEvaluatedAgain(t *testing.T) {
	for name, tc := range map[string]struct {
		arrives, modified time.Time
		wantCode          int
	}{
		"in its day's file":              {march(1, 23), march(1, 23), clitest.ExitOK},
		"in the next day's file":         {march(2, 1), march(2, 1), clitest.ExitOK},
		"the file changed after the run": {march(1, 23), time.Now().Add(oneDay), clitest.ExitFound},
	} {
		t.Run(name, func(t *testing.T) {
			c := newLateCollector(t, 4)
			c.must(c.log.Request(vaultlogtest.Request{
				Time:      march(1, 23),
				Operation: "read",
				Path:      "transit/keys/es",
				Requester: vaultlogtest.Identity{Role: "former"},
			}))
			for _, arrives := range []time.Time{tc.arrives, march(4, 12)} {
				c.chunks = append(c.chunks, &chunk{"vault.standby", c.vaultLog.String(), march(1, 23), arrives})
			}
			c.configure("roles: [", "roles: [former, ")
			standby := tc.arrives.Format("logs/recent/20060102/vault.standby")
			c.deliver(march(4, 3))
			c.must(os.Chtimes(standby, time.Time{}, tc.arrives))
			c.audit(clitest.ExitOK, "days --until 2026-03-04")

			c.configure("former, ", "")
			c.deliver(march(5, 3))
			c.must(os.Chtimes(standby, time.Time{}, tc.modified))
			c.audit(tc.wantCode, "days --until 2026-03-05")
		})
	}
}

func TestOnlyPeriodWithAcceptanceReadsFurther(t *testing.T) {
	c := newLateCollector(t, 9)
	id := c.signOnStandby(otherIdentity, march(2, 15), march(9, 12))
	c.night(10, clitest.ExitFound, cleanAfter("clean open", 7))
	c.accept("Ann", id, "a drill")
	c.night(10, clitest.ExitOK, cleanAfter("clean accepted", 7))
	clitest.WantContains(t, c.audit(clitest.ExitOK, "reconcile --all --since 2026-03-02 --until 2026-03-03"), "a drill")

	c.writeFile("logs/recent/20260309/vault.xz", "\xfd7zXZ\x00") // stops any command that reads it
	c.audit(clitest.ExitOK, "reconcile"+march1)
	c.audit(clitest.ExitOK, "reconcile --since 2026-03-03 --until 2026-03-04")
}

// Neither day names a request, which would be a reason of its own to read further.
func TestDayWithoutSoughtRequestsLooksFurtherAhead(t *testing.T) {
	for name, result := range map[string]string{
		"checked before": `"checked":"2026-03-02T03:00:00Z"`,
		"reopened":       `"earlier_findings":[{"kind":"broken_chain","digest":"a"}]`,
	} {
		t.Run(name, func(t *testing.T) {
			c := newLateCollector(t, 8)
			id := c.signOnStandby(otherIdentity, march(1, 15), march(8, 12))
			c.deliver(march(9, 3))
			c.must(os.MkdirAll("results", 0o700))
			c.writeFile("results/2026-03-01.json", `{"v":1,"from":"2026-03-01T10:00:00Z","state":"open",`+result+"}")

			clitest.WantContains(t, c.audit(clitest.ExitFound, "days --until 2026-03-02"), id)
		})
	}
}
