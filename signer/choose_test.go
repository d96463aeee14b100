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

// TestSignWaitsForTheVersionAfterARevocation: the ring's only version is revoked, and the next one
// appears when the ring is read for the third time. Sign reads the ring until then, and signs with
// the new version.
func TestSignWaitsForTheVersionAfterARevocation(t *testing.T) {
	h := signertest.New(signertest.Ring{Name: "r"})
	s := newSigner(h)
	const readsUntilNext = 3
	next := h.Revoke("r", readsUntilNext)
	if token := mustSign(t, s, "r", testClaims()); token.Key.KID != next.KID {
		t.Errorf("the token is signed with %s, want %s", token.Key.KID, next.KID)
	}
	if h.Refreshes() != readsUntilNext || h.SignCalls() != 1 {
		t.Errorf("%d reads of the ring and %d signatures, want %d and 1", h.Refreshes(), h.SignCalls(), readsUntilNext)
	}
}

// TestSignDoesNotWaitForEver: the ring's only version is revoked, and nobody adds another. Sign
// gives up after eight reads of the ring. Sign then reports the ring to the circuit breaker, which
// refuses other callers at once.
func TestSignDoesNotWaitForEver(t *testing.T) {
	h := signertest.New(signertest.Ring{Name: "r"})
	b := &manualBreaker{}
	s := signer.New(signer.Config{Keys: h, Backend: h, Issuer: testIssuer, Breaker: b, Now: testNow})
	const never = 1000 // reads until the next version appears: far more than Sign tries
	h.Revoke("r", never)
	_, err := s.Sign(t.Context(), "r", testClaims(), audit.Record{})
	if !errors.Is(err, signer.ErrUnavailable) || !errors.Is(err, signer.ErrNoVersion) {
		t.Errorf("got %v, want ErrUnavailable and ErrNoVersion", err)
	}
	if h.Refreshes() != 8 || h.SignCalls() != 0 {
		t.Errorf("%d reads of the ring and %d signatures, want 8 and none", h.Refreshes(), h.SignCalls())
	}
	if len(b.suspected) != 1 {
		t.Errorf("the breaker was told %d times, want once", len(b.suspected))
	}
}

// TestSignReadsTheRingOnceIfThatFails: the ring has no version that may sign, and reading it again
// fails. Sign does not repeat the read, because an outage is likely to last.
func TestSignReadsTheRingOnceIfThatFails(t *testing.T) {
	h := &unreadableKeys{Fake: signertest.New(signertest.Ring{Name: "r"})}
	s := signer.New(signer.Config{Keys: h, Backend: h, Issuer: testIssuer, Now: testNow})
	h.Revoke("r", 1) // the next version would appear at the first read, if that succeeded
	_, err := s.Sign(t.Context(), "r", testClaims(), audit.Record{})
	if !errors.Is(err, signer.ErrUnavailable) || !errors.Is(err, errSealed) {
		t.Errorf("got %v, want ErrUnavailable and why the ring cannot be read", err)
	}
	if h.failedReads != 1 {
		t.Errorf("%d reads of the ring, want 1", h.failedReads)
	}
}

// unreadableKeys is a Holder whose Refresh fails and counts its calls.
type unreadableKeys struct {
	*signertest.Fake

	failedReads int
}

var errSealed = errors.New("sealed")

func (u *unreadableKeys) Refresh(context.Context, string) error {
	u.failedReads++
	return errSealed
}

// TestCanaryWaitsForTheVersionAfterARevocation: a canary, which is a test signature, waits for the next
// version as Sign does. If the canary failed at once, all requests for tokens would be refused until the
// next canary.
func TestCanaryWaitsForTheVersionAfterARevocation(t *testing.T) {
	h := signertest.New(signertest.Ring{Name: "a"})
	synctest.Test(t, func(t *testing.T) {
		c := startCanary(t, h, new(bytes.Buffer), nil, "a")
		const readsUntilNext = 3
		h.Revoke("a", readsUntilNext)
		c.Suspect("a")
		synctest.Wait()
		if err := c.Err("a"); err != nil {
			t.Errorf("the canary failed: %v", err)
		}
		if n := h.Refreshes(); n != readsUntilNext {
			t.Errorf("%d reads of the ring, want %d", n, readsUntilNext)
		}
	})
}
