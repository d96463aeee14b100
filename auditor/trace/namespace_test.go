package trace_test

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"signet/auditor/logscan"
	"signet/auditor/trace"
	"signet/auditor/vaultlog/vaultlogtest"
	"signet/internal/finding"
	"signet/testutil"
	"signet/testutil/expect"
)

// Vault Community logs every request in the root namespace, whichever one Signet asks for.
func TestIgnoredNamespaceGetsAWarning(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		verb, policy   string // of the request in the root namespace
		namespace      string // the configured one
		overridden     bool   // by VAULT_NAMESPACE
		foundInTenant  bool   // the token was also signed in the configured namespace
		found, warning bool
	}{
		"ignored namespace":       {verb: "sign", policy: "signet-issuer", namespace: "org/team", warning: true},
		"only HS256 rings":        {verb: "hmac", policy: "signet-issuer", namespace: "org/team", warning: true},
		"no namespace":            {verb: "sign", policy: "signet-issuer", found: true},
		"another program signs":   {verb: "sign", policy: "billing", namespace: "org/team"},
		"another deployment":      {verb: "sign", policy: "signet-issuer", namespace: "org/team", foundInTenant: true, found: true},
		"variable has the remedy": {verb: "sign", policy: "signet-issuer", namespace: "org/team", overridden: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var log bytes.Buffer
			sign := func(namespace string) {
				batch := batchWith("eA==", "the-jti")
				batch.Time, batch.Verb, batch.Key, batch.Version = noon, c.verb, "signet-es256", 3
				batch.Requester.Policies = []string{c.policy}
				if err := vaultlogtest.New(&log, vaultlogtest.Config{Unhashed: unhashedKeys, Namespace: namespace}).Write(batch); err != nil {
					t.Fatal(err)
				}
			}
			sign("")
			if c.foundInTenant {
				sign(c.namespace)
			}
			cfg := trace.Config{Log: logscan.Source{Paths: []string{testutil.TempFile(t, "audit.log", log.Bytes())}}}
			cfg.Filter.Namespace = c.namespace
			if c.overridden {
				cfg.OtherNamespace = "unset VAULT_NAMESPACE"
			}
			subject, err := trace.Parse("the-jti")
			if err != nil {
				t.Fatal(err)
			}

			r, err := trace.Run(t.Context(), cfg, subject)
			if err != nil {
				t.Fatal(err)
			}

			expect.Equal(t, "found", r.Found, c.found)
			warns := slices.ContainsFunc(r.Notes, func(n finding.Note) bool {
				return n.NeedsAction && strings.Contains(n.Text, "vault.namespace")
			})
			expect.Equal(t, "warns about the setting", warns, c.warning)
		})
	}
}
