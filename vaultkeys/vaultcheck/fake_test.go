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

	"signet/signer"
	"signet/vaultkeys"
	"signet/vaultkeys/vaultapi"
	"signet/vaultkeys/vaultcheck"
	"signet/vaultkeys/vaultspec"
	"signet/vaultkeys/vaulttest"
)

// fakeConn is one identity's connection to the fake Vault. It forwards transit requests to
// the shared fake, serves other reads from the responses map, and calls the deny function to
// simulate the identity's policy. The integration tests cover the real policies.
type fakeConn struct {
	vault        *vaulttest.Fake
	responses    map[string]map[string]any                 // responses for non-transit paths, by path
	extra        map[string]map[string]any                 // fields added to a key's response, by path
	capabilities map[string][]string                       // the identity's capabilities, by path
	deny         func(path string, in map[string]any) bool // reports whether the policy denies a write; nil allows all
	fail         map[string]error                          // errors to return, by path
	writePaths   []string                                  // paths of all writes
	signedPaths  []string                                  // paths at which Vault signed
	derivedPaths []string                                  // paths at which Vault derived a value
}

func (c *fakeConn) Read(ctx context.Context, path string, out any) (vaultapi.Meta, error) {
	if err := c.fail[path]; err != nil {
		return vaultapi.Meta{}, err
	}
	if data, ok := c.responses[path]; ok {
		return vaultapi.Meta{}, recode(data, out)
	}
	if !strings.HasPrefix(path, "transit/") && !strings.HasPrefix(path, logPath) {
		return vaultapi.Meta{}, fmt.Errorf("fake: read %s: %w", path, vaultapi.ErrPermissionDenied)
	}
	data := map[string]any{}
	meta, err := c.vault.Read(ctx, path, &data)
	if err != nil || out == nil {
		return meta, err
	}
	maps.Copy(data, c.extra[path])
	return meta, recode(data, out)
}

func (c *fakeConn) Write(ctx context.Context, path string, in, out any) (vaultapi.Meta, error) {
	c.writePaths = append(c.writePaths, path)
	if err := c.fail[path]; err != nil {
		return vaultapi.Meta{}, err
	}
	params := map[string]any{}
	if err := recode(in, &params); err != nil {
		return vaultapi.Meta{}, err
	}
	if path == "sys/capabilities-self" {
		paths, _ := params["paths"].([]any)
		if len(paths) > maxPaths {
			return vaultapi.Meta{}, fmt.Errorf("fake: too many paths (%d): %w", len(paths), vaultapi.ErrUnavailable)
		}
		return vaultapi.Meta{}, recode(c.capabilitiesOn(paths), out)
	}
	if c.deny != nil && c.deny(path, params) {
		return vaultapi.Meta{}, fmt.Errorf("fake: write %s: %w", path, vaultapi.ErrPermissionDenied)
	}
	meta, err := c.vault.Write(ctx, path, in, out)
	if err == nil && (strings.HasPrefix(path, "transit/sign/") || strings.HasPrefix(path, "transit/hmac/")) {
		c.recordUse(path, params, out)
	}
	return meta, err
}

// recordUse records a successful signature or derivation. Signet always signs in batches,
// so a request without batch_input is a derivation.
func (c *fakeConn) recordUse(path string, params map[string]any, resp any) {
	if params["batch_input"] == nil {
		c.derivedPaths = append(c.derivedPaths, path)
		return
	}
	var items struct {
		Results []struct{ Error string } `json:"batch_results"`
	}
	if recode(resp, &items) == nil && items.Results[0].Error == "" {
		c.signedPaths = append(c.signedPaths, path)
	}
}

// maxPaths is the maximum number of paths that the fake accepts in one capabilities
// request. A real Vault takes longer with each additional path, and the request eventually
// times out.
const maxPaths = 32

// capabilitiesOn returns the sys/capabilities-self response for paths.
func (c *fakeConn) capabilitiesOn(paths []any) map[string][]string {
	resp := map[string][]string{}
	for _, p := range paths {
		path, _ := p.(string)
		capabilities, ok := c.capabilities[path]
		if !ok {
			capabilities = []string{"deny"}
		}
		resp[path] = capabilities
	}
	return resp
}

// recode copies a value by marshaling it to JSON and unmarshaling the result into out.
func recode(in, out any) error {
	text, err := json.Marshal(in)
	if err != nil {
		return err
	}
	return json.Unmarshal(text, out)
}

// A fixture holds a correctly configured fake Vault and the three connections that
// vaultcheck.Run uses.
type fixture struct {
	vault                    *vaulttest.Fake
	issuer, keeper, operator *fakeConn
	cfg                      vaultcheck.Config
	now                      time.Time // the current time for both Vault and this host
}

const (
	macKey      = "signet-refresh"
	logPath     = "signet-revocations/data/log"
	logSettings = "signet-revocations/config"
)

// newFixture returns a fixture with the rings es (ES256), ed (Ed25519) and hs (HS256), the
// refresh token MAC key, and identities with exactly the permissions that they need.
func newFixture(t *testing.T) *fixture {
	t.Helper()
	f := &fixture{now: time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)}
	f.vault = vaulttest.New(func() time.Time { return f.now })
	f.vault.Strict = true // enforce the issuer's policy on signing requests
	f.vault.CreateKey("es", "ecdsa-p256")
	f.vault.CreateKey("ed", "ed25519")
	f.vault.CreateKey("hs", "hmac")
	f.vault.CreateKey(macKey, "hmac")
	f.issuer = &fakeConn{vault: f.vault, deny: issuerDenies, responses: map[string]map[string]any{
		"auth/token/lookup-self":         tokenWith("signet-issuer"),
		logSettings:                      {"max_versions": 1, "delete_version_after": "0s"},
		"sys/internal/ui/mounts/transit": {"type": "transit", "config": map[string]any{}},
	}}
	f.keeper = &fakeConn{vault: f.vault, deny: keeperDenies, responses: map[string]map[string]any{
		"auth/token/lookup-self": tokenWith("signet-keeper"),
	}}
	f.operator = &fakeConn{vault: f.vault, responses: map[string]map[string]any{
		"sys/audit": {"file/": map[string]any{"type": "file", "options": map[string]any{}}},
	}}
	for _, c := range []*fakeConn{f.issuer, f.keeper, f.operator} {
		c.fail = map[string]error{}
		c.extra = map[string]map[string]any{}
		c.capabilities = map[string][]string{}
	}
	f.issuer.capabilities[logPath+"/head"] = []string{"create", "read", "update"}
	for _, ring := range []string{"es", "ed", "hs"} {
		for _, verb := range []string{"rotate", "config", "trim"} {
			f.keeper.capabilities["transit/keys/"+ring+"/"+verb] = []string{"update"}
		}
	}

	f.cfg = vaultcheck.Config{
		Issuer: f.issuer, Keeper: f.keeper, Operator: f.operator, ClockSkew: 5 * time.Second,
		ConfigPath: "signet.yaml", Spec: vaultspec.Spec{Name: "signet", Mount: "transit", MACKey: macKey, RevocationLog: logPath, Rings: []vaultkeys.RingConfig{
			{Name: "es", Algorithm: signer.ES256}, {Name: "ed", Algorithm: signer.EdDSA}, {Name: "hs", Algorithm: signer.HS256},
		}},
		Now: func() time.Time { return f.now },
	}

	return f
}

// logUnhashed configures the mount so that Vault logs the given request and response fields
// unhashed.
func (f *fixture) logUnhashed(request, response []string) {
	f.issuer.responses["sys/internal/ui/mounts/transit"]["config"] = map[string]any{
		"audit_non_hmac_request_keys": request, "audit_non_hmac_response_keys": response,
	}
}

// tokenWith returns the lookup-self response for a token with the given policies.
func tokenWith(policies ...string) map[string]any {
	return map[string]any{
		"accessor": "accessor-of-" + policies[0], "entity_id": "entity-of-" + policies[0], "policies": policies,
		"ttl": 3600, "expire_time": "2026-03-01T13:00:00Z",
	}
}

// issuerDenies simulates the issuer's policy, which allows the MAC key to be used only with
// the label "signet refresh v1" (here in base64). vaulttest.Fake enforces the rules for the
// rings.
func issuerDenies(path string, in map[string]any) bool {
	return path == "transit/hmac/"+macKey && in["input"] != "c2lnbmV0IHJlZnJlc2ggdjE="
}

// keeperDenies simulates the keeper's policy. It denies writes outside transit/keys/, as
// well as writes that set a flag for exporting or deleting a key.
func keeperDenies(path string, in map[string]any) bool {
	for _, flag := range []string{"exportable", "allow_plaintext_backup", "deletion_allowed"} {
		if _, ok := in[flag]; ok {
			return true
		}
	}
	return !strings.HasPrefix(path, "transit/keys/")
}

// keeperDeniesAlso returns a function that behaves like keeperDenies, but also denies
// writes to transit/keys/{path} that include any of the given parameters.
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

// readKeys returns the current state of every key.
func (f *fixture) readKeys(t *testing.T) map[string]map[string]any {
	t.Helper()
	all := map[string]map[string]any{}
	for _, name := range []string{"es", "ed", "hs", macKey} {
		data := map[string]any{}
		if _, err := f.vault.Read(t.Context(), "transit/keys/"+name, &data); err != nil {
			t.Fatal(err)
		}
		all[name] = data
	}
	return all
}

// run calls vaultcheck.Run. It returns the findings as text and the number of checks that
// passed.
func (f *fixture) run(t *testing.T) (all []string, passed int) {
	t.Helper()
	report, err := vaultcheck.Run(t.Context(), f.cfg)
	if err != nil {
		t.Fatal(err)
	}
	for _, found := range report.Findings {
		if found.Problem == "" {
			t.Errorf("the finding %q has no problem", found)
		}
		if found.Remedy == "" {
			t.Errorf("the finding %q has no remedy", found)
		}
		if strings.Contains(found.String(), "\n") {
			t.Errorf("the finding %q has several lines", found)
		}
		all = append(all, found.String())
	}
	return all, report.Passed
}

// wantFindings calls run and expects one finding for each prefix in want, in order.
func (f *fixture) wantFindings(t *testing.T, want ...string) {
	t.Helper()
	got, _ := f.run(t)
	hasPrefix := func(got, want string) bool {
		return strings.HasPrefix(strings.Join(strings.Fields(got), " "), want) // ignore column padding
	}
	if !slices.EqualFunc(got, want, hasPrefix) {
		t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}
