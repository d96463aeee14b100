package issuer_test

import (
	"encoding/json"
	"fmt"
	"testing"

	"signet/admin/clientsfile"
	"signet/audit"
	"signet/clients/assertion"
	"signet/issuer"
	"signet/testutil/expect"
)

func TestProviderTokenLinksAddress(t *testing.T) {
	t.Parallel()
	const address = "Alice@Example.com"
	claim := func(name string) func(*assertion.User) {
		return func(u *assertion.User) { u.Claims[name] = []byte(`"` + address + `"`) }
	}
	for name, set := range map[string]func(*assertion.User){
		"unverified email":   func(u *assertion.User) { u.Email = address },
		"preferred_username": claim("preferred_username"),
		"upn":                claim("upn"),
		"sub":                func(u *assertion.User) { u.IssuerSubject = address },
		"subject":            func(u *assertion.User) { u.Subject = "okta:" + address },
	} {
		for _, session := range []bool{false, true} {
			t.Run(fmt.Sprint(name, "/session=", session), func(t *testing.T) {
				t.Parallel()
				h := newUserHarness(t)
				user := h.alice()
				user.Claims["upn"] = []byte(`["not", "text"]`)
				set(user)
				r, err := h.exchangeFederated(user, issuer.TokenRequest{WithRefreshToken: session})
				if err != nil {
					t.Fatal(err)
				}

				subjects, _, _, err := h.RevokePerson(t.Context(), h.caller("admin"), "alice@example.com")
				if err != nil {
					t.Fatal(err)
				}
				expect.Equal(t, "subjects", subjects, []string{user.Subject})
				expect.Equal(t, "active", h.isActive("portal", r.AccessToken), false)
			})
		}
	}
}

func TestRevokePerson(t *testing.T) {
	t.Parallel()
	counts := map[string]int{}
	h := newHarness(t, func(c *issuer.Config) { c.Emit = func(r audit.Record) { counts[r.Subject] += r.Count } })
	h.changePolicy("login", func(e *clientsfile.Entry) { e.Claims = []string{"email"} })
	logIn := func(subject, address string) string {
		claims := map[string]json.RawMessage{"email": []byte(`"` + address + `"`)}
		return h.openSession("login", issuer.IssueRequest{Subject: subject, Claims: claims}).AccessToken
	}
	first, second := logIn("user:1", "alice@example.com"), logIn("user:2", "alice@example.com")
	colleague := logIn("user:3", "bob@example.com")

	_, _, _, err := h.RevokePerson(t.Context(), h.caller("login"), "alice@example.com")
	h.wantCode(t, err, issuer.AccessDenied)
	_, _, _, err = h.RevokePerson(t.Context(), h.caller("admin"), "alcie@example.com")
	h.wantCode(t, err, issuer.InvalidRequest)
	expect.Equal(t, "active after rejected requests", h.isActive("login", first), true)

	subjects, n, _, err := h.RevokePerson(t.Context(), h.caller("admin"), "alice@example.com")
	if err != nil {
		t.Fatal(err)
	}
	expect.Equal(t, "subjects", subjects, []string{"user:1", "user:2"})
	expect.Equal(t, "sessions", n, 2)
	expect.Equal(t, "records", counts, map[string]int{"user:1": 1, "user:2": 1})
	expect.Equal(t, "active", []bool{h.isActive("login", first), h.isActive("login", second), h.isActive("login", colleague)}, []bool{false, false, true})

	h.redis.Close()
	_, _, _, err = h.RevokePerson(t.Context(), h.caller("admin"), "alice@example.com")
	h.wantCode(t, err, issuer.Unavailable)
}

func TestOnlySessionNeedsLink(t *testing.T) {
	t.Parallel()
	h := newUserHarness(t)
	if _, err := h.exchangeFederated(h.alice(), issuer.TokenRequest{}); err != nil {
		t.Fatal(err)
	}
	links := h.redis.Keys()
	expect.Equal(t, "number of keys", len(links), 1)
	h.redis.Del(links[0])
	if err := h.redis.Set(links[0], "not a set"); err != nil {
		t.Fatal(err)
	}

	if _, err := h.exchangeFederated(h.alice(), issuer.TokenRequest{}); err != nil {
		t.Errorf("without a session: %v", err)
	}
	_, err := h.exchangeFederated(h.alice(), issuer.TokenRequest{WithRefreshToken: true})
	h.wantCode(t, err, issuer.Unavailable)
}
