package refresh_test

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"signet/refresh"
	"signet/refresh/refreshtest"
)

// hmacOf computes HMAC-SHA256 independently of the package under test.
func hmacOf(key []byte, message string) []byte {
	h := hmac.New(sha256.New, key)
	h.Write([]byte(message))
	return h.Sum(nil)
}

// TestFormats checks the token, session ID (sid) and record against the formats documented
// in doc.go and session.go.
func TestFormats(t *testing.T) {
	t.Parallel()
	h := startMiniredis(t)
	keys := refreshtest.NewKeys()
	store := refreshtest.New(refresh.Config{Redis: h.Redis, Keys: keys, Idle: time.Hour, Absolute: 3 * time.Hour, Now: h.Now})
	family := refresh.Family(bytes.Repeat([]byte{0xfb}, 16))
	token, session, err := store.Create(t.Context(), family, refresh.Session{
		ClientID: "login", Subject: "user:alice", Audience: []string{"https://api.example.com"}, AuthTime: time.Unix(1_700_000_000, 0),
	})
	if err != nil {
		t.Fatal(err)
	}
	version, secret, err := keys.Current()
	if err != nil || version != 1 {
		t.Fatal(version, err)
	}

	// The token: format version, MAC key version, family and generation, followed by their MAC.
	signed := "\x01" + "\x00\x01" + strings.Repeat("\xfb", 16) + "\x00\x00\x00\x01"
	mac := hmacOf(hmacOf(secret, "refresh token"), signed)
	wantToken := "sgr_" + base64.RawURLEncoding.EncodeToString([]byte(signed+string(mac)))
	if token != wantToken || len(token) != 78 {
		t.Errorf("got token %s (length %d), want %s (length 78)", token, len(token), wantToken)
	}

	// The sid: the first half of the family's SHA-256 hash.
	sum := sha256.Sum256(family[:])
	sid := base64.RawURLEncoding.EncodeToString(sum[:16])
	if session.SID != sid || family.SID() != sid {
		t.Errorf("got session sid %s and family sid %s, want %s", session.SID, family.SID(), sid)
	}
	if text := fmt.Sprint(family); strings.Contains(text, hex.EncodeToString(family[:])) {
		t.Errorf("printing a family reveals it: %s", text)
	}

	// The record: header, MAC and body.
	record, err := h.Redis.Get(t.Context(), "signet:s:"+sid).Result()
	if err != nil {
		t.Fatal(err)
	}
	body := bigEndian(createdAt, 6) + bigEndian(1700000000, 6) + `["login","user:alice","","","","https://api.example.com"]`
	tag := hmacOf(hmacOf(secret, "session seal"), fmt.Sprintf("1 %s %d %s", sid, absoluteExpiry, body))
	wantRecord := header('a', 1) + string(tag) + body
	if record != wantRecord {
		t.Errorf("got record\n%q, want\n%q", record, wantRecord)
	}
	// Skip this check if the server does not support PEXPIRETIME.
	if at, err := h.Redis.PExpireTime(t.Context(), "signet:s:"+sid).Result(); err == nil && at.Milliseconds() != idleExpiry {
		t.Errorf("key expires at %d, want %d", at.Milliseconds(), idleExpiry)
	}
}

// Timestamps of the session in TestFormats, in milliseconds.
const (
	hour           = 3_600_000
	createdAt      = 1_800_000_000_123 // startMiniredis's initial time
	idleExpiry     = createdAt + hour
	absoluteExpiry = createdAt + 3*hour
)

// header returns the record header for the TestFormats session, with the given status and
// generation.
func header(status byte, generation uint64) string {
	const macVersion, recordKeyVersion, unused = 1, 1, 0
	attempt := strings.Repeat("\x00", 16)
	return "1" + string(status) + bigEndian(generation, 4) + bigEndian(macVersion, 2) + attempt +
		bigEndian(createdAt, 6) + bigEndian(idleExpiry, 6) + bigEndian(absoluteExpiry, 6) + bigEndian(unused, 1) + bigEndian(recordKeyVersion, 2)
}

func bigEndian(n uint64, width int) string {
	return string(binary.BigEndian.AppendUint64(nil, n)[8-width:])
}

func TestNewFamily(t *testing.T) {
	t.Parallel()
	first, second := refresh.NewFamily(), refresh.NewFamily()
	const half = len(first) / 2
	if bytes.Equal(first[:half], second[:half]) || bytes.Equal(first[half:], second[half:]) {
		t.Errorf("families %x and %x have the same first or second half", first, second)
	}
}

// Each token has exactly one accepted encoding, even though base64 decoders ignore the
// trailing bits of the last character.
func TestTokenEncodingIsCanonical(t *testing.T) {
	t.Parallel()
	const alphabet = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_"
	rapid.Check(t, func(t *rapid.T) {
		const version, restLen = 1, 54 // the version byte, and the number of bytes that follow it
		raw := append([]byte{version}, rapid.SliceOfN(rapid.Byte(), restLen, restLen).Draw(t, "raw")...)
		token := "sgr_" + base64.RawURLEncoding.EncodeToString(raw)
		if encoded, ok := refresh.Reparse(token); !ok || encoded != token {
			t.Fatalf("%q was not accepted", token)
		}

		// A token's 440 bits fill 73 characters plus 2 bits of the last character, so only
		// 4 of the 64 possible last characters are canonical.
		accepted := 0
		for _, c := range alphabet {
			if _, ok := refresh.Reparse(token[:refresh.TokenLength-1] + string(c)); ok {
				accepted++
			}
		}
		if accepted != 4 {
			t.Fatalf("accepted %d values for the last character, want 4", accepted)
		}
	})
}

// Any accepted token must round-trip exactly.
func FuzzParseToken(f *testing.F) {
	// "AQ" encodes version 1. "AA" encodes version 0, which does not exist.
	f.Add("sgr_" + strings.Repeat("A", 74))
	f.Add("sgr_AQ" + strings.Repeat("A", 72))
	f.Add("sgr_AQ" + strings.Repeat("A", 71) + "B")
	f.Add("sgr_AQ" + strings.Repeat("A", 60) + "\n\n" + strings.Repeat("A", 10))
	f.Add("")
	f.Fuzz(func(t *testing.T, token string) {
		if encoded, ok := refresh.Reparse(token); ok && (encoded != token || len(token) != refresh.TokenLength) {
			t.Errorf("%q was accepted as %q", token, encoded)
		}
	})
}

// Any active record that parses must round-trip, except for its unused byte, which
// parseRecord ignores.
func FuzzParseRecord(f *testing.F) {
	const unusedOffset = 42
	// The header is followed by a 32-byte MAC and a non-empty body.
	f.Add(header('a', 1))
	f.Add(header('a', 1) + strings.Repeat("s", 32) + "{}")
	f.Add(header('r', 0))
	f.Add(header('a', math.MaxUint32) + strings.Repeat("s", 33))
	f.Add("1a" + strings.Repeat("\xff", 80))
	f.Add(header('a', 1)[:unusedOffset] + "\x01" + header('a', 1)[unusedOffset+1:] + strings.Repeat("s", 33))
	f.Fuzz(func(t *testing.T, text string) {
		encoded, revoked, ok := refresh.ReparseRecord(text)
		if !ok || revoked {
			return
		}
		want := text[:unusedOffset] + "\x00" + text[unusedOffset+1:]
		if encoded != want {
			t.Errorf("%q was re-encoded as %q, want %q", text, encoded, want)
		}
	})
}
