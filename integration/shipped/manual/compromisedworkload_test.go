package manual

import (
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"signet/integration/harness"
	"signet/testutil"
	"signet/testutil/doctest"
	"signet/testutil/expect"
)

// TestCompromisedWorkloadRunbook checks that the procedure stops a workload and ends its client's
// sessions, and that the runbook's lists show the difference.
func TestCompromisedWorkloadRunbook(t *testing.T) {
	t.Parallel()
	harness.OnlyOn(t, harness.Process)
	in := newIncident(t, false)
	access, _ := in.host.StartSession(t, in.loginService, "user:alice")
	sid := fmt.Sprint(harness.Claims(t, access)["sid"])

	key, jwks := harness.NewClusterKey(t)
	const entry, rule = "id: other\n", "    assertions: [{issuer: cluster, subject: compromised-pod}]\n"
	clients := string(testutil.ReadFile(t, filepath.Join(in.term.dir, "clients.yaml"))) +
		`issuers: [{name: cluster, issuer: "https://cluster.test", jwks: ` + jwks + "}]\n"
	in.write(t, "clients.yaml", doctest.Replace(t, "clients.yaml", clients, entry, entry+rule))
	stolen := harness.SignJWT(t, key, map[string]any{
		"iss": "https://cluster.test", "sub": "compromised-pod", "aud": in.host.URL, "exp": time.Now().Add(10 * time.Minute).Unix(),
	})
	authenticates := func() bool { return in.host.PostAssertion(t, stolen).Status != http.StatusUnauthorized }
	harness.Eventually(t, time.Minute, "the workload authenticates", authenticates)

	section := in.page.Section(t, "Compromised workload, CA or identity provider")
	section.Text = strings.ReplaceAll(section.Text, "CLIENT", in.loginService.ID)
	check := section.BlockWith(t, "client access")
	before := in.term.run(t, check)

	var after string
	section.Follow(t,
		func(step doctest.Page) {
			step.WantSamples(t, in.term.run(t, "exec 2>&1\n"+step.BlockWith(t, "client disable")))
		},
		func(step doctest.Page) {
			in.term.run(t, "exec 2>&1\n"+step.BlockWith(t, "serve --check")) // warns about the test's short intervals
			harness.Eventually(t, time.Minute, "the workload is rejected", func() bool { return !authenticates() })
		},
		func(step doctest.Page) { in.term.run(t, confirmed(step.BlockWith(t, "sessions revoke"))) },
		func(doctest.Page) { after = in.term.run(t, check) },
	)

	oneSpace := func(table string) string { return strings.Join(strings.Fields(table), " ") }
	wantText(t, "the check before the procedure", before, sid)
	wantNoText(t, "the check before the procedure", oneSpace(before), "enabled false")
	wantNoText(t, "the check after the procedure", after, sid)
	wantText(t, "the check after the procedure", oneSpace(after), "enabled false")
	in.checkClients(t, section)

	in.Restart(t, in.host)
	expect.Equal(t, "the workload authenticates after a restart", authenticates(), false)

	in.term.run(t, "exec 2>&1\n"+inlineCommand(t, section, "signet client enable"))
	harness.Eventually(t, time.Minute, "the workload authenticates again", authenticates)
}
