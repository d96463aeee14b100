package signer_test

import (
	"crypto/ecdsa"
	"errors"
	"fmt"
	"math/big"
	"strings"
	"testing"
	"time"

	"signet/signer"
	"signet/signer/signertest"
)

// TestVerifyRememberedToken: Verify does not check the signature of a token again, but it checks
// everything that can change: the time, who asks, and whether the key still verifies.
func TestVerifyRememberedToken(t *testing.T) {
	h := signertest.New(allRings()...)
	now := testTime
	s := signer.New(signer.Config{Keys: h, Backend: h, Issuer: testIssuer, Now: func() time.Time { return now }})
	token := mustSign(t, s, "ES256", testClaims()).Compact
	anybody := signer.VerifyOptions{}
	verify := func(asker signer.VerifyOptions) (signer.Token, error) { return s.Verify(t.Context(), token, asker) }
	first, err := verify(anybody)
	if err != nil {
		t.Fatal(err)
	}
	second, err := verify(anybody) // finds the token in the cache
	if err != nil {
		t.Fatal(err)
	}
	if fmt.Sprint(second) != fmt.Sprint(first) || second.Compact != token {
		t.Errorf("the second call returned %+v, the first %+v", second, first)
	}
	// To parse a token and check its signature takes far more than two allocations.
	if n := testing.AllocsPerRun(100, func() { _, _ = verify(anybody) }); n > 2 {
		t.Errorf("%.0f allocations, want at most 2: the signature is checked again", n)
	}

	wantInvalid := func(what string, asker signer.VerifyOptions) {
		t.Helper()
		got, err := verify(asker)
		if !errors.Is(err, signer.ErrInvalidToken) {
			t.Errorf("%s: %v, want ErrInvalidToken", what, err)
		}
		if got.Claims.Subject != "" {
			t.Errorf("%s: claims came with the error: %+v", what, got)
		}
	}
	now = testTime.Add(testLife)
	wantInvalid("expired", anybody)
	now = testTime.Add(-time.Second)
	wantInvalid("not valid yet", anybody)
	now = testTime
	wantInvalid("unwanted", signer.VerifyOptions{Accept: func(signer.Claims) bool { return false }})
	h.Retire("ES256", 1)
	wantInvalid("after its key was retired", anybody)
}

// TestRememberedTokenWithAnotherSignature: Verify remembers a token. The same header and payload
// with another signature are another token, whose signature must be verified. It can be valid too:
// anybody can turn an ECDSA signature (r, s) into the valid signature (r, n-s).
func TestRememberedTokenWithAnotherSignature(t *testing.T) {
	h := signertest.New(allRings()...)
	s := newSigner(h)
	token := mustSign(t, s, "ES256", testClaims()).Compact
	signature := string(decodePart(t, token, signaturePart))
	r := signature[:32]
	otherS := negatedS(t, h.Key("ES256", 1), signature[32:])
	withSignature := func(text string) string { return withoutSignature(token) + encode(text) }
	for range 2 { // in the second round Verify remembers the valid tokens
		for _, test := range []struct {
			name, token string
			valid       bool
		}{
			{"the token itself", token, true},
			{"(r, n-s)", withSignature(r + otherS), true},
			{"(n-s, r)", withSignature(otherS + r), false},
			{"a byte less", withSignature(signature[:63]), false},
			{"padding", token + "=", false},
			{"a line break", token + "\n", false},
		} {
			if _, err := s.Verify(t.Context(), test.token, signer.VerifyOptions{}); (err == nil) != test.valid {
				t.Errorf("%s: error %v, want valid = %t", test.name, err, test.valid)
			}
		}
	}
}

// negatedS returns n-s, where n is the order of the key's curve.
func negatedS(t *testing.T, key signer.Key, s string) string {
	t.Helper()
	public, ok := key.Public.(*ecdsa.PublicKey)
	if !ok {
		t.Fatalf("%T is no ECDSA key", key.Public)
	}
	negated := new(big.Int).Sub(public.Params().N, new(big.Int).SetBytes([]byte(s)))
	return string(negated.FillBytes(make([]byte, len(s))))
}

// TestVerifiedCacheIsBounded: the cache gets three times as many tokens as one of its generations
// holds. It must keep a token that is looked up all the time, and forget one that is never looked
// up. In the end it may hold two generations at most.
func TestVerifiedCacheIsBounded(t *testing.T) {
	t.Parallel()
	const (
		size          = 16 << 10 // bytes of a token
		perGeneration = signer.MaxRecent / size
		total         = 3 * perGeneration
	)
	filler := strings.Repeat("x", size)
	numbered := func(i int) string { return fmt.Sprint(i, filler) }

	var cache signer.VerifiedCache
	cache.Put(signer.Token{Compact: "used"})
	cache.Put(signer.Token{Compact: "unused"})
	for i := range total {
		cache.Put(signer.Token{Compact: numbered(i)})
		if _, ok := cache.Get("used"); !ok {
			t.Fatalf("the token in use was forgotten after %d others", i)
		}
	}
	if _, ok := cache.Get("unused"); ok {
		t.Errorf("the unused token is still remembered after %d others", total)
	}
	remembered := 0
	for i := range total {
		if _, ok := cache.Get(numbered(i)); ok {
			remembered++
		}
	}
	if remembered == 0 || remembered > 2*perGeneration {
		t.Errorf("%d of %d tokens are remembered, want 1 to %d", remembered, total, 2*perGeneration)
	}
}
