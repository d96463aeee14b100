package vaultcheck_test

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"signet/admin/vaultcheck"
	"signet/admin/vaultinit"
	"signet/signer"
	"signet/vaultkeys"
	"signet/vaultkeys/vaultapi"
	"signet/vaultkeys/vaulttest"
)

// login is a connection to the fake Vault with the token of one login. Requests to the transit engine go to
// vault, which all logins share. Reads outside the transit engine are answered from stored. deny stands for
// the login's policy. The real policies are tested on a real Vault, in the directory integration.
type login struct {
	vault        *vaulttest.Fake
	stored       map[string]map[string]any                 // the answers to reads outside the transit engine, by path
	extra        map[string]map[string]any                 // members that are added to the answer for a key, by path
	capabilities map[string][]string                       // the answers of sys/capabilities-self, by path
	deny         func(path string, in map[string]any) bool // reports whether the policy refuses a write; nil = it allows all
	fail         map[string]error                          // the errors of requests, by path
	wrote        []string                                  // the paths of all writes
	signed       []string                                  // the paths at which Vault has signed a text for the login
	derived      []string                                  // the paths at which Vault has derived a constant for the login
}

func (l *login) Read(ctx context.Context, path string, out any) (vaultapi.Meta, error) {
	if err := l.fail[path]; err != nil {
		return vaultapi.Meta{}, err
	}
	if data, ok := l.stored[path]; ok {
		return vaultapi.Meta{}, recode(data, out)
	}
	if !strings.HasPrefix(path, "transit/") {
		return vaultapi.Meta{}, fmt.Errorf("fake: read %s: %w", path, vaultapi.ErrPermissionDenied)
	}
	data := map[string]any{}
	meta, err := l.vault.Read(ctx, path, &data)
	if err != nil || out == nil {
		return meta, err
	}
	maps.Copy(data, l.extra[path])
	return meta, recode(data, out)
}

func (l *login) Write(ctx context.Context, path string, in, out any) (vaultapi.Meta, error) {
	l.wrote = append(l.wrote, path)
	if err := l.fail[path]; err != nil {
		return vaultapi.Meta{}, err
	}
	params := map[string]any{}
	if err := recode(in, &params); err != nil {
		return vaultapi.Meta{}, err
	}
	if path == "sys/capabilities-self" {
		paths, _ := params["paths"].([]any)
		if len(paths) > mostPaths {
			return vaultapi.Meta{}, fmt.Errorf("fake: %d paths at once: %w", len(paths), vaultapi.ErrUnavailable)
		}
		return vaultapi.Meta{}, recode(l.capabilitiesOn(paths), out)
	}
	if l.deny != nil && l.deny(path, params) {
		return vaultapi.Meta{}, fmt.Errorf("fake: write %s: %w", path, vaultapi.ErrPermissionDenied)
	}
	meta, err := l.vault.Write(ctx, path, in, out)
	if err == nil && (strings.HasPrefix(path, "transit/sign/") || strings.HasPrefix(path, "transit/hmac/")) {
		l.noteUse(path, params, out)
	}
	return meta, err
}

// noteUse notes that Vault has signed with a key, or derived a constant from it. Signet signs in batches only.
func (l *login) noteUse(path string, params map[string]any, answer any) {
	if params["batch_input"] == nil {
		l.derived = append(l.derived, path)
		return
	}
	var items struct {
		Results []struct{ Error string } `json:"batch_results"`
	}
	if recode(answer, &items) == nil && items.Results[0].Error == "" {
		l.signed = append(l.signed, path)
	}
}

// mostPaths is the largest number of paths in one request for capabilities that the fake
// answers. A real Vault takes longer for each path, until the request runs out of time.
const mostPaths = 32

// capabilitiesOn returns the answer of sys/capabilities-self for these paths.
func (l *login) capabilitiesOn(paths []any) map[string][]string {
	answer := map[string][]string{}
	for _, p := range paths {
		path, _ := p.(string)
		capabilities, ok := l.capabilities[path]
		if !ok {
			capabilities = []string{"deny"}
		}
		answer[path] = capabilities
	}
	return answer
}

// recode copies in to out by way of JSON.
func recode(in, out any) error {
	text, err := json.Marshal(in)
	if err != nil {
		return err
	}
	return json.Unmarshal(text, out)
}

// setUp has a Vault that is set up correctly, and the three logins with which it is checked.
type setUp struct {
	vault                    *vaulttest.Fake
	issuer, keeper, operator *login
	cfg                      vaultcheck.Config
	now                      time.Time // the time on the clocks of Vault and of this host
}

// macKey is the key from which Vault derives the secret behind refresh tokens.
const macKey = "signet-refresh"

// newSetUp returns a Vault with three rings, which are the keys that sign tokens: es for ES256, ed for
// Ed25519, and hs for HS256. The Vault also has the key behind refresh tokens, and logins that have
// exactly the rights that they need.
func newSetUp(t *testing.T) *setUp {
	t.Helper()
	s := &setUp{now: time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)}
	s.vault = vaulttest.New(func() time.Time { return s.now })
	s.vault.Strict = true // requests that sign must be as the issuer's policy demands
	s.vault.CreateKey("es", "ecdsa-p256")
	s.vault.CreateKey("ed", "ed25519")
	s.vault.CreateKey("hs", "hmac")
	s.vault.CreateKey(macKey, "hmac")
	s.issuer = &login{vault: s.vault, deny: issuerDenies, stored: map[string]map[string]any{
		"auth/token/lookup-self":         tokenWith("signet-issuer"),
		"sys/internal/ui/mounts/transit": {"type": "transit", "config": map[string]any{}},
	}}
	s.keeper = &login{vault: s.vault, deny: keeperDenies, stored: map[string]map[string]any{
		"auth/token/lookup-self": tokenWith("signet-keeper"),
	}}
	s.operator = &login{vault: s.vault, stored: map[string]map[string]any{
		"sys/audit": {"file/": map[string]any{"type": "file", "options": map[string]any{}}},
	}}
	for _, l := range []*login{s.issuer, s.keeper, s.operator} {
		l.fail = map[string]error{}
		l.extra = map[string]map[string]any{}
		l.capabilities = map[string][]string{}
	}
	for _, ring := range []string{"es", "ed", "hs"} {
		for _, verb := range []string{"rotate", "config", "trim"} {
			s.keeper.capabilities["transit/keys/"+ring+"/"+verb] = []string{"update"}
		}
	}
	s.cfg = vaultcheck.Config{
		Issuer: s.issuer, Keeper: s.keeper, Operator: s.operator, ClockSkew: 5 * time.Second,
		Setup: vaultinit.Config{Name: "signet", Mount: "transit", MACKey: macKey, ConfigPath: "signet.yaml", Rings: []vaultkeys.RingConfig{
			{Name: "es", Algorithm: signer.ES256}, {Name: "ed", Algorithm: signer.EdDSA}, {Name: "hs", Algorithm: signer.HS256},
		}},
		Now: func() time.Time { return s.now },
	}
	return s
}

// leaveReadable has Vault log these members of requests and responses readably, and not hashed.
func (s *setUp) leaveReadable(request, response []string) {
	s.issuer.stored["sys/internal/ui/mounts/transit"]["config"] = map[string]any{
		"audit_non_hmac_request_keys": request, "audit_non_hmac_response_keys": response,
	}
}

// tokenWith returns the answer of auth/token/lookup-self for a token with these policies.
func tokenWith(policies ...string) map[string]any {
	return map[string]any{
		"accessor": "accessor-of-" + policies[0], "entity_id": "entity-of-" + policies[0], "policies": policies,
		"ttl": 3600, "expire_time": "2026-03-01T13:00:00Z",
	}
}

// issuerDenies stands for the issuer's policy on the key behind refresh tokens. It refuses every input
// but the label "signet refresh v1", which is here in base64. The HMAC of this label is the secret
// behind refresh tokens. The rules for the rings are in vaulttest.Fake, and apply if Strict is set.
func issuerDenies(path string, in map[string]any) bool {
	return path == "transit/hmac/"+macKey && in["input"] != "c2lnbmV0IHJlZnJlc2ggdjE="
}

// keeperDenies stands for the keeper's policy. It refuses writes outside transit/keys/, and the flags by
// which a key could leave Vault or be deleted.
func keeperDenies(path string, in map[string]any) bool {
	for _, flag := range []string{"exportable", "allow_plaintext_backup", "deletion_allowed"} {
		if _, ok := in[flag]; ok {
			return true
		}
	}
	return !strings.HasPrefix(path, "transit/keys/")
}

// keeperDeniesAlso returns keeperDenies with one more rule: requests to transit/keys/{path} are refused if
// they have any of these parameters.
func keeperDeniesAlso(path string, parameters ...string) func(string, map[string]any) bool {
	return func(requested string, in map[string]any) bool {
		if requested == "transit/keys/"+path {
			for _, name := range parameters {
				if _, ok := in[name]; ok {
					return true
				}
			}
		}
		return keeperDenies(requested, in)
	}
}

// keysNow returns what Vault shows of every key.
func (s *setUp) keysNow(t *testing.T) map[string]map[string]any {
	t.Helper()
	all := map[string]map[string]any{}
	for _, name := range []string{"es", "ed", "hs", macKey} {
		data := map[string]any{}
		if _, err := s.vault.Read(t.Context(), "transit/keys/"+name, &data); err != nil {
			t.Fatal(err)
		}
		all[name] = data
	}
	return all
}

// run runs the check. It returns the findings as text, and the number of checks that passed.
func (s *setUp) run(t *testing.T) (all []string, passed int) {
	t.Helper()
	report, err := vaultcheck.Run(t.Context(), s.cfg)
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range report.Findings {
		if f.Problem == "" || f.Remedy == "" || strings.ContainsAny(f.String(), "\n") {
			t.Errorf("a finding without problem or remedy, or of several lines: %q", f)
		}
		all = append(all, f.String())
	}
	return all, report.Passed
}

// wantFindings runs the check. It fails the test unless there are as many findings as strings in want, and
// each finding begins with its string.
func (s *setUp) wantFindings(t *testing.T, want ...string) {
	t.Helper()
	got, _ := s.run(t)
	beginsWith := func(got, want string) bool {
		return strings.HasPrefix(strings.Join(strings.Fields(got), " "), want) // without the blanks that align columns
	}
	if !slices.EqualFunc(got, want, beginsWith) {
		t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}
