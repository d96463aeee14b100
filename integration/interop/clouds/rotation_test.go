package clouds

import (
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"signet/integration/harness"
)

// TestRotation rotates a key twice. During the first rotation, the JWKS mirror is updated
// hourly, as docs/integrate/verifying.md recommends, and the fake cloud provider must accept
// every token. During the second, the mirror is not updated, and Signet must raise an alarm
// at least two hours before the provider rejects a token. The test runs in scaled-down
// time; see [hour].
func TestRotation(t *testing.T) {
	t.Parallel()
	const (
		ring            = "signet-es256"
		newKeyTokens    = 6              // how many tokens from the new key must be accepted
		rotationTimeout = 10 * 24 * hour // the new key starts signing after one day
	)
	s := newPrivateStack(t, harness.Options{})
	net := newFakeInternet(s.publicDir)

	// presentToken passes a fresh token to the cloud's verifier and returns the token's
	// kid.
	presentToken := func() (kid string, err error) {
		token := s.Signet(0).ClientCredentials(t, s.Demo)
		parsed, err := jwt.ParseSigned(token, []jose.SignatureAlgorithm{jose.ES256})
		if err != nil {
			t.Fatal(err)
		}
		_, err = net.verify(t.Context(), token, "https://api.example.com", "ES256")
		return parsed.Headers[0].KeyID, err
	}
	everyHour := time.NewTicker(hour)
	defer everyHour.Stop()

	// First rotation: update the mirror every hour.
	s.publish(t)
	oldKID, err := presentToken()
	if err != nil {
		t.Fatal(err)
	}
	s.Vault.Rotate(t, ring)
	rotatedAt := time.Now()
	for accepted := 0; accepted < newKeyTokens; <-everyHour.C {
		s.publish(t)
		kid, err := presentToken()
		if err != nil {
			t.Fatalf("%v after rotation, the cloud rejected key %s: %v", time.Since(rotatedAt), kid, err)
		}
		if kid != oldKID {
			accepted++
		}
		if time.Since(rotatedAt) > rotationTimeout {
			t.Fatal("the new key never started signing")
		}
	}

	// Second rotation: leave the mirror stale until the cloud rejects a token.
	alarms := func() float64 {
		return s.Signet(0).Metric(t, "signet_ring_alarms_total", `kind="copy_lags",ring="`+ring+`"`)
	}
	alarmsBefore := alarms()
	s.Vault.Rotate(t, ring)
	rotatedAt = time.Now()
	var alarmedAt time.Time
	for ; ; <-everyHour.C {
		if alarmedAt.IsZero() && alarms() > alarmsBefore {
			alarmedAt = time.Now()
		}
		if _, err := presentToken(); err != nil {
			break // the token was signed by the new key, which is not in the mirror
		}
		if time.Since(rotatedAt) > rotationTimeout {
			t.Fatal("the new key never started signing")
		}
	}
	if alarmedAt.IsZero() {
		t.Fatal("no alarm was raised before the cloud rejected a token")
	}
	// The alarm is due 12 hours (half of publish_delay) before the new key starts signing.
	// It can be up to 6 hours late, because Signet polls the mirror only every 6 hours.
	if leadTime := time.Since(alarmedAt); leadTime < 2*hour {
		t.Errorf("alarm was raised %.1f hours before the first rejection, want at least 2", leadTime.Seconds()/hour.Seconds())
	}
}
