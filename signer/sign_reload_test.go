package signer_test

import (
	"bytes"
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"signet/audit"
	"signet/signer"
	"signet/signer/signertest"
)

// After a ring's only version is revoked, Sign reloads the ring until a replacement version
// appears.
func TestSignWaitsForReplacementVersion(t *testing.T) {
	fake := signertest.New(signertest.Ring{Name: "r"})
	s := newSigner(fake)
	const reloadsNeeded = 3
	next := fake.Revoke("r", reloadsNeeded)
	if token := mustSign(t, s, "r", testClaims()); token.Key.KID != next.KID {
		t.Errorf("got kid %s, want %s", token.Key.KID, next.KID)
	}
	if fake.Refreshes() != reloadsNeeded || fake.SignCalls() != 1 {
		t.Errorf("got %d reloads and %d signatures, want %d and 1", fake.Refreshes(), fake.SignCalls(), reloadsNeeded)
	}
}

// If a revoked version is never replaced, Sign gives up after eight reloads and notifies
// the circuit breaker, so that other callers fail fast.
func TestSignLimitsReloads(t *testing.T) {
	fake := signertest.New(signertest.Ring{Name: "r"})
	b := &manualBreaker{}
	s := signer.New(signer.Config{Keys: fake, Backend: fake, Issuer: testIssuer, Breaker: b, Now: testNow})
	const reloadsNeeded = 1000 // far more than Sign will attempt
	fake.Revoke("r", reloadsNeeded)
	_, err := s.Sign(t.Context(), "r", testClaims(), audit.Record{})
	if !errors.Is(err, signer.ErrUnavailable) || !errors.Is(err, signer.ErrNoVersion) {
		t.Errorf("got %v, want ErrUnavailable and ErrNoVersion", err)
	}
	if fake.Refreshes() != 8 || fake.SignCalls() != 0 {
		t.Errorf("got %d reloads and %d signatures, want 8 and 0", fake.Refreshes(), fake.SignCalls())
	}
	if len(b.suspected) != 1 {
		t.Errorf("got %d calls to Suspect, want 1", len(b.suspected))
	}
}

// Sign does not retry a failed reload, because an outage is likely to persist.
func TestSignDoesNotRetryFailedReload(t *testing.T) {
	fake := &unreadableKeys{Fake: signertest.New(signertest.Ring{Name: "r"})}
	s := signer.New(signer.Config{Keys: fake, Backend: fake, Issuer: testIssuer, Now: testNow})
	fake.Revoke("r", 1) // one successful reload would be enough
	_, err := s.Sign(t.Context(), "r", testClaims(), audit.Record{})
	if !errors.Is(err, signer.ErrUnavailable) || !errors.Is(err, errSealed) {
		t.Errorf("got %v, want ErrUnavailable wrapping the reload error", err)
	}
	if fake.failedReads != 1 {
		t.Errorf("got %d reloads, want 1", fake.failedReads)
	}
}

// unreadableKeys wraps the fake so that Refresh always fails. It counts the failures.
type unreadableKeys struct {
	*signertest.Fake

	failedReads int
}

var errSealed = errors.New("sealed")

func (u *unreadableKeys) Refresh(context.Context, string) error {
	u.failedReads++
	return errSealed
}

// Like Sign, the canary waits for a revoked version to be replaced. If it failed
// immediately, all token requests would be blocked until the next probe.
func TestCanaryWaitsForReplacementVersion(t *testing.T) {
	fake := signertest.New(signertest.Ring{Name: "a"})
	synctest.Test(t, func(t *testing.T) {
		c := startCanary(t, fake, new(bytes.Buffer), nil, "a")
		const reloadsNeeded = 3
		fake.Revoke("a", reloadsNeeded)
		c.Suspect("a")
		synctest.Wait()
		if err := c.Err("a"); err != nil {
			t.Errorf("the canary failed: %v", err)
		}
		if n := fake.Refreshes(); n != reloadsNeeded {
			t.Errorf("got %d reloads, want %d", n, reloadsNeeded)
		}
	})
}
