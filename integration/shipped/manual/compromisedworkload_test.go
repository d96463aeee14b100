package manual

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"signet/integration/harness"
	"signet/testutil"
	"signet/testutil/doctest"
)

// TestCompromisedWorkloadRunbook checks that the runbook's lists show a rule and a session until
// the procedure has removed them.
func TestCompromisedWorkloadRunbook(t *testing.T) {
	t.Parallel()
	harness.OnlyOn(t, harness.Process)
	in := newIncident(t, false)
	access, _ := in.host.StartSession(t, in.loginService, "user:alice")
	sid := fmt.Sprint(harness.Claims(t, access)["sid"])

	_, jwks := harness.NewClusterKey(t)
	withoutRule := string(testutil.ReadFile(t, filepath.Join(in.term.dir, "clients.yaml")))
	const rule = "    assertions: [{issuer: cluster, subject: compromised-pod}]\n"
	in.write(t, "clients.yaml", doctest.Replace(t, "clients.yaml", withoutRule, "id: other\n", "id: other\n"+rule)+
		`issuers: [{name: cluster, issuer: "https://cluster.test", jwks: `+jwks+"}]\n")

	section := in.page.Section(t, "Compromised workload, CA or identity provider")
	section.Text = strings.ReplaceAll(section.Text, "CLIENT", in.loginService.ID)
	check := section.BlockWith(t, "client access")
	before := in.term.run(t, check)

	in.write(t, "clients.yaml", withoutRule)
	in.term.run(t, inlineCommand(t, section, "signet serve --check")+" 2>&1") // warns about the test's short intervals
	in.term.run(t, inlineCommand(t, section, "signet sessions revoke")+" --yes")

	after := in.term.run(t, check)
	for _, revoked := range []string{"compromised-pod", sid} {
		wantText(t, "the check before the procedure", before, revoked)
		wantNoText(t, "the check after the procedure", after, revoked)
	}
	in.checkClients(t, section)
}
