package vault_test

import (
	"errors"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"signet/audit"
	"signet/signer"
	"signet/testutil/expect"
	"signet/vaultkeys"
	"signet/vaultkeys/mackeys"
	"signet/vaultkeys/signqueue"
)

// testTokens checks that each role's token has only that role's policy. A token must be
// able to look up, renew and revoke itself, but not to create or look up other tokens.
func (s *policySuite) testTokens(t *testing.T) {
	for role, token := range map[string]string{"signet-issuer": s.issuer, "signet-keeper": s.keeper, "signet-auditor": s.auditor} {
		t.Run(role, func(t *testing.T) {
			self := s.mustDo(t, token, http.MethodGet, "auth/token/lookup-self", nil)
			policies := append(stringList(self["policies"]), stringList(self["identity_policies"])...)
			if !slices.Equal(policies, []string{role}) {
				t.Errorf("got policies %v, want only %s", policies, role)
			}
			if self["type"] != "service" || self["renewable"] != true {
				t.Errorf("got type %v, renewable %v, want a renewable service token", self["type"], self["renewable"])
			}
			s.mustDo(t, token, http.MethodPost, "auth/token/renew-self", body{})
			s.wantDenied(t, token, http.MethodPost, "auth/token/create", body{})
			s.wantDenied(t, token, http.MethodPost, "auth/token/lookup", body{"token": s.root})
		})
	}
	t.Run("RevokeSelf", func(t *testing.T) {
		token := s.login(t, "issuer")
		s.mustDo(t, token, http.MethodPost, "auth/token/revoke-self", nil)
		if status, _ := s.vault.Do(t, token, http.MethodGet, "auth/token/lookup-self", nil); status != http.StatusForbidden {
			t.Errorf("lookup with a revoked token: got status %d, want 403", status)
		}
	})
}

// stringList returns the strings in a decoded JSON array.
func stringList(v any) []string {
	list, _ := v.([]any)
	out := make([]string, 0, len(list))
	for _, e := range list {
		if text, ok := e.(string); ok {
			out = append(out, text)
		}
	}
	return out
}

// testIssuerSigns runs Signet's signing code with every algorithm, using the issuer role's
// token, and verifies the signatures. HS256 signatures are verified by Vault, because only
// Vault has the key.
func (s *policySuite) testIssuerSigns(t *testing.T) {
	conn := s.newConn(t, s.issuer)
	keyRings := vaultkeys.NewRings(vaultkeys.RingsConfig{Vault: conn, Rings: ringConfigs(), ClockSkew: 5 * time.Second})
	if err := keyRings.Load(t.Context()); err != nil {
		t.Fatal(err)
	}
	queue := signqueue.New(signqueue.Config{Vault: conn, InFlight: 1, BatchMax: 1, QueueMax: 1, VerifyAll: true})
	t.Cleanup(func() {
		// t.Context() is canceled before cleanup, so Close may return the context's error.
		if err := queue.Close(t.Context()); err != nil && !errors.Is(err, t.Context().Err()) {
			t.Error(err)
		}
	})
	input := []byte("header.payload")

	for _, alg := range communityAlgorithms() {
		t.Run(string(alg), func(t *testing.T) {
			key, err := keyRings.SigningKey(ringName(alg))
			if err != nil {
				t.Fatal(err)
			}

			sig, err := queue.Sign(t.Context(), &signer.Request{Key: key, Input: input, Record: audit.Record{JTI: "jti-1"}})
			if err != nil {
				t.Fatal(err)
			}
			if !alg.Symmetric() {
				if err := signer.CheckSignature(key, input, sig); err != nil {
					t.Error(err)
				}
				return
			}

			for text, want := range map[string]bool{string(input): true, "header.other": false} {
				valid, err := queue.VerifyMAC(t.Context(), &signer.Request{Key: key, Input: []byte(text)}, sig)
				if err != nil || valid != want {
					t.Errorf("VerifyMAC(%q) = %v, %v, want %v", text, valid, err, want)
				}
			}
		})
	}
}

// testIssuerDerivesSecret checks that the issuer policy allows Signet to derive the refresh
// token secret.
func (s *policySuite) testIssuerDerivesSecret(t *testing.T) {
	keys := mackeys.New(mackeys.Config{Vault: s.newConn(t, s.issuer), Key: macKey})
	if err := keys.Load(t.Context()); err != nil {
		t.Fatal(err)
	}
	version, secret, err := keys.Current()
	if err != nil {
		t.Fatal(err)
	}
	expect.Equal(t, "version", version, 1)
	expect.Equal(t, "length of the secret", len(secret), 32)
	if strings.Trim(string(secret), "\x00") == "" {
		t.Error("the secret is all zeros")
	}
}
