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

// hmacOf returns HMAC-SHA256. The tests do not use the function of the package, which they test.
func hmacOf(key []byte, message string) []byte {
	h := hmac.New(sha256.New, key)
	h.Write([]byte(message))
	return h.Sum(nil)
}

// TestFormats creates a session and compares its token, sid and record with ones that are built
// here according to the comments in store.go and session.go.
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
		t.Errorf("token %s of %d characters, want %s of 78", token, len(token), wantToken)
	}

	// The sid: the first half of the family's SHA-256.
	sum := sha256.Sum256(family[:])
	sid := base64.RawURLEncoding.EncodeToString(sum[:16])
	if session.SID != sid || family.SID() != sid {
		t.Errorf("sid %s of the session and %s of the family, want %s", session.SID, family.SID(), sid)
	}
	if text := fmt.Sprint(family); strings.Contains(text, hex.EncodeToString(family[:])) {
		t.Errorf("a family is printed as %s, which reveals it", text)
	}

	// The record: head, seal and body.
	record, err := h.Redis.Get(t.Context(), "signet:s:"+sid).Result()
	if err != nil {
		t.Fatal(err)
	}
	body := bigEndian(createdAt, 6) + bigEndian(1700000000, 6) + `["login","user:alice","","","","https://api.example.com"]`
	seal := hmacOf(hmacOf(secret, "session seal"), fmt.Sprintf("1 %s %d %s", sid, absoluteEnd, body))
	wantRecord := head('a', 1) + string(seal) + body
	if record != wantRecord {
		t.Errorf("record\n%q, want\n%q", record, wantRecord)
	}
	// A server that does not know PEXPIRETIME answers an error. Then this is not tested.
	if at, err := h.Redis.PExpireTime(t.Context(), "signet:s:"+sid).Result(); err == nil && at.Milliseconds() != idleEnd {
		t.Errorf("the key ends at %d, want %d", at.Milliseconds(), idleEnd)
	}
}

// The times of the session in TestFormats, in ms. Its idle time is one hour, and its longest life
// three hours.
const (
	hour        = 3_600_000
	createdAt   = 1_800_000_000_123 // the time of the clock in startMiniredis
	idleEnd     = createdAt + hour
	absoluteEnd = createdAt + 3*hour
)

// head returns the head of a record, which is the part before the seal. The record is that of the session
// in TestFormats, but with the given status and generation.
func head(status byte, generation uint64) string {
	const macVersion, sealVersion, repeats = 1, 1, 0
	attempt := strings.Repeat("\x00", 16)
	return "1" + string(status) + bigEndian(generation, 4) + bigEndian(macVersion, 2) + attempt +
		bigEndian(createdAt, 6) + bigEndian(idleEnd, 6) + bigEndian(absoluteEnd, 6) + bigEndian(repeats, 1) + bigEndian(sealVersion, 2)
}

// bigEndian returns a number as big-endian bytes.
func bigEndian(n uint64, width int) string {
	return string(binary.BigEndian.AppendUint64(nil, n)[8-width:])
}

func TestNewFamily(t *testing.T) {
	t.Parallel()
	first, second := refresh.NewFamily(), refresh.NewFamily()
	const half = len(first) / 2
	if bytes.Equal(first[:half], second[:half]) || bytes.Equal(first[half:], second[half:]) {
		t.Errorf("the families %x and %x have a half in common", first, second)
	}
}

// TestOneTextOneToken: only one text is accepted for each token. This is not obvious, because several
// texts decode to the same bytes: base64 decoders ignore the spare bits of the last character.
func TestOneTextOneToken(t *testing.T) {
	t.Parallel()
	const alphabet = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_"
	rapid.Check(t, func(t *rapid.T) {
		const version, restLen = 1, 54 // the first byte of a token, and the number of bytes after it
		raw := append([]byte{version}, rapid.SliceOfN(rapid.Byte(), restLen, restLen).Draw(t, "raw")...)
		token := "sgr_" + base64.RawURLEncoding.EncodeToString(raw)
		if again, ok := refresh.Reparse(token); !ok || again != token {
			t.Fatalf("%q was not accepted", token)
		}

		// Try all 64 last characters. A token has 55 bytes, which are 440 bits: 73 characters with 6
		// bits each, and the last character with 2 bits. So there are 4 tokens that differ only in the
		// last character, and only 4 of the 64 texts may be accepted.
		accepted := 0
		for _, c := range alphabet {
			if _, ok := refresh.Reparse(token[:refresh.TokenLength-1] + string(c)); ok {
				accepted++
			}
		}
		if accepted != 4 {
			t.Fatalf("%d last characters accepted, want 4", accepted)
		}
	})
}

// FuzzParseToken: there is only one text for each token. So if a text is accepted as a token, parsing the
// text and encoding the result gives the same text.
func FuzzParseToken(f *testing.F) {
	// After the prefix, "AQ" begins a token of version 1, and "AA" one of version 0, which does not exist.
	f.Add("sgr_" + strings.Repeat("A", 74))
	f.Add("sgr_AQ" + strings.Repeat("A", 72))
	f.Add("sgr_AQ" + strings.Repeat("A", 71) + "B")
	f.Add("sgr_AQ" + strings.Repeat("A", 60) + "\n\n" + strings.Repeat("A", 10))
	f.Add("")
	f.Fuzz(func(t *testing.T, token string) {
		if again, ok := refresh.Reparse(token); ok && (again != token || len(token) != refresh.TokenLength) {
			t.Errorf("%q was accepted as %q", token, again)
		}
	})
}

// FuzzParseRecord: if a text is accepted as the record of an active session, parsing it and encoding
// the result gives the same text. The only exception is the byte "repeats", which parseRecord
// ignores.
func FuzzParseRecord(f *testing.F) {
	const repeats = 42 // the index of that byte
	// The head is followed by the seal, which has 32 bytes, and the body, which must not be empty.
	f.Add(head('a', 1))
	f.Add(head('a', 1) + strings.Repeat("s", 32) + "{}")
	f.Add(head('r', 0))
	f.Add(head('a', math.MaxUint32) + strings.Repeat("s", 33))
	f.Add("1a" + strings.Repeat("\xff", 80))
	f.Add(head('a', 1)[:repeats] + "\x01" + head('a', 1)[repeats+1:] + strings.Repeat("s", 33))
	f.Fuzz(func(t *testing.T, text string) {
		again, revoked, ok := refresh.ReparseRecord(text)
		if !ok || revoked {
			return
		}
		want := text[:repeats] + "\x00" + text[repeats+1:]
		if again != want {
			t.Errorf("%q was encoded again as %q, want %q", text, again, want)
		}
	})
}
