package config_test

import (
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"

	"signet/clients"
	"signet/config"
	"signet/internal/finding"
	"signet/internal/strictyaml"
	"signet/testutil"
	"signet/testutil/pemtest"
)

// wrongValues has every YAML type, so all but one or two of them are wrong for any setting.
var wrongValues = []string{"", "null", `""`, "x", "7", "1.5", "true", "[]", "[a, b]", "{}", "{a: b}", "{env: UNSET}", "!tag x", "*alias"}

var removalAdvice = regexp.MustCompile(`(?i)\b(remove|delete|omit|drop|neither|disable|leave)\b`)

// safeRemovals lists the advice to remove something that either names the effect, or removes a
// setting that grants access or does nothing.
var safeRemovals = []string{
	"remove the key if the secret should never expire",
	"remove it if no file should hold the records",
	"remove the setting to use vault.namespace",
	"remove it to use ES256",
	"remove the key only to admit all of those",
	"remove insecure",
	"remove own_claims",
	"remove master_name, or set cluster: false",
	"set master_name, or remove this setting",
	"remove it, or set `method: ",
	"remove them, or use url instead of file",
	"remove one of them", // two sources of keys, or two kinds of binding
}

// A settingWalk gives each setting of a file each wrong value, and checks the remedies. It learns
// a mapping's settings from the remedy for an unknown key, so it also covers new settings.
type settingWalk struct {
	violations func(text string) []finding.Finding
	seen       map[string]bool // by path, such as rings[].name
}

// visit checks the setting at path, and those under it. The value is nil if the example lacks the
// setting. file returns the whole example with another value in its place.
func (w *settingWalk) visit(t *testing.T, path string, value any, file func(value any) any) {
	t.Helper()
	if value == nil && w.seen[path] {
		return
	}
	w.seen[path] = true

	t.Run(path, func(t *testing.T) {
		template := toYAML(t, file("PLACEHOLDER"))
		for _, wrong := range wrongValues {
			for _, v := range w.violations(strings.Replace(template, "PLACEHOLDER", wrong, 1)) {
				safe := slices.ContainsFunc(safeRemovals, func(s string) bool { return strings.Contains(v.Remedy, s) })
				if removalAdvice.MatchString(v.Remedy) && !safe {
					t.Errorf("%q: the remedy does not name the effect of the removal: %s", wrong, v.Text())
				}
			}
		}
	})

	switch value := value.(type) {
	case []any:
		for _, item := range value {
			w.visit(t, path+"[]", item, func(v any) any { return file([]any{v}) })
		}
	case map[string]any, nil:
		section, _ := value.(map[string]any)
		with := func(key string, v any) any {
			edited := map[string]any{}
			maps.Copy(edited, section)
			edited[key] = v
			return file(edited)
		}
		for _, key := range w.keys(toYAML(t, with(unknownKey, "x")), section) {
			w.visit(t, path+"."+key, section[key], func(v any) any { return with(key, v) })
		}
	}
}

const unknownKey = "no_such_setting"

// keys returns the keys of section, and the settings that are offered in place of the unknownKey
// in text.
func (w *settingWalk) keys(text string, section map[string]any) []string {
	keys := slices.Collect(maps.Keys(section))
	for _, v := range w.violations(text) {
		if list, ok := strings.CutPrefix(v.Remedy, "use one of "); ok && strings.HasSuffix(v.Where, unknownKey) {
			keys = append(keys, strings.Split(list, ", ")...)
		}
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}

func toYAML(t *testing.T, value any) string {
	t.Helper()
	text, err := yaml.Marshal(value)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func configViolations(text string) []finding.Finding {
	_, err := config.Parse("signet.yaml", []byte(text))
	if invalid, ok := errors.AsType[*strictyaml.Error](err); ok {
		return invalid.Violations
	}
	return nil
}

const restrictedClients = `
issuers:
  - {name: idp, issuer: "https://idp.example.com", audience: signet, jwks: {url: "https://idp.example.com/keys", ca_cert: ca.pem}}
clients:
  - id: job
    grants: [client_credentials]
    audiences: [{audience: api, scopes: [read]}]
    assertions: [{issuer: idp, subject: deploy, claims: {pod: {namespace: shop}}}]
    workload_claims: {pod: {namespace: namespace}}
    own_claims: {tenant: a}
  - id: portal
    secrets: [{hash: "sha256:dpLDrTVAu4A8Ags67mbNiIcSMjTqDG5xQ8Ct1z_0Me0", expires: "2099-01-01"}]
    keys: {url: "https://portal.example.com/keys", audience: issuer}
    grants: [token_exchange]
    audiences: [api]
    users: [{issuer: idp, audience: portal, claims: {groups: staff}}]
    dpop: true
  - {id: host, certificates: [{ca_cert: ca.pem, dns: host.example.com}], certificate_bound: true}
`

// Operators follow a remedy literally, and a file without a setting is often valid but less strict.
func TestNoRemedySilentlyRemovesAProtection(t *testing.T) {
	t.Parallel()
	clientsPath := filepath.Join(filepath.Dir(testutil.TempFile(t, "ca.pem", pemtest.NewCA(t).PEM())), "clients.yaml")

	for name, c := range map[string]struct {
		example    string
		violations func(text string) []finding.Finding
		samples    []string // settings that the walk must reach
	}{
		"signet.yaml": {
			example:    string(testutil.ReadFile(t, "testdata/good/full.yaml")),
			violations: configViolations,
			samples:    []string{"vault.tls.server_name", "rings[].max_ttl", "auditor.vault_log", "auditor.results", "auditor.since"},
		},
		"clients.yaml": {
			example:    restrictedClients,
			violations: func(text string) []finding.Finding { return clients.ParseDocument(clientsPath, text).Violations },
			samples:    []string{"clients[].ttl", "clients[].users[].claims.groups", "clients[].workload_claims.pod.namespace"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			var root map[string]any
			if err := yaml.Unmarshal([]byte(c.example), &root); err != nil {
				t.Fatal(err)
			}
			if found := c.violations(toYAML(t, root)); len(found) > 0 {
				t.Fatalf("the example is invalid: %v", found)
			}

			w := settingWalk{violations: c.violations, seen: map[string]bool{}}
			for _, key := range w.keys(unknownKey+": x\n", root) { // one section at a time parses much faster
				w.visit(t, key, root[key], func(v any) any { return map[string]any{key: v} })
			}
			for _, path := range c.samples {
				if !w.seen[path] {
					t.Errorf("%s was not tried", path)
				}
			}
			t.Logf("tried %d settings", len(w.seen))
		})
	}
}

func TestMistypedAlgorithmDoesNotBlameKeySize(t *testing.T) {
	t.Parallel()
	got := fmt.Sprint(configViolations("rings: [{name: a, algorithm: [RS256], rsa_bits: 4096}]"))
	if !strings.Contains(got, "rings[0].algorithm") || strings.Contains(got, "rsa_bits") {
		t.Errorf("got %s, want a violation for algorithm and none for rsa_bits", got)
	}
}

func TestSuggestedAddressNamesItsReach(t *testing.T) {
	t.Parallel()
	for section, want := range map[string]bool{"listen: {tls: {cert: c, key: k}, ": true, "listen: {": false, "ops: {": false} {
		got := fmt.Sprint(configViolations(section + "address: 127.0.0.1}"))
		if strings.Contains(got, "every interface") != want {
			t.Errorf("%s: got %s, want a mention of every interface: %t", section, got, want)
		}
	}
}
