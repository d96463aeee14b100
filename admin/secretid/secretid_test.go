package secretid_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"signet/admin/secretid"
	"signet/vaultkeys/vaultapi"
)

// mustMake creates a secret id for a host.
func mustMake(t *testing.T, f *fake, host string) secretid.Secret {
	t.Helper()
	made, err := secretid.Create(t.Context(), f, role, secretid.Owner{Host: host})
	if err != nil {
		t.Fatal(err)
	}
	return made
}

// mustList returns all secret ids, the oldest first.
func mustList(t *testing.T, f *fake) []secretid.Info {
	t.Helper()
	all, err := secretid.List(t.Context(), f, role)
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// The notes of a secret id must say when it expires, because replicas read that time and warn before it.
// A secret id expires after the role's secret_id_ttl, or after the longest lease of the auth method if that
// is shorter. The longest lease is 32 days here, and the fake's clock stands at 2026-03-01 12:00.
func TestTheEndIsNoted(t *testing.T) {
	t.Parallel()
	const day = 24 * 3600
	for name, c := range map[string]struct {
		ttl      int64
		denied   string
		wantEnd  string // "" = the secret id does not expire
		wantLeft int    // the number of secret ids in Vault after Make
	}{
		"the secret id does not expire": {ttl: 0, wantEnd: "", wantLeft: 1},
		"after the role's TTL":          {ttl: 10 * day, wantEnd: "2026-03-11T12:00:00Z", wantLeft: 1},
		// Vault shortens the TTL to the longest lease, and Make learns that only from Vault's answer. So
		// Make creates a second secret id with the right note, and destroys the first one if it may.
		"after the longest lease":                               {ttl: 90 * day, wantEnd: "2026-04-02T12:00:00Z", wantLeft: 1},
		"after the longest lease, without the right to destroy": {ttl: 90 * day, denied: role + "/secret-id-accessor/destroy", wantEnd: "2026-04-02T12:00:00Z", wantLeft: 2},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFake()
			f.ttl = c.ttl
			f.maxLease = 32 * day
			f.denied = c.denied
			made := mustMake(t, f, "app1")
			all := mustList(t, f)
			if len(all) != c.wantLeft {
				t.Fatalf("%d secret ids, want %d", len(all), c.wantLeft)
			}
			id := all[len(all)-1]
			if id.Accessor != made.Accessor || id.Host() != "app1" {
				t.Errorf("made %s for app1, listed %+v", made.Accessor, id)
			}
			if got := id.Metadata[vaultapi.SecretIDExpiryKey]; got != c.wantEnd {
				t.Errorf("the notes say that it expires at %q, want %q", got, c.wantEnd)
			}
			if c.wantEnd != "" && id.Expires.Format(time.RFC3339) != c.wantEnd {
				t.Errorf("in Vault it expires at %s, want %s", id.Expires, c.wantEnd)
			}
		})
	}
}

// A host has logged in with two secret ids, and another host with a third one. Logins must list these
// three logins and no others. Used must be true only for the login with the first secret id, and End must
// revoke only that login's token.
func TestLogins(t *testing.T) {
	t.Parallel()
	f := newFake()
	if all := mustList(t, f); len(all) != 0 {
		t.Errorf("secret ids %v before one was made", all)
	}
	first := mustMake(t, f, "app1")
	second := mustMake(t, f, "app1")
	otherHost := mustMake(t, f, "app2")
	want := f.login(first.ID)
	f.login(second.ID)
	f.login(otherHost.ID)
	f.tokens["another role's"] = token{Path: "auth/approle/login", Notes: map[string]string{"role_name": "billing"}}
	f.tokens["another method's"] = token{Path: "auth/ldap/login", Notes: map[string]string{"role_name": "signet-issuer"}}

	tokensSeen := 0
	logins, err := secretid.Logins(t.Context(), f, role, func(int, int) { tokensSeen++ })
	if err != nil || len(logins) != 3 {
		t.Fatalf("%d logins, %v; want 3", len(logins), err)
	}
	if listed := len(f.tokens) + 2; tokensSeen != listed { // the fake lists two more, which have ended
		t.Errorf("progress was called %d times for %d tokens", tokensSeen, listed)
	}

	id := mustList(t, f)[0]
	logins = slices.DeleteFunc(logins, func(l secretid.Login) bool { return !l.Used(&id) })
	if len(logins) != 1 || logins[0].Accessor != want {
		t.Fatalf("by %s: %+v, want %s", id.Accessor, logins, want)
	}
	before := len(f.tokens)
	if err := logins[0].Revoke(t.Context(), f); err != nil {
		t.Fatal(err)
	}
	if _, exists := f.tokens[want]; exists || len(f.tokens) != before-1 {
		t.Errorf("after the end of the login %s there are the tokens %v, want all but this one", want, f.tokens)
	}
}

// Make must also create a secret id if the host's name is not known. Vault would refuse an empty note, so
// the note of the host must be left out.
func TestUnknownHost(t *testing.T) {
	t.Parallel()
	f := newFake()
	mustMake(t, f, "")
	if all := mustList(t, f); len(all) != 1 || all[0].Host() != "" {
		t.Errorf("%+v", all)
	}
}

func TestIssuerIsRecorded(t *testing.T) {
	t.Parallel()
	const issuer = "https://Tokens.example.com/a,b=c"
	for name, c := range map[string]struct{ issuer, want string }{
		"verbatim":           {issuer, issuer},
		"unknown":            {"", ""},
		"too long for Vault": {issuer + strings.Repeat("x", 512), ""},
	} {
		f := newFake()
		if _, err := secretid.Create(t.Context(), f, role, secretid.Owner{Issuer: c.issuer}); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if got := mustList(t, f)[0].Issuer(); got != c.want {
			t.Errorf("%s: got issuer %q, want %q", name, got, c.want)
		}
	}
}

// AccessorOf must return the accessor while the secret id exists, and "" after it was destroyed.
func TestAccessorOf(t *testing.T) {
	t.Parallel()
	f := newFake()
	made := mustMake(t, f, "app1")
	if accessor, err := secretid.AccessorOf(t.Context(), f, role, made.ID); err != nil || accessor != made.Accessor {
		t.Errorf("%q, %v", accessor, err)
	}
	if err := secretid.Destroy(t.Context(), f, role, made.Accessor); err != nil {
		t.Fatal(err)
	}
	if accessor, err := secretid.AccessorOf(t.Context(), f, role, made.ID); err != nil || accessor != "" {
		t.Errorf("after Destroy: accessor %q, error %v; want none", accessor, err)
	}
}

// If the operator's policy denies a request, List or Logins returns an error, and not an empty list.
func TestDenied(t *testing.T) {
	t.Parallel()
	for _, path := range []string{role + "/secret-id", role + "/secret-id-accessor/lookup", "auth/token/accessors", "auth/token/lookup-accessor"} {
		f := newFake()
		mustMake(t, f, "app1")
		f.denied = path
		_, listErr := secretid.List(t.Context(), f, role)
		_, loginsErr := secretid.Logins(t.Context(), f, role, func(int, int) {})
		if !errors.Is(errors.Join(listErr, loginsErr), vaultapi.ErrPermissionDenied) {
			t.Errorf("%s: %v, %v", path, listErr, loginsErr)
		}
	}
}
