package assertion_test

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"signet/testutil/expect"
)

// After an idle period, a cached token waits for its issuer's keys. The clients file is reloaded
// at the moment when the Verifier finds that out.
func TestCachedTokenSeesReloadDuringKeyFetch(t *testing.T) {
	t.Parallel()
	key := newKeyPair(t, "1")
	server := newKeyServer(t, jwkSet(t, key))
	now := time.Now()
	var onClockRead atomic.Pointer[func()]
	v, reload := newReloadableVerifier(t, server.clientsFile(""), withClock(func() time.Time {
		if f := onClockRead.Swap(nil); f != nil {
			(*f)()
		}
		return now
	}))
	token := key.sign(t, server.jobClaims(now))
	if _, err := v.Verify(t.Context(), token, ""); err != nil {
		t.Fatal(err)
	}

	now = now.Add(time.Hour)
	onClockRead.Store(new(func() {
		reload(strings.Replace(server.clientsFile(""), "id: deploy", "id: deploy, enabled: false", 1))
	}))
	auth, err := v.Verify(t.Context(), token, "")
	if err != nil {
		t.Fatal(err)
	}

	expect.Equal(t, "Disabled", auth.Client.Disabled, true)
}
