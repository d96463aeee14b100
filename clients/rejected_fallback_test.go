package clients_test

import (
	"path/filepath"
	"strings"
	"testing"

	"signet/clients"
	"signet/testutil"
	"signet/testutil/expect"
	"signet/testutil/pemtest"
)

// Each case replaces one piece of text in a valid file so that the file is rejected, and
// lists the credentials that client "a" keeps.
func TestFallbackWithSharedText(t *testing.T) {
	t.Parallel()
	const (
		typo    = "    ttl: 1\n"
		rule    = "    assertions: [OLDJOB]\n"
		key     = "    keys: OLDKEY\n"
		secret  = "    secrets: [OLD]\n"
		oldCA   = "    certificates: [{ca_cert: old.pem, dns: x}]\n"
		a, b    = "  - id: a\n", "  - id: b\n"
		notYAML = "\tx\n"
	)
	ca := pemtest.NewCA(t).PEM()
	for name, c := range map[string]struct{ entries, from, to, want string }{
		"CA replaced at its anchor": {
			b + "    certificates: [{ca_cert: &ca old.pem, dns: y}]\n" + a + secret + "    certificates: [{ca_cert: *ca, dns: x}]\n", "old.pem", "missing.pem", "old",
		},
		"subject replaced at its anchor": {
			b + "    scopes: [&s old]\n" + a + "    assertions:\n      - NEWJOB\n      - issuer: ci\n        subject: *s\n" + secret, "&s old]\n", "&s other]\n" + notYAML, "old newjob",
		},
		"alias of a list of rules": {b + "    assertions: &r [OLDJOB]\n" + a + "    assertions: *r\n", "    assertions: *r\n", notYAML, ""},
		"alias of a secret's hash": {b + "    audiences: [&h OLD]\n" + a + "    secrets: [*h, NEW]\n", "[*h, NEW]\n", "[NEW]\n" + notYAML, "new"},
		"alias in one of two keys": {
			b + "    scopes: [&kty OKP]\n" + a + "    keys: {keys: [NEWKEY, {kty: *kty, crv: Ed25519, x: '" + jwkX(1) + "'}]}\n", a, a + typo, "newkey",
		},
		"alias outside the credentials": {b + "    scopes: [&s read]\n" + a + secret + rule + oldCA + "    scopes:\n      - *s\n", a, a + typo, "old oldjob certificate"},
		"anchor in a credential":        {a + "    assertions: [{issuer: ci, subject: &s old}]\n", a, a + typo, "oldjob"},

		"removed, but still in a valid entry":     {b + key + oldCA + a + secret + key + oldCA, secret + key + oldCA, secret + typo, "old"},
		"moved to a rejected entry":               {a + secret + rule + key + b, a + secret + rule + key + b, a + typo + b + secret + rule + key + typo, ""},
		"removed, error outside the list":         {b + key + a + secret + key, secret + key, secret + "version: 2\n", "old"},
		"removed, entry has an unknown issuer":    {b + key + a + secret + key, secret + key, secret + "    assertions: [{issuer: x, subject: y}]\n", "old"},
		"removed, entries are on one line":        {"  [{id: a, keys: OLDKEY}, {id: b, keys: OLDKEY}]\n", "a, keys: OLDKEY", "a, ttl: 1", ""},
		"removed, but the file is not valid YAML": {b + key + a + secret + key, secret + key, secret + notYAML, "old oldkey"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := newDir(t, files{"a.yaml": expand("clients:\n" + c.entries), "issuers.yaml": ciIssuer, "old.pem": ca})
			f := newFixture(t, dir)
			if errs := f.Errors(); len(errs) > 0 {
				t.Fatal(errs)
			}
			testutil.WriteFile(t, filepath.Join(dir, "a.yaml"), expand("clients:\n"+strings.Replace(c.entries, c.from, c.to, 1)))
			if f.Reload() == nil {
				t.Fatal("file was accepted")
			}
			got := credentialsOfA(f.Registry, 200)
			if client, _ := f.Lookup("a"); len(client.Certificates) > 0 {
				got += " certificate"
			}
			if got != c.want {
				t.Errorf("got credentials %q, want %q", got, c.want)
			}
		})
	}
}

func TestIssuerFallbackWithSharedText(t *testing.T) {
	t.Parallel()
	const other = "issuers:\n  - {name: other, issuer: 'https://other', audience: &url 'https://ci', jwks: OLDKEY}\n"
	for name, c := range map[string]struct{ before, after string }{
		"key removed, but still in another entry": {"issuer: 'https://ci', jwks: OLDKEY", "issuer: 'https://ci', jwks: NEWKEY, x: 1"},
		"discovery URL is an alias":               {"issuer: *url", "issuer: *url, x: 1"},
	} {
		f := newFixture(t, testutil.TempFile(t, "clients.yaml", expand(other+"  - {name: ci, "+c.before+"}\n")))
		testutil.WriteFile(t, f.path, expand(other+"  - {name: ci, "+c.after+"}\n"))
		if f.Reload() == nil {
			t.Errorf("%s: file was accepted", name)
		}
		if got := f.Issuers("https://ci"); len(got) != 1 || got[0].Keys != (clients.KeySource{}) {
			t.Errorf("%s: got %v, want one issuer without keys", name, got)
		}
	}
}

// The rule of client "a" is the beginning of the narrower rule of client "b".
func TestDeletedClientIsNotFoundInValidEntry(t *testing.T) {
	t.Parallel()
	const (
		rule = "    assertions:\n      - issuer: ci\n        subject: old\n"
		b    = "  - id: b\n" + rule + "        claims: {environment: production}\n"
		c    = "  - id: c\n"
		typo = "    ttl: 1\n"
	)
	for name, test := range map[string]struct{ entries, want string }{
		"deleted, typo in another entry": {b + c + typo, ""},

		"invalid ID":              {"  - id: a a\n" + rule + b + c, "oldjob"},
		"empty ID":                {"  - id: ''\n" + rule + b + c, "oldjob"},
		"ID without a value":      {"  - id:\n" + rule + b + c, "oldjob"},
		"ID of another entry":     {b + c + c + rule, "oldjob"},
		"misspelled id key":       {"  - di: a\n" + rule + c, "oldjob"},
		"renamed, with a typo":    {"  - id: d\n" + rule + typo + b + c, "oldjob"},
		"nested in another entry": {b + c + "    scopes:\n    - id: a\n" + strings.ReplaceAll("  "+rule, "\n ", "\n   "), "oldjob"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			const head = ciIssuer + "\nclients:\n"
			f := newFixture(t, testutil.TempFile(t, "clients.yaml", head+"  - id: a\n"+rule+b+c))
			expect.Equal(t, "credentials before the edit", credentialsOfA(f.Registry, 200), "oldjob")

			testutil.WriteFile(t, f.path, head+test.entries)
			if f.Reload() == nil {
				t.Fatal("file was accepted")
			}

			expect.Equal(t, "credentials", credentialsOfA(f.Registry, 200), test.want)
		})
	}
}
