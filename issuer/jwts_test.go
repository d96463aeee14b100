package issuer_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"signet/admin/clientsfile"
	"signet/audit"
	"signet/issuer"
	"signet/signer"
	"signet/testutil/expect"
)

// A profileSigner signs JWTs for third parties by calling a function.
type profileSigner struct {
	issuer.Signer

	onSign func()
	record audit.Record // of the last JWT
}

func (s *profileSigner) SignProfile(_ context.Context, _ signer.Profile, _ time.Time, r audit.Record) (string, error) {
	s.record = r
	s.onSign()
	return "jwt", nil
}

func TestJWTPermissions(t *testing.T) {
	t.Parallel()
	fake := &profileSigner{onSign: func() {}}
	var records []audit.Record
	h := newHarness(t, func(c *issuer.Config) {
		c.Signer, c.Profiles = fake, []signer.Profile{{Name: "bot", TTL: time.Minute}}
		c.Emit = func(r audit.Record) { records = append(records, r) }
	})
	h.changePolicy("orders", func(e *clientsfile.Entry) { e.JWTs = []string{"bot", "undefined"} })
	if _, err := h.JWT(t.Context(), h.caller("orders"), "bot"); err != nil {
		t.Fatal(err)
	}
	expect.Equal(t, "record.FromJTI", fake.record.FromJTI, "job-1")
	for client, profile := range map[string]string{"login": "bot", "orders": "undefined"} {
		t.Run(client, func(t *testing.T) {
			_, err := h.JWT(t.Context(), h.caller(client), profile)
			h.wantDescription(t, err, issuer.AccessDenied, "does not exist or this client may not use it")
		})
	}

	fake.onSign = func() { h.changePolicy("orders", func(*clientsfile.Entry) {}) } // replaces the secret
	if response, err := h.JWT(t.Context(), h.caller("orders"), "bot"); response != nil || !errors.Is(err, issuer.ErrClientChanged) {
		t.Errorf("secret removed during signing: got %v, %v; want ErrClientChanged", response, err)
	}
	if len(records) != 1 || records[0].Event != audit.EventUndelivered {
		t.Errorf("got records %+v, want one of an undelivered JWT", records)
	}
	if got := h.clientSeries()["orders"]; got != 1 {
		t.Errorf("counted %v JWTs, want only the delivered JWT", got)
	}
}
