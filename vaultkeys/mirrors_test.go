package vaultkeys_test

import (
	"crypto/ed25519"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"signet/signer"
	"signet/testutil/expect"
	"signet/vaultkeys"
)

// A fakeMirror serves a JWKS mirror. It responds with 502 while its body is empty.
type fakeMirror struct{ body atomic.Value }

func (m *fakeMirror) ServeHTTP(w http.ResponseWriter, _ *http.Request) {
	body, _ := m.body.Load().(string)
	if body == "" {
		w.WriteHeader(http.StatusBadGateway)
	}
	_, _ = io.WriteString(w, body)
}

func (m *fakeMirror) set(body string) { m.body.Store(body) }

// publish copies the replica's JWKS to the mirror.
func (m *fakeMirror) publish(f *fixture) { m.set(string(f.rings.JWKS().Body)) }

// newMirrorFixture returns an empty mirror and a replica that monitors it. The replica has
// three rings with the given publish_delay, and its configuration revokes the given kid.
// Ring "hs" is symmetric, so it never raises mirror alarms.
//
// The returned check function polls the mirror, reloads the rings and returns the active
// alarms in the form "ring kind version", such as "es copy_lags 2". Version 0 means that
// the alarm applies to the whole ring.
func newMirrorFixture(t *testing.T, delay time.Duration, revokedKID string) (f *fixture, m *fakeMirror, check func() string) {
	t.Helper()
	m = &fakeMirror{}
	server := httptest.NewServer(m)
	t.Cleanup(server.Close)
	f = newFixture(t, func(cfg *vaultkeys.RingsConfig) {
		cfg.JWKSMirrors = []string{server.URL}
		cfg.RevokedKIDs = []string{revokedKID}
		for i := range cfg.Rings {
			cfg.Rings[i].Policy.PublishDelay = delay
		}
	}, ring("es", signer.ES256), ring("ed", signer.EdDSA), ring("hs", signer.HS256))
	f.load(t)
	pollMirrors := vaultkeys.MirrorPoller(f.rings)
	return f, m, func() string {
		pollMirrors(t.Context())
		f.load(t)
		var alarms []string
		for _, a := range f.rings.Alarms() {
			alarms = append(alarms, fmt.Sprintf("%s %s %d", a.Ring, a.Kind, a.Version))
		}
		return strings.Join(alarms, ", ")
	}
}

// An alarm is raised if a mirror still lacks a new version when half of publish_delay has
// passed. Each step builds on the previous one.
func TestMirrorLagging(t *testing.T) {
	t.Parallel()
	f, m, check := newMirrorFixture(t, publishDelay, "")

	// The mirror has version 1 of rings "es" and "ed", but not the new version 2 of "es".
	m.publish(f)
	f.Advance(publishDelay)
	f.vault.Rotate("es")
	f.load(t)

	esKeys := f.rings.JWKS().Keys[:2] // ring "es" comes first and has two versions
	esOnlyJWKS, _, err := vaultkeys.MarshalJWKS(esKeys)
	if err != nil {
		t.Fatal(err)
	}
	for _, step := range []struct {
		name   string
		do     func()
		alarms string
	}{
		{name: "before half of publish_delay", do: func() { f.Advance(publishDelay/2 - time.Second) }},
		{name: "after half of publish_delay", do: func() { f.Advance(time.Second) }, alarms: "es copy_lags 2"},
		// If a poll fails, the mirror is assumed to hold the same keys as before.
		{name: "mirror unreadable", do: func() { m.set("") }, alarms: "es copy_lags 2"},
		{name: "mirror serves an invalid JWKS", do: func() { m.set("<html>") }, alarms: "es copy_lags 2"},
		{name: "mirror republished", do: func() { m.publish(f) }},
		// Operators may publish a subset of the rings, so omitting "ed" does not raise an
		// alarm.
		{name: "mirror republished without ring ed", do: func() { m.set(string(esOnlyJWKS)) }},
		{name: "a day later", do: func() { f.Advance(publishDelay) }},
		// Version 1 of "es" no longer signs, so its absence does not raise an alarm.
		{name: "mirror has no keys", do: func() { m.set(`{"keys":[]}`) }, alarms: "es copy_lags 2, ed copy_lags 1"},
	} {
		step.do()
		if got := check(); got != step.alarms {
			t.Errorf("%s: alarms = %q, want %q", step.name, got, step.alarms)
		}
	}
	// The alarm for "es" is active in four steps and is counted in each of them. Alarms are
	// logged only when they are new, which happens twice for "es" and once for "ed".
	if n := f.alarmCount(t, "es", "copy_lags"); n != 4 {
		t.Errorf("alarm count = %v, want 4", n)
	}
	if n := strings.Count(f.log.String(), "alarm=copy_lags"); n != 3 {
		t.Errorf("alarm was logged %d times, want 3:\n%s", n, f.log)
	}
}

// An alarm is raised once a mirror has been unreadable for an hour or for half of
// publish_delay, whichever is shorter. A mirror that has never been read is treated as
// unreadable since startup.
func TestMirrorUnreadable(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		delay time.Duration // publish_delay
		limit time.Duration // time until the alarm
	}{
		{delay: 90 * time.Minute, limit: 45 * time.Minute},
		{delay: publishDelay, limit: time.Hour},
	} {
		t.Run("publish_delay "+tc.delay.String(), func(t *testing.T) {
			t.Parallel()
			const unreadableAlarms = "es copy_unread 0, ed copy_unread 0"
			f, m, check := newMirrorFixture(t, tc.delay, "")
			wantAlarms := func(when, want string) {
				t.Helper()
				if got := check(); got != want {
					t.Errorf("%s: alarms = %q, want %q\n%s", when, got, want, f.log)
				}
			}
			f.Advance(tc.limit - time.Second)
			wantAlarms("never read, before the limit", "")
			f.Advance(time.Second)
			wantAlarms("never read", unreadableAlarms)
			m.publish(f)
			wantAlarms("published", "")

			m.set("")
			f.Advance(tc.limit - time.Second)
			wantAlarms("unreadable, before the limit", "")
			f.Advance(time.Second)
			wantAlarms("unreadable", unreadableAlarms)
			wantAlarms("still unreadable", unreadableAlarms)
			m.publish(f)
			wantAlarms("published again", "")

			if n := strings.Count(f.log.String(), `error="the source returned 502 Bad Gateway" alarm=copy_unread`); n != 4 {
				t.Errorf("got %d log lines, want 4 (two outages for each of two rings)\n%s", n, f.log)
			}
		})
	}
}

func TestMirrorHasRevokedKey(t *testing.T) {
	t.Parallel()
	public, _, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}
	// Kids are 43 characters long.
	revoked := signer.Key{Algorithm: signer.EdDSA, KID: strings.Repeat("r", 43), Public: public}
	f, m, check := newMirrorFixture(t, publishDelay, revoked.KID)
	jwksWithRevokedKey, _, err := vaultkeys.MarshalJWKS(append(f.rings.JWKS().Keys, revoked))
	if err != nil {
		t.Fatal(err)
	}
	m.set(string(jwksWithRevokedKey))
	// A JWKS does not include ring names, so the alarm is raised for the ring whose
	// algorithm matches the revoked key.
	if got := check(); got != "ed copy_revoked 0" {
		t.Errorf("alarms = %q, want copy_revoked for ring ed", got)
	}
	m.publish(f)
	if got := check(); got != "" {
		t.Errorf("alarms after republishing = %q, want none", got)
	}
}

func TestMirrorHasRevokedFormerKey(t *testing.T) {
	t.Parallel()
	revokedKID := strings.Repeat("r", 43)
	for name, test := range map[string]struct {
		kid, alg string
		alone    bool // the mirror has none of Signet's own keys
		want     string
	}{
		"algorithm of no ring": {kid: revokedKID, alg: `"alg":"RS256",`, want: "es copy_revoked 0"},
		"no algorithm":         {kid: revokedKID, want: "es copy_revoked 0"},
		"the only key":         {kid: revokedKID, alone: true, want: "es copy_revoked 0"},
		"not revoked":          {kid: "other"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f, m, check := newMirrorFixture(t, publishDelay, revokedKID)
			former := fmt.Sprintf(`{%s"kid":%q,"kty":"RSA","n":"AQAB","e":"AQAB"}`, test.alg, test.kid)

			if test.alone {
				m.set(`{"keys":[` + former + `]}`)
			} else {
				m.set(strings.Replace(string(f.rings.JWKS().Body), "[", "["+former+",", 1))
			}
			expect.Equal(t, "alarms", check(), test.want)

			m.publish(f)
			expect.Equal(t, "alarms after republishing", check(), "")
		})
	}
}
