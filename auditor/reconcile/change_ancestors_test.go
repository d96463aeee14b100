package reconcile_test

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"
	"time"

	"signet/auditor/reconcile"
	"signet/auditor/vaultlog/vaultlogtest"
)

var vaultAdmin = vaultlogtest.Identity{Accessor: "admin", DisplayName: "token", Address: insiderAddress, Policies: []string{"admins"}}

// configWithEdits returns w's configuration after applying edit to each line of Vault's log.
func (w *world) configWithEdits(t *testing.T, edit func(line, request map[string]any)) reconcile.Config {
	t.Helper()
	var out bytes.Buffer
	for text := range bytes.Lines(w.log()) {
		var line map[string]any
		if err := json.Unmarshal(text, &line); err != nil {
			t.Fatal(err)
		}
		request, _ := line["request"].(map[string]any)
		edit(line, request)
		if err := json.NewEncoder(&out).Encode(line); err != nil {
			t.Fatal(err)
		}
	}
	cfg := w.config()
	cfg.Log.Stdin = &out
	return cfg
}

// tenantConfig moves w to the namespace org/team, except for the requests whose path has the
// form NAMESPACE:PATH.
func (w *world) tenantConfig(t *testing.T) reconcile.Config {
	t.Helper()
	cfg := w.configWithEdits(t, func(_, request map[string]any) {
		path, _ := request["path"].(string)
		namespace, rest, ok := strings.Cut(path, ":")
		if !ok {
			namespace, rest = "org/team/", path
		}
		request["namespace"], request["path"] = map[string]any{"path": namespace}, rest
		if strings.HasPrefix(rest, "sys/") {
			request["mount_type"] = "system"
		}
	})
	cfg.Filter.Namespace = "org/team"
	return cfg
}

func TestRequestsOfAncestors(t *testing.T) {
	mountChanged := kinds{reconcile.MountChanged}
	const locked = "locked Signet's namespace"
	for request, c := range map[string]struct {
		granted string
		want    kinds
		note    string
	}{
		"update org/:sys/mounts/transit/tune":                   {},
		"delete :sys/mounts/transit":                            {},
		"delete :sys/auth/approle":                              {},
		"update :sys/policies/acl/signet-auditor":               {},
		"update org/:auth/approle/role/signet-issuer":           {},
		"update org/:auth/approle/role/signet-issuer/secret-id": {},
		"update org/:auth/token/create":                         {granted: "signet-issuer"},
		"update org/:sys/wrapping/unwrap":                       {granted: "signet-issuer"},

		"update :auth/token/create":                       {granted: "root", want: kinds{reconcile.RootTokenCreated}},
		"update :sys/generate-root/update":                {want: kinds{reconcile.RootTokenCreated}},
		"delete :sys/audit/file":                          {want: kinds{reconcile.AuditDeviceChanged}},
		"update org/:team/sys/policies/acl/signet-issuer": {want: kinds{reconcile.PolicyChanged}},
		"update org/:team/transit/sign/signet-es256":      {want: kinds{reconcile.UndeclaredSignature}},
		"update org/:sys/remount":                         {want: mountChanged},

		"update org/:sys/mounts/team/transit/tune":      {want: mountChanged},
		"update org/:sys/mounts/team/transit/keys/tune": {want: mountChanged},
		"update :sys/mounts/org/team/auth/approle/tune": {want: mountChanged},
		"delete org/:sys/mounts/team/transit":           {want: mountChanged},
		"read org/:sys/mounts/team/transit/tune":        {},
		"update org/:sys/mounts/team/transit2/tune":     {},
		"update org/:sys/mounts/team/auth/oidc/tune":    {},
		"update org/:sys/mounts/team2/transit/tune":     {},
		"update :sys/mounts/team/transit/tune":          {},

		"delete org/:sys/namespaces/team":               {want: mountChanged},
		"delete org/:sys/namespaces/team/":              {want: mountChanged},
		"delete :sys/namespaces/org/delete-sealed":      {want: mountChanged},
		"update org/:sys/namespaces/team":               {},
		"delete org/:sys/namespaces/tea":                {},
		"delete sys/namespaces/team":                    {},
		"update org/:sys/namespaces/api-lock/lock/team": {note: locked},
		"update org/:sys/namespaces/api-lock/lock":      {note: locked},
		"update sys/namespaces/api-lock/lock":           {note: locked},
		"update sys/namespaces/api-lock/lock/child":     {},
		"update org/:sys/namespaces/api-lock/unlock":    {},

		"update :sys/storage/raft/snapshot-load":  {note: "single secrets"},
		"read :sys/storage/raft/snapshot-load/1":  {},
		"update :sys/storage/raft/snapshot-force": {want: kinds{reconcile.Restore}},
	} {
		t.Run(request, func(t *testing.T) {
			w := worldWith(unhashedLog, func(w *world) {
				operation, path, _ := strings.Cut(request, " ")
				e := w.requestWith(operation, path, widePolicy)
				e.sender = vaultAdmin
				if c.granted != "" {
					e.grantedPolicies = []string{c.granted}
				}
			})
			cfg := w.tenantConfig(t)
			got := compare(t, cfg, t.TempDir())
			got.wantKinds(t, request, c.want...)
			if notes := strings.Join(got.summary.Actions.Notes, "\n"); !strings.Contains(notes, c.note) || (c.note == "" && notes != "") {
				t.Errorf("got the actions %q, want %q", notes, c.note)
			}
		})
	}
}

func TestRootDeploymentIgnoresNamespaces(t *testing.T) {
	got := worldWith(unhashedLog, func(w *world) {
		w.request("delete", "sys/namespaces/team")
		w.request("update", "sys/namespaces/api-lock/lock/team")
		w.request("update", "sys/mounts/team/transit/tune")
	}).compare(t)
	got.wantKinds(t, "root")
	if strings.Contains(got.notes, "namespace") {
		t.Errorf("got the notes %q, want none about namespaces", got.notes)
	}
}

func TestAncestorsWithoutEntries(t *testing.T) {
	const both = `the root namespace or the namespace "org"`
	active := []string{":sys/leases/renew", "org/:secret/data/a"}

	for name, c := range map[string]struct {
		before, during, after []string
		bounded               bool
		want                  string
	}{
		"only the tenant's entries": {want: both},
		"both ancestors":            {during: active},
		"both, in a set period":     {during: active, bounded: true},
		"only the root":             {during: active[:1], want: `the namespace "org"`},
		"only the parent":           {during: active[1:], want: "the root namespace"},
		"hashes and device tests":   {during: []string{":sys/audit/test", "org/:sys/audit-hash/file"}, want: both},
		"a sibling":                 {during: []string{"org/other/:sys/mounts"}, want: both},
		"addressed to the tenant":   {during: []string{"org/:team/sys/mounts"}, want: both},
		"before the records":        {before: active, want: both},
		"after the records":         {after: active, want: both},
		"around a set period":       {before: active, after: active, bounded: true, want: both},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(unhashedLog)
			send := func(paths []string) time.Time {
				w.advance(time.Second)
				for _, path := range paths {
					w.request("update", path).sender = vaultAdmin
					w.lastEntry().responded = path != ":sys/audit/test"
				}
				w.advance(time.Second)
				return w.now
			}

			since := send(c.before)
			w.start("r1")
			w.issueTokens("r1", ring, 1)
			until := send(c.during)
			w.issueTokens("r1", ring, 1)
			send(c.after)
			cfg := w.tenantConfig(t)
			if c.bounded {
				cfg.Since, cfg.Until = since, until
			}

			got := compare(t, cfg, t.TempDir())
			got.wantKinds(t, name)
			_, named, _ := strings.Cut(got.notes, "no entry from ")
			named, _, _ = strings.Cut(named, " in this period")
			if named != c.want {
				t.Errorf("got %q, want %q", named, c.want)
			}
		})
	}
}

func TestIgnoredNamespaceIsNamed(t *testing.T) {
	for name, c := range map[string]struct{ tenant, want bool }{
		"signatures in the root namespace": {want: true},
		"signatures in Signet's namespace": {tenant: true},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(unhashedLog)
			w.start("r1")
			w.issueTokens("r1", ring, 1)
			cfg := w.config()
			if c.tenant {
				cfg = w.tenantConfig(t)
			}
			cfg.Filter.Namespace = "org/team"

			notes := compare(t, cfg, t.TempDir()).notes

			if got := strings.Contains(notes, "Vault Community"); got != c.want {
				t.Errorf("the notes name Vault Community: got %v, want %v:\n%s", got, c.want, notes)
			}
		})
	}
}
