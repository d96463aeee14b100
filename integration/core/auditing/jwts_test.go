package auditing_test

import (
	"net/http"
	"slices"
	"testing"

	"signet/integration/harness"
)

// TestThirdPartyJWTKey checks that there are no findings when Signet signs JWTs for a
// third-party service. Signing directly in Vault with the same key and the issuer's Vault
// credentials must produce a finding.
func TestThirdPartyJWTKey(t *testing.T) {
	t.Parallel()
	release := harness.NewClient(t, "release")
	stack := harness.New(t, &harness.Options{
		Audit: true, Times: &steadyKeyTimes, LogLevel: "error", RetryOn503: true,
		Clients:    "  - {id: release, secrets: [\"" + release.Hash + "\"], jwts: [okta]}\n",
		EditConfig: func(config string) string { return config + "jwts: [{name: okta, key: okta, claims: {iss: 0oa1}}]\n" },
	})
	for range 3 {
		stack.Signet(0).Request(t, http.MethodPost, "/v1/jwts/okta", release).Want(t, http.StatusOK)
	}
	a := newAuditor(t, stack)
	a.wantClean(t, "three JWTs")

	i := newInsider(stack, replicaAddress)
	i.do(t, i.logInLater(t), http.MethodPost, "transit/sign/okta", signRequest(1, signItem{Input: forgedInput("stolen"), Reference: "forged"}))

	got, exitCode := a.reconcile(t, a.copyLog(t), a.copyRecords(t))
	isTheft := func(f finding) bool { return f.Kind == "undeclared_signature" }
	if exitCode != exitFindings || !slices.ContainsFunc(got.Findings, isTheft) {
		t.Errorf("got exit code %d, want %d with an undeclared_signature finding: %+v", exitCode, exitFindings, got.Findings)
	}
}
