package clients_test

import (
	"crypto/x509"
	"errors"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"signet/clients"
	"signet/testutil"
	"signet/testutil/expect"
	"signet/testutil/pemtest"
)

const (
	ordersURI  = "spiffe://example.com/orders"
	ordersRule = `{ca_cert: ca.pem, uri: "` + ordersURI + `"}`
)

// certificateResult returns the ID of the client that is authenticated by c. If
// authentication fails, it returns "ambiguous" or the HTTP status that the caller would
// receive.
func certificateResult(r *clients.Registry, id string, c *clients.Certificate, now time.Time) string {
	match, err := r.AuthenticateCertificate(id, c, now)
	switch {
	case errors.Is(err, clients.ErrAmbiguousCertificate):
		return "ambiguous"
	case err != nil:
		return "401"
	case match.Client.Rejected:
		return "503"
	}
	return match.Client.ID
}

func TestAuthenticateCertificate(t *testing.T) {
	t.Parallel()
	ca, otherCA := pemtest.NewCA(t), pemtest.NewCA(t)
	listedLeaf := pemtest.NewCA(t).Issue(t, ordersURI) // the leaf itself is listed in ca.pem below
	r := newFixture(t, newDir(t, files{"ca.pem": "\ufeff" + ca.PEM() + listedLeaf.PEM(), "other.pem": otherCA.PEM(), "a.yaml": `clients:
  - {id: orders, certificates: [` + ordersRule + `, {ca_cert: ca.pem, dns: orders.example.com}]}
  - {id: partner, certificates: [{ca_cert: other.pem, uri: "spiffe://partner.example/x"}]}
  - {id: twin1, certificates: [{ca_cert: ca.pem, dns: twin}]}
  - {id: twin2, certificates: [{ca_cert: ca.pem, dns: twin}]}
  - {id: mixed, certificates: [{ca_cert: ca.pem, dns: Mixed.Example.com}, {ca_cert: ca.pem, uri: "urn:mixed"}]}
  - {id: east, certificates: [{ca_cert: ca.pem, uri: "spiffe://cluster/a"}, {ca_cert: ca.pem, uri: "spiffe://cluster/b"}]}
  - {id: west, certificates: [{ca_cert: other.pem, uri: "spiffe://cluster/a"}, {ca_cert: ca.pem, uri: "spiffe://cluster/b"}]}
  - {id: invalid, certificates: [{ca_cert: none.pem, dns: Invalid.example.com}]}
`})).Registry
	usage := func(usages ...x509.ExtKeyUsage) func(*x509.Certificate) {
		return func(c *x509.Certificate) { c.ExtKeyUsage = usages }
	}
	secondURI := func(c *x509.Certificate) { c.URIs = append(c.URIs, &url.URL{Scheme: "urn", Opaque: "other"}) }
	asCA := func(c *x509.Certificate) { c.IsCA, c.BasicConstraintsValid = true, true }
	withoutIntermediate := ca.Intermediate(t).Issue(t, ordersURI)
	withoutIntermediate.Chain = withoutIntermediate.Chain[:1]
	withUntrustedRoot := otherCA.Issue(t, ordersURI)
	withUntrustedRoot.Chain = append(withUntrustedRoot.Chain, otherCA.Chain...)

	for name, c := range map[string]struct {
		id          string
		certificate *pemtest.Certificate
		want        string
	}{
		"URI":                       {"orders", ca.Issue(t, ordersURI), "orders"},
		"DNS name":                  {"orders", ca.Issue(t, "orders.example.com"), "orders"},
		"intermediate":              {"orders", ca.Intermediate(t).Issue(t, ordersURI), "orders"},
		"no extended key usage":     {"orders", ca.Issue(t, ordersURI, usage()), "orders"},
		"no ID":                     {"", ca.Issue(t, ordersURI), "orders"},
		"no ID, two rules match":    {"", ca.Issue(t, ordersURI, func(c *x509.Certificate) { c.DNSNames = []string{"orders.example.com"} }), "orders"},
		"no ID, two clients match":  {"", ca.Issue(t, "twin"), "ambiguous"},
		"ID resolves the ambiguity": {"twin2", ca.Issue(t, "twin"), "twin2"},
		"another client's ID":       {"partner", ca.Issue(t, ordersURI), "401"},
		"unknown ID":                {"unknown", ca.Issue(t, ordersURI), "401"},
		"another client's CA":       {"orders", otherCA.Issue(t, ordersURI), "401"},
		"untrusted root in chain":   {"orders", withUntrustedRoot, "401"},
		"leaf in the CA file":       {"orders", listedLeaf, "401"},
		"signed by a leaf":          {"orders", ca.Issue(t, "twin").Issue(t, ordersURI), "401"},
		"missing intermediate":      {"orders", withoutIntermediate, "401"},
		"expired":                   {"orders", ca.Issue(t, ordersURI, pemtest.ExpiresIn(-time.Minute)), "401"},
		"server certificate":        {"orders", ca.Issue(t, ordersURI, usage(x509.ExtKeyUsageServerAuth)), "401"},
		"server-only intermediate":  {"orders", ca.Intermediate(t, usage(x509.ExtKeyUsageServerAuth)).Issue(t, ordersURI), "401"},
		"key usage forbids signing": {"orders", ca.Issue(t, ordersURI, func(c *x509.Certificate) { c.KeyUsage = x509.KeyUsageKeyAgreement }), "401"},
		"longer URI":                {"orders", ca.Issue(t, ordersURI+"/v2"), "401"},
		"URI with empty fragment":   {"orders", ca.Issue(t, ordersURI+"#"), "401"},
		"wildcard":                  {"orders", ca.Issue(t, "*.example.com"), "401"},
		"name only in the subject":  {"orders", ca.Issue(t, "x", func(c *x509.Certificate) { c.Subject.CommonName = "orders.example.com" }), "401"},
		"URI in a DNS SAN":          {"orders", ca.Issue(t, "x", func(c *x509.Certificate) { c.DNSNames = []string{ordersURI} }), "401"},

		"uppercase DNS name":          {"orders", ca.Issue(t, "ORDERS.example.com"), "orders"},
		"uppercase rule":              {"mixed", ca.Issue(t, "mixed.example.COM"), "mixed"},
		"uppercase rejected rule":     {"invalid", ca.Issue(t, "invalid.example.COM"), "503"},
		"uppercase URI":               {"orders", ca.Issue(t, "spiffe://example.com/ORDERS"), "401"},
		"SPIFFE ID":                   {ordersURI, ca.Issue(t, ordersURI), "orders"},
		"SPIFFE ID, CA decides":       {"spiffe://cluster/a", otherCA.Issue(t, "spiffe://cluster/a"), "west"},
		"SPIFFE ID of two clients":    {"spiffe://cluster/b", ca.Issue(t, "spiffe://cluster/b"), "ambiguous"},
		"another SPIFFE ID":           {"spiffe://cluster/a", ca.Issue(t, ordersURI), "401"},
		"SPIFFE ID, only DNS match":   {ordersURI, ca.Issue(t, "orders.example.com"), "401"},
		"other URI as the ID":         {"urn:mixed", ca.Issue(t, "urn:mixed"), "401"},
		"SVID with two URIs":          {"orders", ca.Issue(t, ordersURI, secondURI), "401"},
		"SVID that is a CA":           {"orders", ca.Issue(t, ordersURI, asCA), "401"},
		"two URIs, not a SPIFFE rule": {"mixed", ca.Issue(t, "urn:mixed", secondURI), "mixed"},
	} {
		if got := certificateResult(r, c.id, clients.NewCertificate(c.certificate.Chain), time.Now()); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

func TestCertificateFailureNamesTheCause(t *testing.T) {
	t.Parallel()
	east, west := pemtest.NewCA(t), pemtest.NewCA(t)
	r := newFixture(t, newDir(t, files{"east.pem": east.PEM(), "west.pem": west.PEM(), "a.yaml": `clients:
  - {id: east, certificates: [{ca_cert: east.pem, dns: Shared}]}
  - {id: west, certificates: [{ca_cert: west.pem, dns: Shared}]}
`}))
	serverOnly := func(c *x509.Certificate) { c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth} }

	for _, c := range []struct {
		id          string
		certificate *pemtest.Certificate
		want        string
	}{
		{"east", east.Issue(t, "shared", serverOnly), "east.pem: x509: certificate specifies an incompatible key usage"},
		{"west", west.Issue(t, "shared", serverOnly), "west.pem: x509: certificate specifies an incompatible key usage"},
		{"north", west.Issue(t, "shared", serverOnly), "has no rule that matches"},
		{"east", east.Issue(t, "shared", func(c *x509.Certificate) { c.DNSNames = nil }), "has no URI or DNS SAN"},
	} {
		_, err := r.AuthenticateCertificate(c.id, clients.NewCertificate(c.certificate.Chain), time.Now())
		if err == nil || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "unknown authority") {
			t.Errorf("%s: got %v, want only %q", c.id, err, c.want)
		}
	}

	match, err := r.AuthenticateCertificate("east", clients.NewCertificate(east.Issue(t, "SHARED").Chain), time.Now())
	if err != nil {
		t.Fatal(err)
	}

	expect.Equal(t, "Credential", match.Credential, "certificate Shared")
	expect.Equal(t, "Rule.SAN.Value", match.Rule.SAN.Value, "Shared")
}

func TestCAFileReplacedWithSameSizeAndTime(t *testing.T) {
	t.Parallel()
	old, next := pemtest.NewCA(t), pemtest.NewCA(t)
	dir := newDir(t, files{"ca.pem": old.PEM(), "a.yaml": "clients: [{id: a, certificates: [" + ordersRule + "]}]"})
	r, path := newFixture(t, dir), filepath.Join(dir, "ca.pem")
	conn := clients.NewCertificate(old.Issue(t, ordersURI).Chain)
	for _, step := range []struct{ text, want string }{{old.PEM(), "a"}, {next.PEM(), "401"}, {"garbage", "503"}, {old.PEM(), "a"}} {
		testutil.WriteFile(t, path, step.text+strings.Repeat("\n", 2000-len(step.text)))
		if err := os.Chtimes(path, time.Time{}, time.Unix(1, 0)); err != nil {
			t.Fatal(err)
		}
		_ = r.Reload() // one step is deliberately invalid
		if got := certificateResult(r.Registry, "a", conn, time.Now()); got != step.want {
			t.Errorf("got %s, want %s", got, step.want)
		}
	}
	if !strings.Contains(r.log.String(), "no certificate in "+path) {
		t.Errorf("the log does not name the invalid file:\n%s", r.log)
	}
}

func TestRemovingACAFailsOnlyItsRequestsInFlight(t *testing.T) {
	t.Parallel()
	old, next := pemtest.NewCA(t), pemtest.NewCA(t)
	dir := newDir(t, files{"ca.pem": old.PEM() + next.PEM(), "a.yaml": "clients: [{id: a, certificates: [" + ordersRule + "]}]"})
	r := newFixture(t, dir)
	inFlight, _ := r.Lookup("a")
	testutil.WriteIn(t, dir, "ca.pem", next.PEM())
	if err := r.Reload(); err != nil {
		t.Fatal(err)
	}
	for ca, want := range map[*pemtest.Certificate]bool{old: false, next: true} {
		if got := r.IsUnchanged(inFlight, clients.NewCertificate(ca.Issue(t, ordersURI).Chain)); got != want {
			t.Errorf("IsUnchanged = %t, want %t", got, want)
		}
	}
}

func TestCAFiles(t *testing.T) {
	t.Parallel()
	dir := newDir(t, files{"ca.pem": pemtest.NewCA(t).PEM(), "a.yaml": `
issuers: [{name: cluster, issuer: "https://cluster.example.com", jwks: {ca_cert: cluster.pem}}]
clients:
  - {id: a, certificates: [` + ordersRule + `], keys: {url: "https://a.example.com/jwks", ca_cert: a.pem}}
  - {id: b, certificates: [{ca_cert: ca.pem, dns: b}]}
`})
	want := []string{filepath.Join(dir, "a.pem"), filepath.Join(dir, "ca.pem"), filepath.Join(dir, "cluster.pem")}
	if got := newFixture(t, dir).CAFiles(); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestCachedVerificationExpiresWithTheChain(t *testing.T) {
	t.Parallel()
	ca := pemtest.NewCA(t)
	r := newFixture(t, newDir(t, files{"ca.pem": ca.PEM(), "a.yaml": "clients: [{id: a, certificates: [" + ordersRule + "]}]"})).Registry
	for name, cert := range map[string]*pemtest.Certificate{
		"leaf":         ca.Issue(t, ordersURI, pemtest.ExpiresIn(10*time.Minute)),
		"intermediate": ca.Intermediate(t, pemtest.ExpiresIn(10*time.Minute)).Issue(t, ordersURI),
	} {
		c, now := clients.NewCertificate(cert.Chain), time.Now()
		before, after := certificateResult(r, "a", c, now), certificateResult(r, "a", c, now.Add(11*time.Minute))
		if before != "a" || after != "401" {
			t.Errorf("%s: got %s before expiry and %s after, want a and 401", name, before, after)
		}
	}
}

// Each case edits a file while two connections are open, one with the old certificate and
// one with the new certificate.
func TestCertificatesAfterEdit(t *testing.T) {
	t.Parallel()
	ca, nextCA := pemtest.NewCA(t), pemtest.NewCA(t)
	const (
		newRule   = `{ca_cert: ca.pem, dns: new.example.com}`
		head      = "clients:\n  - id: a\n"
		validFile = head + "    certificates:\n      - " + ordersRule + "\n"
		typo      = "    scope: [x]\n"
	)

	for name, c := range map[string]struct {
		file, text          string // empty text means that the file is removed
		wantOld, wantNew    string
		wantInFlightFailure bool
	}{
		"rule added":                  {"a.yaml", validFile + "      - " + newRule + "\n", "a", "a", true},
		"typo in a new entry":         {"a.yaml", validFile + "  - id: b\n\tx\n", "a", "401", false},
		"rule removed":                {"a.yaml", head, "401", "401", true},
		"typo":                        {"a.yaml", validFile + typo, "503", "401", true},
		"certificates misspelled":     {"a.yaml", strings.Replace(validFile, "certificates", "certificate", 1), "503", "401", true},
		"typo in the ID":              {"a.yaml", strings.Replace(validFile, "id: a", `id: "a:"`, 1), "503", "401", true},
		"rule added, typo":            {"a.yaml", validFile + "      - " + newRule + "\n" + typo, "503", "503", true},
		"rule added, invalid YAML":    {"a.yaml", validFile + "      - " + newRule + "\n\tx\n", "503", "503", true},
		"rule replaced, typo":         {"a.yaml", head + "    certificates: [" + newRule + "]\n" + typo, "401", "503", true},
		"rule commented out, typo":    {"a.yaml", head + "    # certificates: [" + ordersRule + "]\n" + typo, "401", "401", true},
		"rule moved, error elsewhere": {"a.yaml", strings.Replace(validFile, "id: a", "id: b", 1) + "  - {id: c, ttl: 1}\n", "401", "401", true},
		"CA path changed, typo":       {"a.yaml", strings.Replace(validFile, "ca.pem", "next.pem", 1) + typo, "503", "401", true},
		"CA added":                    {"ca.pem", nextCA.PEM() + ca.PEM(), "a", "401", false},
		"CA replaced":                 {"ca.pem", "# renewed\n" + nextCA.PEM() + nextCA.PEM(), "401", "401", true},
		"CA file invalid":             {"ca.pem", "garbage", "503", "401", true},
		"CA file removed":             {"ca.pem", "", "503", "401", true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := newDir(t, files{"a.yaml": validFile, "ca.pem": ca.PEM(), "next.pem": nextCA.PEM()})
			r := newFixture(t, dir).Registry
			oldConn, newConn := clients.NewCertificate(ca.Issue(t, ordersURI).Chain), clients.NewCertificate(ca.Issue(t, "new.example.com").Chain)

			check := func(wantOld, wantNew string) {
				t.Helper()
				if gotOld, gotNew := certificateResult(r, "a", oldConn, time.Now()), certificateResult(r, "a", newConn, time.Now()); gotOld != wantOld || gotNew != wantNew {
					t.Errorf("got %s for the old certificate and %s for the new one, want %s and %s", gotOld, gotNew, wantOld, wantNew)
				}
			}

			check("a", "401")
			inFlight, _ := r.Lookup("a")
			if path := filepath.Join(dir, c.file); c.text != "" {
				testutil.WriteFile(t, path, c.text)
			} else if err := os.Remove(path); err != nil {
				t.Fatal(err)
			}
			_ = r.Reload() // many of the edits are deliberately invalid

			check(c.wantOld, c.wantNew)
			if gotFailure := !r.IsUnchanged(inFlight, oldConn); gotFailure != c.wantInFlightFailure {
				t.Errorf("in-flight request failed = %t, want %t", gotFailure, c.wantInFlightFailure)
			}
		})
	}
}

func TestCertificateSettings(t *testing.T) {
	t.Parallel()
	ca := pemtest.NewCA(t)
	const (
		boundSettings = "certificate_bound: true, audiences: [api], "
		rules         = "certificates: [" + ordersRule + "], "
	)
	// Each value is a substring of the expected error, or empty if the settings are valid.
	for settings, want := range map[string]string{
		boundSettings + rules + "grants: [client_credentials, token_exchange], exchanges: [api]": "",
		boundSettings + "introspect: true, dpop: true":                                           "",
		rules + "grants: [issue, refresh_token], audiences: [api], dpop: true":                   "",

		boundSettings + "grants: [client_credentials]":                     "requires certificates",
		boundSettings + rules + "grants: [issue]":                          "issue or refresh_token",
		boundSettings + rules + "grants: [refresh_token]":                  "issue or refresh_token",
		boundSettings + rules + "jwts: [github]":                           "combined with jwts",
		boundSettings + rules + "grants: [client_credentials], dpop: true": "combined with dpop",
		"certificate_bound: null":                                          "certificate_bound: is null",

		"certificates: [{dns: a}]":                               "ca_cert",
		"certificates: [{ca_cert: none.pem, dns: a}]":            "no such file",
		"certificates: [{ca_cert: a.yaml, dns: a}]":              "no certificate in",
		`certificates: [{ca_cert: "a\nb", dns: a}]`:              "must be a file path",
		"certificates: [{ca_cert: ca.pem}]":                      "exactly one of uri and dns",
		`certificates: [{ca_cert: ca.pem, dns: a, uri: "x:y"}]`:  "exactly one of uri and dns",
		`certificates: [{ca_cert: ca.pem, dns: "*.a"}]`:          "not a DNS name",
		`certificates: [{ca_cert: ca.pem, uri: "spiffe://a/*"}]`: "not an absolute URI",
		"certificates: [{ca_cert: ca.pem, uri: orders}]":         "not an absolute URI",
		"certificates: [{ca_cert: ca.pem, dns: a, subject: b}]":  "unknown key",
	} {
		r := newFixture(t, newDir(t, files{"ca.pem": ca.PEM(), "a.yaml": "clients: [{id: a, " + settings + "}]"}))
		if err := errors.Join(r.Errors()...); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got error %v, want %q", settings, err, want)
		}
	}
}

func TestMalformedCABundle(t *testing.T) {
	t.Parallel()
	a, b := pemtest.NewCA(t).PEM(), pemtest.NewCA(t).PEM()
	for name, c := range map[string]struct{ bundle, want string }{ // want is an error substring, or empty for no error
		"CRLF":            {strings.ReplaceAll(a+b, "\n", "\r\n"), ""},
		"commented out":   {a + "# " + strings.ReplaceAll(b, "\n", "\n# "), ""},
		"missing newline": {strings.TrimSpace(a) + b + a, ""},
		"unusable CA":     {pemtest.Unusable(t) + a, ""},
		"truncated":       {a + b[:len(b)/2], "the certificate is truncated"},
	} {
		r := newFixture(t, newDir(t, files{"ca.pem": c.bundle, "a.yaml": "clients: [{id: a, certificates: [" + ordersRule + "]}]"}))
		if err := errors.Join(r.Errors()...); (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got error %v, want %q", name, err, c.want)
		}
	}
}

func TestCertificateRulesWarnWithoutMutualTLS(t *testing.T) {
	t.Parallel()
	cfg := newConfig(t, "clients: [{id: a, certificates: ["+ordersRule+"]}]")
	testutil.WriteFile(t, filepath.Join(filepath.Dir(cfg.Path), "ca.pem"), pemtest.NewCA(t).PEM())
	for _, cfg.MutualTLS = range []bool{false, true} {
		r, err := openStrict(cfg)
		if err != nil {
			t.Fatal(err)
		}
		if warnings := r.Warnings(); (len(warnings) == 0) != cfg.MutualTLS {
			t.Errorf("MutualTLS = %t: got warnings %q", cfg.MutualTLS, warnings)
		}
	}
}

// Replicas must have equal fingerprints exactly when they have the same certificate rules.
func TestCertificateFingerprintAndCredentials(t *testing.T) {
	t.Parallel()
	caFile := testutil.TempFile(t, "ca.pem", pemtest.NewCA(t).PEM())
	text := `clients: [{id: a, certificates: [{ca_cert: "` + caFile + `", dns: one}]}]`
	first := fingerprint(t, text)
	if fingerprint(t, text) != first || fingerprint(t, strings.Replace(text, "dns: one", "dns: two", 1)) == first {
		t.Error("fingerprints must be equal for identical rules and differ for different rules")
	}
	client, _ := mustOpen(t, text).Lookup("a")
	if got, want := client.Credentials(), []clients.Credential{{Name: "certificate one"}}; !slices.Equal(got, want) {
		t.Errorf("got credentials %v, want %v", got, want)
	}
}

func TestCachedVerificationDoesNotSurviveAClockReset(t *testing.T) {
	t.Parallel()
	ca := pemtest.NewCA(t)
	// Two rules of one client match, which is not ambiguous.
	r := newFixture(t, newDir(t, files{"ca.pem": ca.PEM(), "a.yaml": "clients: [{id: a, certificates: [" + ordersRule + ", " + ordersRule + "]}]"}))
	chain := ca.Issue(t, ordersURI).Chain
	c, early := clients.NewCertificate(chain), chain[0].NotBefore.Add(-time.Hour)
	if _, err := r.AuthenticateCertificate("a", c, time.Now()); err != nil {
		t.Fatal(err)
	}
	if _, err := r.AuthenticateCertificate("a", c, early); err == nil || !strings.Contains(err.Error(), "is before") {
		t.Errorf("got %v, want a certificate that is not yet valid", err)
	}
	if err := c.CheckDates(early); err == nil || !strings.Contains(err.Error(), "not valid before") {
		t.Errorf("got %v, want a certificate that is not yet valid", err)
	}
}
