package clients_test

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"signet/clients"
	"signet/testutil"
	"signet/testutil/expect"
)

var (
	march31 = time.Date(2027, 3, 31, 0, 0, 0, 0, time.UTC)
	// withHashes replaces placeholders with the hashes of the secrets "one" and "two".
	withHashes = strings.NewReplacer("ONE", clients.Hash("one"), "TWO", clients.Hash("two")).Replace
)

// withSecrets returns a file in which client "a" has the given text after its secrets key.
func withSecrets(list string) string {
	return withHashes("clients:\n  - id: a\n    secrets: " + list + "\n")
}

func withClock(now *time.Time) func(*clients.Config) {
	return func(c *clients.Config) { c.Now = func() time.Time { return *now } }
}

func TestExpiryNotations(t *testing.T) {
	t.Parallel()
	noon := march31.Add(12 * time.Hour)
	for list, want := range map[string]time.Time{
		`[ONE]`:                                              {},
		`[{hash: ONE}]`:                                      {},
		`[{hash: ONE, expires: 2027-03-31}]`:                 march31,
		`[{expires: 2027-03-31, hash: ONE}]`:                 march31,
		`[{"hash":"ONE","expires":"2027-03-31"}]`:            march31,
		`[{hash: "ONE", expires: 2027-03-31T12:00:00Z}]`:     noon,
		`[{hash: ONE, expires: 2027-03-31T14:00:00+02:00}]`:  noon,
		`[{ expires: 2027-03-31T12:00:00.999Z, hash: ONE }]`: noon,
		`[{hash: ONE, expires: 2027-03-31 12:00:00+00:00}]`:  noon, // as PyYAML writes it
		`[{hash: ONE, expires: 2027-03-31T14:00+02:00}]`:     noon,
		`[{hash: ONE, expires: 2027-03-31T12:00Z}]`:          noon,
		`[{hash: ONE, expires: 2027-03-31 12:00 utc}]`:       noon,
		`[{hash: ONE, expires: 2027-03-31 12:00:00 UTC}]`:    noon, // as Signet prints it
		`[{hash: ONE, expires: ! '2027-03-31 12:00Z'}]`:      noon,
		`[{hash: ONE, expires: !!timestamp 2027-03-31}]`:     march31,
		`[{hash: ONE, expires: 1970-01-01}]`:                 time.Unix(0, 0).UTC(),
		`[{hash: ONE, expires: 9999-12-31}]`:                 time.Date(9999, 12, 31, 0, 0, 0, 0, time.UTC),

		"\n      - {hash: ONE, expires: 2027-03-31T12:00:00Z} # note":          noon,
		"\n    - {expires: ! '2027-03-31\n        12:00:00+00:00', hash: ONE}": noon,
		"\n      - hash: ONE\n        expires: 2027-03-31":                     march31,
		"\r\n    - expires: 2027-03-31T12:00:00Z\r\n      hash: ONE\r\n\r":     noon,
	} {
		r, err := open(t, withSecrets(list))
		if err != nil {
			t.Errorf("%s: %v", list, err)
			continue
		}
		c, _ := r.Lookup("a")
		if got := c.Secrets(); !slices.Equal(got, []clients.Secret{{Hash: clients.Hash("one"), Expires: want}}) {
			t.Errorf("%s: got %v, want one secret with expiry %v", list, got, want)
		}
		if got := c.Credentials()[0].Expires; !got.Equal(want) {
			t.Errorf("%s: the credential has expiry %v, want %v", list, got, want)
		}
	}
}

// Ansible writes an alias if two secrets take their expiry from the same variable.
func TestAliasForTaggedExpiry(t *testing.T) {
	t.Parallel()
	c, _ := mustOpen(t, withSecrets("\n    - {expires: &id001 ! '2027-03-31 00:00:00+00:00', hash: ONE}\n    - {expires: *id001, hash: TWO}")).Lookup("a")
	got := c.Secrets()
	if len(got) != 2 {
		t.Fatalf("got %d secrets, want 2", len(got))
	}
	expect.Equal(t, "first secret's Expires", got[0].Expires, march31)
	expect.Equal(t, "second secret's Expires", got[1].Expires, march31)
}

func TestInvalidExpiry(t *testing.T) {
	t.Parallel()
	secret, _ := clients.NewSecret()

	for list, want := range map[string]string{
		`[{hash: ONE, expires: ""}]`:                      "secrets[0].expires: is empty",
		`[{hash: ONE, expires: null}]`:                    "secrets[0].expires: is empty",
		`[{hash: ONE, expires: }]`:                        "secrets[0].expires: is empty",
		"\n      - hash: ONE\n        expires:":           "secrets[0].expires: is empty",
		"\n      - expires: |\n        hash: ONE":         "secrets[0].expires: is empty",
		`[{hash: ONE, expires: 90d}]`:                     `"90d" is not a date`,
		`[{hash: ONE, expires: never}]`:                   "remove the key if the secret should never expire",
		`[{hash: ONE, expires: 2027-02-30}]`:              "is not a date",
		`[{hash: ONE, expires: 2027-03-31T12:00:00}]`:     "is ambiguous unless its time zone is UTC or an offset",
		`[{hash: ONE, expires: 2027-03-31 12:00}]`:        "is ambiguous",
		`[{hash: ONE, expires: 2027-03-31 12:00 CST}]`:    "is ambiguous",
		`[{hash: ONE, expires: 2027-03-31 12:00 UTC+2}]`:  "is ambiguous",
		`[{hash: ONE, expires: ! '2027-03-31 12:00'}]`:    "is ambiguous",
		`[{hash: ONE, expires: 2027-03-31 5:00 PM UTC}]`:  "is not a date",
		`[{hash: ONE, expires: 2027-03-31 12:00+02 UTC}]`: "is not a date",
		`[{hash: ONE, expires: 2027-03-31T12:00.5Z}]`:     "is not a date",
		`[{hash: ONE, expires: ! ''}]`:                    "got a tag",
		`[{hash: ONE, expires: !!timestamp null}]`:        "got a tag",
		`[{hash: ONE, expires: !vault 2027-03-31}]`:       "got a tag",
		`[{hash: ONE, expires: 20270331}]`:                "expected a date, got a number",
		`[{hash: ONE, expires: [2027-03-31]}]`:            "got a list",
		`[{hash: ONE, expires: 0001-01-01T00:00:00Z}]`:    "out of range",
		`[{hash: ONE, expires: 0001-01-01T00:00:00.5Z}]`:  "out of range",
		`[{hash: ONE, expire: 2027-03-31}]`:               "did you mean expires?",
		`[ONE, {expires: 2027-03-31}]`:                    "secrets[1].hash: is missing",
		`[ONE, expires: 2027-03-31]`:                      "secrets[1].hash: is missing",
		`[ONE, {hash: ONE, expires: 2027-03-31}]`:         "secrets[1].hash: duplicates the secret",
		`[{env: HASH}]`: "cannot come from the environment",
		`[{hash: ` + secret + `, expires: 2027-03-31}]`: "secrets[0].hash: is a plaintext secret",
		`[{hash: ONE, expires: ` + secret + `}]`:        "is not a date",
	} {
		r, err := open(t, withSecrets(list)+"  - id: b\n")
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), secret) {
			t.Errorf("%s: got %v, want an error with %q and without the secret", list, err, want)
		} else if got := r.IDs(); !slices.Equal(got, []string{"b"}) {
			t.Errorf("%s: got clients %v, want only b", list, got)
		}
	}
}

func TestSecretExpiresWithoutReload(t *testing.T) {
	t.Parallel()
	now := march31.AddDate(1, 0, 0) // loading an expired secret must not reject its entry
	f := newFixture(t, testutil.TempFile(t, "clients.yaml", withSecrets("[{hash: ONE, expires: 2027-03-31}, TWO]")+"  - id: b\n"), withClock(&now))
	if errs, warnings := f.Errors(), f.Warnings(); len(errs)+len(warnings) > 0 {
		t.Fatal(errs, warnings)
	}

	for _, c := range []struct {
		sinceExpiry time.Duration
		id, secret  string
		want        error
	}{
		{-time.Nanosecond, "a", "one", nil},
		{0, "a", "one", clients.ErrSecretExpired},
		{time.Hour, "a", "one", clients.ErrSecretExpired},
		{time.Hour, "a", "two", nil},
		{time.Hour, "a", "three", clients.ErrAuthentication},
		{time.Hour, "b", "one", clients.ErrAuthentication},
	} {
		t.Run(c.id+" with "+c.secret+" after "+c.sinceExpiry.String(), func(t *testing.T) {
			now = march31.Add(c.sinceExpiry)
			client, err := f.Authenticate(c.id, c.secret)
			if !errors.Is(err, c.want) {
				t.Errorf("got error %v, want %v", err, c.want)
			}
			expect.Equal(t, "error is ErrSecretExpired", errors.Is(err, clients.ErrSecretExpired), errors.Is(c.want, clients.ErrSecretExpired))
			expect.Equal(t, "a client is returned", client != nil, err == nil)
		})
	}
}

func TestSecretWithoutExpiryDoesNotReadClock(t *testing.T) {
	t.Parallel()
	f := newFixture(t, testutil.TempFile(t, "clients.yaml", withSecrets("[{hash: ONE, expires: 2027-03-31}, TWO]")), func(c *clients.Config) {
		c.Now = func() time.Time { t.Error("the clock was read"); return march31 }
	})
	if _, err := f.Authenticate("a", "two"); err != nil {
		t.Error(err)
	}
}

func TestFingerprintDependsOnExpiryButNotNotation(t *testing.T) {
	t.Parallel()
	seen := map[uint32]string{}
	for _, equal := range [][]string{
		{"[ONE, TWO]", "[{hash: ONE}, TWO]"},
		{"[{hash: ONE, expires: 2027-03-31}, TWO]", "[{hash: ONE, expires: 2027-03-31T02:00:00+02:00}, TWO]"},
		{"[{hash: ONE, expires: 2027-03-31T00:00:01Z}, TWO]"},
		{"[ONE, {hash: TWO, expires: 2027-03-31}]"},
	} {
		for n, list := range equal {
			var fingerprint uint32
			newFixture(t, testutil.TempFile(t, "clients.yaml", withSecrets(list)), func(c *clients.Config) {
				c.OnLoad = func(result clients.LoadResult) { fingerprint = result.Fingerprint }
			})
			if n == 0 && seen[fingerprint] == "" {
				seen[fingerprint] = list
			}
			if seen[fingerprint] != equal[0] {
				t.Errorf("%s has the fingerprint of %q, want that of %s", list, seen[fingerprint], equal[0])
			}
		}
	}
}

// expiryMetrics returns the series of the metrics about expiry, as times.
func expiryMetrics(f *fixture) map[string]time.Time {
	f.t.Helper()
	families, err := f.metrics.Gather()
	if err != nil {
		f.t.Fatal(err)
	}
	series := map[string]time.Time{}
	for _, family := range families {
		name, ok := strings.CutSuffix(strings.TrimPrefix(family.GetName(), "signet_client_"), "_timestamp_seconds")
		if !ok {
			continue
		}
		for _, metric := range family.GetMetric() {
			key := name
			for _, label := range metric.GetLabel() {
				key += " " + label.GetValue()
			}
			series[key] = time.Unix(int64(metric.GetGauge().GetValue()), 0).UTC()
		}
	}
	return series
}

func TestExpiryMetrics(t *testing.T) {
	t.Parallel()
	one, two := " a "+clients.PlaintextSecretName("one"), " a "+clients.PlaintextSecretName("two")
	unused, april1 := time.Unix(0, 0).UTC(), march31.AddDate(0, 0, 1)
	now := march31.Add(-time.Hour)
	f := newFixture(t, testutil.TempFile(t, "clients.yaml", withSecrets("[ONE, TWO]")), withClock(&now))

	for _, step := range []struct {
		name, list, use string
		at              time.Time
		want            map[string]time.Time
	}{
		{"no expiry", "[ONE, TWO]", "one", now, nil},
		{"one of two expires", "[{hash: ONE, expires: 2027-03-31}, TWO]", "two", now, map[string]time.Time{
			"secret_expiry" + one: march31, "secret_used" + one: unused,
		}},
		{"used", "[{hash: ONE, expires: 2027-03-31}, TWO]", "one", now, map[string]time.Time{
			"secret_expiry" + one: march31, "secret_used" + one: now,
		}},
		{"a reload keeps the use", "[{hash: TWO, expires: 2027-04-01}, {hash: ONE, expires: 2027-03-31}]", "wrong", march31, map[string]time.Time{
			"last_secret_expiry a": april1, "secret_expiry" + one: march31, "secret_used" + one: now, "secret_expiry" + two: april1, "secret_used" + two: unused,
		}},
		{"used after its expiry", "[{hash: ONE, expires: 2027-03-31}]", "one", april1, map[string]time.Time{
			"last_secret_expiry a": march31, "secret_expiry" + one: march31, "secret_used" + one: april1,
		}},
		{"no secrets", "[]", "one", april1, nil},
	} {
		testutil.WriteFile(t, f.path, withSecrets(step.list))
		if err := f.Reload(); err != nil {
			t.Fatal(err)
		}
		now = step.at

		_, _ = f.Authenticate("a", step.use)
		if got := expiryMetrics(f); !maps.Equal(got, step.want) {
			t.Errorf("%s: got %v, want %v", step.name, got, step.want)
		}
	}
}

func TestExpiryMetricsWithEqualSecretNames(t *testing.T) {
	t.Parallel()
	first, second := "sha256:abc"+strings.Repeat("A", 40), "sha256:abc"+strings.Repeat("E", 40)
	list := "[{hash: " + first + ", expires: 2027-04-01}, {hash: " + second + ", expires: 2027-03-31}]"
	f := newFixture(t, testutil.TempFile(t, "clients.yaml", withSecrets(list)))
	if got := expiryMetrics(f)["secret_expiry a sha256:abc"]; !got.Equal(march31) {
		t.Errorf("got %v, want the earlier expiry", got)
	}
}

func FuzzParseExpiry(f *testing.F) {
	for _, seed := range []string{
		"2027-03-31", "2027-03-31T12:00:00.5+02:00", "2027-3-1 1:02:03 -5", "0001-01-01", "9999-12-31T23:59:59-01:00", "0000-01-01T00:00:00+01:00", "",
		"2027-03-31T12:00+02:00", "2027-03-31 12:00 UTC", "2027-03-31 12:00:00 +0000 UTC", "2027-03-31 12:00 CET", "2027-03-31 12:00",
	} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		expiry, err := clients.ParseExpiry(text)
		if expiry.IsZero() != (err != nil) {
			t.Fatalf("%q: got %v, %v", text, expiry, err)
		}
		if err != nil {
			return
		}
		if again, err := clients.ParseExpiry(clients.FormatExpiry(expiry)); err != nil || !again.Equal(expiry) {
			t.Errorf("%q: got %v, %v after formatting, want %v", text, again, err, expiry)
		}
	})
}

// An alert would ask for a new secret that the client could not use.
func TestDisabledClientHasNoExpiryMetrics(t *testing.T) {
	t.Parallel()
	f := newFixture(t, testutil.TempFile(t, "clients.yaml", `clients: [{id: a, enabled: false, secrets: [{hash: "`+hashA+`", expires: 2020-01-01}]}]`))
	if got := expiryMetrics(f); len(got) > 0 {
		t.Errorf("got %v, want no metrics", got)
	}
}
