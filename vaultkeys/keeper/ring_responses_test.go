package keeper_test

import (
	"context"
	"crypto/rsa"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"strings"
	"testing"
	"time"

	"signet/signer"
	"signet/vaultkeys"
	"signet/vaultkeys/keeper"
	"signet/vaultkeys/transit"
	"signet/vaultkeys/vaultapi"
)

type tamperingVault struct {
	transit.ReadWriter
	edit func(data map[string]any)
}

func (e *tamperingVault) Read(ctx context.Context, path string, out any) (vaultapi.Meta, error) {
	data := map[string]any{}
	meta, err := e.ReadWriter.Read(ctx, path, &data)
	if err != nil {
		return meta, err
	}
	e.edit(data)
	jsonCopier(data)(out)
	return meta, nil
}

// A malformed response must leave the ring unchanged, even though a rotation is due.
func TestMalformedResponses(t *testing.T) {
	t.Parallel()
	versionsOf := func(data map[string]any) map[string]any {
		versions, ok := data["keys"].(map[string]any)
		if !ok {
			panic("no keys")
		}
		return versions
	}

	setVersion1Field := func(field string, value any) func(map[string]any) {
		return func(data map[string]any) {
			v, ok := versionsOf(data)["1"].(map[string]any)
			if !ok {
				panic("no version 1")
			}
			v[field] = value
		}
	}

	addVersion := func(number string) func(map[string]any) {
		return func(data map[string]any) { versionsOf(data)[number] = versionsOf(data)["1"] }
	}

	for name, edit := range map[string]func(map[string]any){
		"no latest_version and no versions": func(data map[string]any) {
			delete(data, "latest_version")
			data["keys"] = map[string]any{}
		},
		"no versions":                  func(data map[string]any) { data["keys"] = map[string]any{} },
		"non-numeric version":          addVersion("one"),
		"version 0":                    addVersion("0"),
		"version above latest_version": addVersion("2"),
		"no creation_time":             setVersion1Field("creation_time", "0001-01-01T00:00:00Z"),
		"empty key":                    setVersion1Field("public_key", ""),
		"key too short":                setVersion1Field("public_key", base64.StdEncoding.EncodeToString(make([]byte, 31))),
		"invalid DER in PEM":           setVersion1Field("public_key", "-----BEGIN PUBLIC KEY-----\nAAAA\n-----END PUBLIC KEY-----\n"),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t, newRingConfig("ed", signer.EdDSA))
			f.Advance(period)
			if err := f.newKeeper(&tamperingVault{ReadWriter: f.vault, edit: edit}).Round(t.Context()); err == nil {
				t.Error("Round succeeded, want an error")
			}
			f.wantState("ed", state{Latest: 1, MinDec: 1})
		})
	}
}

// Vault lists no versions for an HMAC key, so latest_version is required.
func TestHMACWithoutVersions(t *testing.T) {
	t.Parallel()
	f := newFixture(t, newRingConfig("hs", signer.HS256))
	k := f.newKeeper(&tamperingVault{ReadWriter: f.vault, edit: func(data map[string]any) { delete(data, "latest_version") }})
	f.wantRoundError(k, vaultapi.ErrMalformed)
}

// Older versions of Vault return imported RSA keys in PKCS #1 format, and the keeper must
// still compute the correct kid. To check this, the test revokes that kid and expects the
// keeper to report that all versions are revoked.
func TestPKCS1PublicKey(t *testing.T) {
	t.Parallel()
	f := newFixture(t, newRingConfig("rs", signer.RS256))
	pub, ok := f.vault.Public("rs", 1).(*rsa.PublicKey)
	if !ok {
		t.Fatal("not an RSA key")
	}
	f.vault.SetPublicKey("rs", 1, string(pem.EncodeToMemory(&pem.Block{Type: "RSA PUBLIC KEY", Bytes: x509.MarshalPKCS1PublicKey(pub)})))
	f.adjustConfig = func(c *keeper.Config) { c.Revoked = vaultkeys.NewRevokedKIDs(nil, []string{kidOf(t, f, "rs", 1)}) }
	err := f.newKeeper(f.vault).Round(t.Context())
	if err == nil || !strings.Contains(err.Error(), "all usable versions in Vault are revoked") {
		t.Errorf("the keeper did not recognize the revoked kid: %v", err)
	}
}

// The retirement delay counts only the time during which a deactivation was definitely in
// effect. That time starts when the keeper first receives a response showing the
// deactivation, because min_encryption_version may have just been raised. It ends when the
// keeper sends its latest request, because the value may have been lowered right afterward.
func TestSlowResponses(t *testing.T) {
	t.Parallel()
	f := newFixture(t, nonRotatingRing("es", signer.ES256))
	f.vault.Rotate("es")
	f.setMinimums("es", minimums{MinDec: 1, MinEnc: 2}) // deactivate version 1
	k := f.newKeeper(f.vault)
	// slowRound runs a round whose first request has the given latency.
	slowRound := func(latency time.Duration) {
		t.Helper()
		requests := 0
		f.vault.Hook(func(context.Context, string, string) {
			requests++
			if requests == 1 {
				f.Advance(latency)
			}
		})
		f.runRound(k)
		f.vault.Hook(nil)
		if requests == 0 {
			t.Fatal("the keeper did not read the ring")
		}
	}

	// The first response takes 50s. The delay must start when that response arrives.
	slowRound(50 * time.Second)
	f.Advance(retirementDelay - 20*time.Second) // retirementDelay + 30s after the request was sent
	slowRound(0)
	f.wantState("es", state{Latest: 2, MinDec: 1, MinEnc: 2})

	// The request is sent 10s before the delay ends, and the response arrives 20s after it
	// ends.
	f.Advance(10 * time.Second)
	slowRound(30 * time.Second)
	f.wantState("es", state{Latest: 2, MinDec: 1, MinEnc: 2})

	// The request is sent after the delay ends.
	slowRound(0)
	f.wantState("es", state{Latest: 2, MinDec: 2, MinEnc: 2})
}

// The keeper must take two values from the ring's policy: the delay that lets all replicas
// switch versions before a deactivation, and the clock skew limit.
func TestUsesRingPolicy(t *testing.T) {
	t.Parallel()
	r := nonRotatingRing("es", signer.ES256)
	r.Policy.RefreshInterval = 3 * interval
	r.Policy.ClockSkew = 4 * skew
	f := newFixture(t, r)

	// The Vault node that creates version 2 has a fast clock, which postpones the
	// deactivation.
	const offset = 3 * skew // within the ring's clock skew limit
	f.vault.Skew(offset)
	f.vault.Rotate("es")
	f.vault.Skew(0)
	k := f.newKeeper(f.vault)
	f.runRound(k)
	untilDeactivation := offset + delay + r.Policy.RefreshInterval + r.Policy.ClockSkew
	checkDelay(t, "deactivated", f.runUntilChange(k, "es", period), untilDeactivation)

	f.vault.Skew(-offset)
	f.runRound(f.newKeeper(f.vault)) // a new keeper reads the ring immediately and must tolerate the skew
}

// The keeper must leave the ring unchanged if the clock skew exceeds the 5s limit. The
// smallest offset tested is 7s, because the Date header has one-second resolution and a 6s
// offset could go undetected.
func TestClockSkew(t *testing.T) {
	t.Parallel()
	for _, offset := range []time.Duration{7 * time.Second, -7 * time.Second, 10000 * time.Hour, -10000 * time.Hour} {
		f := newFixture(t)
		f.Advance(period)
		f.vault.Skew(offset)
		err := f.newKeeper(f.vault).Round(t.Context())
		if reason := failureReason(t, f); err == nil || reason != "clock_skew" {
			t.Errorf("offset %v: got error %v with reason %q, want clock_skew", offset, err, reason)
		}
		f.wantState("es", state{Latest: 1, MinDec: 1})
	}
}

// A rotation must be due according to both Vault's clock and the keeper's clock. Without a
// Date header, the keeper assumes that Vault's clock lags by the maximum skew.
func TestStepMustBeDueOnBothClocks(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		skew      time.Duration
		noDate    bool
		wantDelay time.Duration // delay beyond the due time on the keeper's clock
	}{
		// The Date header is truncated to whole seconds, so Vault appears to be up to a
		// second further behind. The keeper must tolerate this.
		"Vault is behind by the limit": {skew: -skew, wantDelay: skew},
		"Vault is behind":              {skew: -4 * time.Second, wantDelay: 4 * time.Second},
		"the keeper is behind":         {skew: 4 * time.Second},
		"no Date header":               {noDate: true, wantDelay: skew},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t)
			f.vault.Skew(tc.skew)
			f.vault.OmitDate(tc.noDate)
			k := f.newKeeper(f.vault)
			const leadTime = 100 * time.Millisecond // subsecond, so that Date is truncated
			f.Advance(period + tc.wantDelay - leadTime)

			f.runRound(k)
			f.wantState("es", state{Latest: 1, MinDec: 1})
			f.Advance(leadTime)
			f.runRound(k)
			f.wantState("es", state{Latest: 2, MinDec: 1})
		})
	}
}
