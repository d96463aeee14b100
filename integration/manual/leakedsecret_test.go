package manual

import (
	"testing"
	"time"

	"signet/integration/harness"
)

func TestLeakedSecretRunbook(t *testing.T) {
	t.Parallel()
	harness.OnlyOn(t, harness.Process)
	in := newIncident(t, false)
	in.attacker.client = &in.Other
	in.attacker.wantAccess(t, "access token, client secret, session")
	in.replaceLeakedSecret(t)
	in.attacker.wantAccess(t, "")
	in.host.StartSession(t, in.loginService, "user:alice")
}

// replaceLeakedSecret follows "Leaked client secret" for the login service. The attacker acts
// before each step.
func (in *incident) replaceLeakedSecret(t *testing.T) {
	t.Helper()
	section := in.page.Section(t, "Leaked client secret")
	block := func(text string) string { return section.BlockWith(t, text, "orders", in.loginService.ID) }
	for _, step := range inPageOrder(t, section, []pageAction{
		{"signet client secret", func() {
			term := in.term
			term.checkStderr = nil // the validation warns about the test's short intervals
			in.loginService.Secret = printedSecret(t, term.run(t, block("--replace")))
		}},
		{"wait until every replica rejects the old secret", func() {
			harness.Eventually(t, time.Minute, "the old secret is rejected", func() bool { return !in.attacker.useClientSecret(t) })
		}},
		{"signet sessions revoke", func() { in.term.run(t, confirmed(block("signet sessions revoke"))) }},
	}) {
		in.attacker.act(t)
		step.run()
	}
}
