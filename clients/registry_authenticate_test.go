package clients_test

import (
	"encoding/base64"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"signet/admin/clientsfile"
	"signet/clients"
)

// All failures must return the same error, so that a caller cannot tell whether the ID or
// the secret was wrong.
func TestAuthenticate(t *testing.T) {
	t.Parallel()
	first, firstHash := clients.NewSecret()
	second, secondHash := clients.NewSecret()
	otherSecret, otherHash := clients.NewSecret()

	r := mustOpen(t, renderFile(t,
		clientsfile.Entry{ID: "two", Secrets: []string{firstHash, secondHash}},
		clientsfile.Entry{ID: "other", Secrets: []string{otherHash}},
		clientsfile.Entry{ID: "none"},
		clientsfile.Entry{ID: "Two"},
	))

	type credentials struct{ id, secret string }

	for name, creds := range map[string]credentials{
		"first secret":   {"two", first},
		"second secret":  {"two", second},
		"another client": {"other", otherSecret},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			client, err := r.Authenticate(creds.id, creds.secret)
			if err != nil || client.ID != creds.id {
				t.Fatalf("got %v, %v, want client %s", client, err, creds.id)
			}
		})
	}

	for name, creds := range map[string]credentials{
		"another client's secret":              {"two", otherSecret},
		"wrong secret":                         {"other", first},
		"truncated secret":                     {"two", first[:len(first)-1]},
		"secret with an extra character":       {"two", first + "A"},
		"secret without prefix":                {"two", strings.TrimPrefix(first, "sgc_")},
		"secret in different case":             {"two", strings.ToUpper(first)},
		"hash used as the secret":              {"two", firstHash},
		"empty secret":                         {"two", ""},
		"unknown id":                           {"three", first},
		"id in different case":                 {"TWO", first},
		"empty id":                             {"", first},
		"empty id and secret":                  {"", ""},
		"client without secrets":               {"none", first},
		"client without secrets, empty secret": {"none", ""},
		// Unused hash slots are zero, and no secret may match them.
		"client without secrets, NUL bytes":   {"none", strings.Repeat("\x00", 32)},
		"client without secrets, base64 NULs": {"none", strings.Repeat("A", 43)},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			client, err := r.Authenticate(creds.id, creds.secret)
			if client != nil || !errors.Is(err, clients.ErrAuthentication) {
				t.Fatalf("got %v, %v, want ErrAuthentication", client, err)
			}
			if err.Error() != clients.ErrAuthentication.Error() {
				t.Errorf("got message %q, want %q", err, clients.ErrAuthentication)
			}
		})
	}
}

func TestEverySecretAuthenticates(t *testing.T) {
	t.Parallel()
	const maxSecrets = 8
	e := clientsfile.Entry{ID: "x"}
	var secrets []string
	for range maxSecrets {
		secret, hash := clients.NewSecret()
		secrets = append(secrets, secret)
		e.Secrets = append(e.Secrets, hash)
	}
	r := mustOpen(t, renderFile(t, e))
	for i, secret := range secrets {
		if _, err := r.Authenticate("x", secret); err != nil {
			t.Errorf("secret %d: %v", i, err)
		}
	}
}

// Rejecting an unknown ID or a client without secrets must take as much work as rejecting a
// known client's wrong secret. Otherwise, the timing would reveal which IDs exist. The test
// counts allocations, which show whether a long secret is hashed, because hashing copies it.
func TestAuthenticateTimingIsUniform(t *testing.T) {
	secret, hash := clients.NewSecret()
	r := mustOpen(t, renderFile(t, clientsfile.Entry{ID: "x", Secrets: []string{hash}}, clientsfile.Entry{ID: "none"}))
	cost := func(id, secret string) float64 {
		return testing.AllocsPerRun(20, func() {
			if _, err := r.Authenticate(id, secret); err == nil {
				t.Fatal("wrong secret was accepted")
			}
		})
	}
	long := secret + strings.Repeat("A", 1<<10)
	want := cost("x", long)
	if short := cost("x", "short"); short >= want {
		t.Fatalf("got %.0f allocations for a short secret and %.0f for a long one, so they do not reveal the hashing", short, want)
	}
	for _, id := range []string{"unknown", "none"} {
		if got := cost(id, long); got != want {
			t.Errorf("rejecting %s took %.0f allocations, want %.0f, as for a known client's wrong secret", id, got, want)
		}
	}
}

func TestLookup(t *testing.T) {
	t.Parallel()
	r := mustOpen(t, "clients:\n  - id: a\n    ttl: 2m\n    ring: long\n    introspect: true\n    audiences: [b, c]\n  - id: z\n")
	type settings struct {
		id, ring, audiences string
		ttl                 time.Duration
		introspect          bool
	}

	for _, want := range []settings{
		{id: "a", ring: "long", audiences: "[b c]", ttl: 2 * time.Minute, introspect: true},
		{id: "z", audiences: "[]"},
	} {
		c, ok := r.Lookup(want.id)
		if !ok {
			t.Errorf("%s not found", want.id)
			continue
		}

		got := settings{id: c.ID, ring: c.Ring, audiences: fmt.Sprint(c.Audiences), ttl: c.TTL, introspect: c.Introspect}
		if got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}

	for _, id := range []string{"", "A", "b", "a "} {
		if c, ok := r.Lookup(id); ok || c != nil {
			t.Errorf("%q: got %v, %v", id, c, ok)
		}
	}
}

// Secrets must be well-formed and unique, and each bit must be set in about half of them.
func TestNewSecret(t *testing.T) {
	t.Parallel()
	secretForm := regexp.MustCompile(`^sgc_[A-Za-z0-9_-]{43}$`)
	hashForm := regexp.MustCompile(`^sha256:[A-Za-z0-9_-]{43}$`)
	seen := map[string]bool{}
	ones := make([]int, 256) // for each bit position, the number of secrets in which it is set
	const n = 1000

	for range n {
		secret, hash := clients.NewSecret()
		if !secretForm.MatchString(secret) || !hashForm.MatchString(hash) {
			t.Fatalf("got secret %q and hash %q, want the prefixes sgc_ and sha256:, each followed by 43 base64url characters", secret, hash)
		}

		encoded := strings.TrimPrefix(secret, "sgc_")
		if strings.Contains(hash, encoded) {
			t.Fatalf("the hash %q contains the secret %q", hash, secret)
		}
		if seen[secret] || seen[hash] {
			t.Fatal("duplicate secret or hash")
		}

		seen[secret] = true
		seen[hash] = true
		randomBytes, err := base64.RawURLEncoding.Strict().DecodeString(encoded)
		if err != nil || len(randomBytes) != 32 {
			t.Fatalf("got %d bytes, %v; want 32", len(randomBytes), err)
		}

		for bit := range ones {
			ones[bit] += int(randomBytes[bit/8]>>(bit%8)) & 1
		}
	}

	// Allow ten standard deviations. One standard deviation is sqrt(n)/2, about 16.
	const tolerance = 160
	for bit, count := range ones {
		if count < n/2-tolerance || count > n/2+tolerance {
			t.Errorf("bit %d is set in %d of %d secrets", bit, count, n)
		}
	}
}

func TestPlaintextSecretName(t *testing.T) {
	t.Parallel()
	secret, hash := clients.NewSecret()
	if name := clients.PlaintextSecretName(secret); name != clients.SecretName(hash) || name != hash[:len("sha256:abc")] {
		t.Errorf("hash %s: got name %s, want a prefix of the hash", hash, name)
	}
}
