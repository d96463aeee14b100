package reconcile_test

import (
	"maps"
	"strings"
	"testing"
	"time"

	"signet/auditor/reconcile"
	"signet/vaultkeys/vaultspec"
)

// In a deployment named "shop", only the policies and roles whose names start with "shop-"
// belong to Signet.
//
// The configuration does not say which Kubernetes workload the issuer role is bound to, so
// the role cannot be fully checked. A write to the role is therefore legitimate only before
// the first signature. A later write is a finding.
func TestNamedDeployment(t *testing.T) {
	const (
		issuer        = "auth/kubernetes/role/shop-issuer"
		keeper        = "auth/kubernetes/role/shop-keeper"
		defaultIssuer = "auth/approle/role/signet-issuer"
	)
	initConfig := vaultspec.Spec{Name: "shop", Issuer: vaultspec.Login{Method: vaultspec.Kubernetes, Bound: "prod/shop"}}
	role := vaultspec.Roles(initConfig)[0].Body
	wideRole := maps.Clone(role)
	wideRole["token_policies"] = []string{"root"}

	for name, c := range map[string]struct {
		path  string
		body  map[string]any
		early kinds // findings if the write precedes the first signature
		late  kinds // findings if the write follows the first signature
	}{
		"issuer role":                        {path: issuer, body: role, late: kinds{reconcile.RoleChanged}},
		"issuer role with more permissions":  {path: issuer, body: wideRole, early: kinds{reconcile.RoleChanged}, late: kinds{reconcile.RoleChanged}},
		"keeper role that is not configured": {path: keeper, body: role, early: kinds{reconcile.RoleChanged}, late: kinds{reconcile.RoleChanged}},
		"role with the default name":         {path: defaultIssuer, body: wideRole},
		"issuer policy":                      {path: "sys/policies/acl/shop-issuer", body: widePolicy, early: kinds{reconcile.PolicyChanged}, late: kinds{reconcile.PolicyChanged}},
		"policy with the default name":       {path: "sys/policies/acl/signet-issuer", body: widePolicy},
	} {
		forEachForm(t, func(t *testing.T, form logForm) {
			write := oneRequest("update", c.path, c.body)
			compareShop := func(when string, w *world, want kinds) {
				t.Helper()
				cfg := w.config()
				cfg.Filter.Name = initConfig.Name
				// Omit Bound, which names the workload.
				cfg.Roles = vaultspec.Roles(vaultspec.Spec{Name: initConfig.Name, Issuer: vaultspec.Login{Method: vaultspec.Kubernetes}})
				cfg.Spec.Name = initConfig.Name
				compare(t, cfg, t.TempDir()).wantKinds(t, name+", "+when, want...)
			}

			early := newWorld(form)
			early.start("r1")
			write(early)
			early.advance(time.Minute)
			early.issueTokens("r1", ring, 1)
			early.advance(time.Minute)
			compareShop("before the first signature", early, c.early)

			compareShop("later", worldWith(form, write), c.late)
		})
	}
}

// A repair of a JWT role resends bound_claims_type, which Vault would otherwise reset.
func TestRepairOfJWTRoleBeforeFirstSignature(t *testing.T) {
	role := vaultspec.Roles(vaultspec.Spec{Issuer: vaultspec.Login{Method: vaultspec.JWT, Bound: "app", Audience: "vault"}})[0]
	role.Body["bound_claims_type"] = "glob"
	forEachForm(t, func(t *testing.T, form logForm) {
		w := newWorld(form)
		w.start("r1")
		oneRequest("update", role.Path, role.Body)(w)
		w.advance(time.Minute)
		w.issueTokens("r1", ring, 1)
		w.advance(time.Minute)

		cfg := w.config()
		cfg.Roles = vaultspec.Roles(vaultspec.Spec{Issuer: vaultspec.Login{Method: vaultspec.JWT}})
		compare(t, cfg, t.TempDir()).wantKinds(t, "repair")
	})
}

// It is legitimate to enable two audit devices and run `signet vault init` before the first
// signature. If the earliest records are missing, there is no way to tell which signature
// was the first, so the result is inconclusive.
func TestFirstInit(t *testing.T) {
	w := newWorld(unhashedLog)
	w.requestWith("update", "sys/audit/file", map[string]any{"type": "file"}).firstDevice = true
	w.requestWith("update", "sys/audit/second", map[string]any{"type": "file"})
	w.requestWith("update", "sys/mounts/transit", map[string]any{"type": "transit"})
	for _, key := range []string{ring, hmacRing, macKey} {
		w.request("update", "transit/keys/"+key).setResponseState(keyState{minDecryption: 1})
	}
	w.start("r1")
	w.issueTokens("r1", ring, 3)
	w.issueTokens("r1", ring, 1)
	w.extendLog()
	w.compare(t).wantKinds(t, "the first init")

	w.chain("r1").Lines = w.chain("r1").Lines[1:]
	got := w.compare(t)
	got.wantKinds(t, "without the first record", reconcile.NotEvaluated, reconcile.NotEvaluated)
	if want := "only before Signet's first signature, and the time of that signature is unknown because replica r1's records before number 2 were not provided"; !strings.Contains(got.findings[0].Message, want) {
		t.Errorf("want a message containing %q, got %s", want, got.findings[0].Message)
	}
}
