package refresh

import (
	"encoding/json"
	"testing"
	"time"

	"signet/testutil/expect"
)

// Sessions outlast releases, so this body must keep its meaning.
func TestStoredBody(t *testing.T) {
	const body = "\x00\x00\x00\x00\x03\xe8" + "\x00\x00\x00\x00\x00\x02" +
		`["portal","idp:alice","read","thumbprint","Firefox\n1000.name\nadmitted\n{\"sub\":\"support\"}\nes\n3m0s\nd","api"] `
	epoch := time.UnixMilli(0).UTC()
	want := Session{
		SID:           "sid",
		ClientID:      "portal",
		Subject:       "idp:alice",
		CreatedAt:     epoch.Add(time.Second),
		LastUsedAt:    epoch,
		IdleExpiresAt: epoch,
		ExpiresAt:     epoch,
		Scope:         "read",
		Audience:      []string{"api"},
		Label:         "Firefox",
		AuthTime:      epoch.Add(2 * time.Second),
		BoundKey:      "thumbprint",
		Login:         "1000.name",
		Admission:     "admitted",
		Actor:         json.RawMessage(`{"sub":"support"}`),
		Ring:          "es",
		TTL:           3 * time.Minute,
		HasDetails:    true,
		BoundLate:     true,
	}

	got, err := (&record{body: []byte(body)}).session("sid")
	if err != nil {
		t.Fatal(err)
	}
	expect.Equal(t, "session", got, want)
}
