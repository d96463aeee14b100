package auditcmd

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"signet/cmd/signet/internal/clitest"
	"signet/testutil"
	"signet/testutil/expect"
)

// waysToAccept holds the command, and a line that has only an ID and a reason.
var waysToAccept = map[string]func(c *collector, id string){
	"command": func(c *collector, id string) { c.audit(clitest.ExitOK, "accept "+id+byAnn) },
	"by hand": func(c *collector, id string) { c.accept("Ann", id, "drill") },
}

func TestAcceptedDoubtCoversNoForgery(t *testing.T) {
	for name, accept := range waysToAccept {
		t.Run(name, func(t *testing.T) {
			c := newCollector(t, 1)
			c.appendTo("signet.yaml", "  roles: [signet-issuer]\n")
			id, lines := c.forge(march(1, 15))
			// The job cannot evaluate a key that neither signet.yaml nor a record names.
			lines.text = strings.ReplaceAll(lines.text, "sign/es", "sign/other")
			c.deliver(march(2, 3))
			const job = "days --until 2026-03-02"
			clitest.WantContains(t, c.audit(clitest.ExitFailed, job), "ID "+id)
			accept(c, id)
			before := testutil.ReadFile(t, "accepted")

			c.configure("{name: es", "{name: other}\n  - {name: es")
			for range 2 { // the first run's result must not widen the line
				clitest.WantContains(t, c.audit(clitest.ExitFound, job), "undeclared_signature", "ID "+id)
				c.audit(clitest.ExitFound, checkReport+march1)
			}
			expect.Equal(t, "the accept file", testutil.ReadFile(t, "accepted"), before)

			c.audit(clitest.ExitOK, "accept "+id+byAnn)
			c.audit(clitest.ExitOK, job)
			c.audit(clitest.ExitOK, checkReport+march1)
		})
	}
}

// Without a head, nothing tells a restored record from a forged one.
func TestAcceptedSignatureCoversNoLaterRecord(t *testing.T) {
	c := newStall(t)
	for _, lines := range c.chunks {
		lines.text = strings.ReplaceAll(lines.text, "signet-head-", "no-head-")
	}
	id := regexp.MustCompile(`ID ([-0-9a-f]{36})`).FindStringSubmatch(c.runAt(3, clitest.ExitFound))[1]
	c.audit(clitest.ExitOK, "accept "+id+byAnn)

	c.deliver(march(2, 10))
	clitest.WantContains(t, c.audit(clitest.ExitFailed, "reconcile --all"+march1), "accepted without a record now has one", id)
}

// seeJTI adds a token to the log of an API that logs only the jti.
func (c *collector) seeJTI(jti string, at time.Time) {
	c.appendTo("api.log", fmt.Sprintf(`{"time":%q,"jti":%q}`+"\n", at.Format(time.RFC3339), jti))
}

const unknownJTI = "AAAAAAAAAAAAAAAAAAAAAA"

func TestAcceptedJTICoversOneDay(t *testing.T) {
	const march1To3 = " --since 2026-03-01T10:00:00Z --until 2026-03-04"
	ways := map[string]func(*collector, string){
		"command": waysToAccept["command"],
		"by hand": waysToAccept["by hand"],
		"by 0.21.0": func(c *collector, id string) {
			c.accept("Ann", id, "drill")
			c.night(2, clitest.ExitOK, "accepted")
			const path = "results/2026-03-01.json"
			added := regexp.MustCompile(`,"files":.*}`)
			c.writeFile(path, added.ReplaceAllString(string(testutil.ReadFile(c.t, path)), "}"))
		},
	}
	for name, accept := range ways {
		t.Run(name, func(t *testing.T) {
			c := newCollector(t, 3)
			c.appendTo("signet.yaml", "  seen: [api.log]\n")
			for day := 1; day <= 3; day++ {
				c.seeJTI(fmt.Sprint("jti-", 3*day-2), march(day, 12))
			}
			c.seeJTI(unknownJTI, march(1, 20))
			c.night(2, clitest.ExitFound, "open")
			accept(c, "jti:"+unknownJTI)
			c.night(3, clitest.ExitOK, "accepted clean")

			c.seeJTI(unknownJTI, march(3, 20))
			for range 2 {
				c.night(4, clitest.ExitFound, "accepted clean open")
				c.audit(clitest.ExitOK, checkReport+march1)
				c.audit(clitest.ExitFound, "reconcile"+march1To3)
			}

			c.audit(clitest.ExitOK, "accept jti:"+unknownJTI+byAnn)
			c.night(4, clitest.ExitOK, "accepted clean accepted")
			c.audit(clitest.ExitOK, checkReport+march1To3)
		})
	}
}

func TestAcceptWritesKindAndDay(t *testing.T) {
	c := newCollector(t, 1)
	id, _ := c.forge(march(1, 15))
	c.night(2, clitest.ExitFound, "open")
	c.audit(clitest.ExitOK, "accept "+id+byAnn)
	expect.Equal(t, "the accept file", string(testutil.ReadFile(t, "accepted")),
		"\n# accepted by Ann\n\""+id+`","drill","undeclared_signature@2026-03-01"`+"\n")
}

func TestLineNamesKindAndDay(t *testing.T) {
	for scope, wantCode := range map[string]int{
		"":                                  clitest.ExitOK,
		", undeclared_signature@2026-03-01": clitest.ExitOK,
		", undeclared_signature@2026-03-02": clitest.ExitFound,
		", not_judged@2026-03-01":           clitest.ExitFound,
		", undeclared@2026-03-01":           clitest.ExitFound,
	} {
		t.Run(scope, func(t *testing.T) {
			c := newCollector(t, 2)
			id, _ := c.forge(march(1, 15))
			c.accept("Ann", id, "drill"+scope)
			c.deliver(march(3, 3))
			c.audit(wantCode, "reconcile --since 2026-03-01T10:00:00Z --until 2026-03-03")
			c.audit(wantCode, "days --until 2026-03-03")
		})
	}
}

// Without the results, a line that has only an ID would accept every kind.
func TestLineWithoutKindNeedsReadableResults(t *testing.T) {
	c := newCollector(t, 1)
	id, _ := c.forge(march(1, 15))
	c.accept("Ann", id, "drill")
	c.deliver(march(2, 3))
	c.must(os.Symlink("results", "results"))
	clitest.WantContains(t, c.audit(clitest.ExitFailed, "reconcile"+march1), "auditor.results")
}
