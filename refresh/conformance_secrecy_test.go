package refresh_test

import (
	"crypto/rand"
	"encoding/base64"
	"strings"
	"time"

	"signet/refresh"
)

var secrecyTests = map[string]func(*fixture){
	"ModifiedTokensNeverReachRedis": modifiedTokens,
	"RedisContainsNoToken":          redisContainsNoToken,
	"MemoryDoesNotGrow":             memoryDoesNotGrow,
}

// wantInvalid checks that the cause of err is a malformed token, a forged token or a
// retired key.
func (f *fixture) wantInvalid(err error) {
	f.t.Helper()
	switch cause := causeOf(err); cause { //nolint:exhaustive // the other causes are for genuine tokens
	case refresh.CauseMalformed, refresh.CauseForged, refresh.CauseRetiredKey:
	default:
		f.t.Fatalf("got cause %q, want malformed, forged or retired_key", cause)
	}
}

// If a character is replaced, inserted or removed anywhere in a token, the store rejects
// the token without contacting Redis.
func modifiedTokens(f *fixture) {
	token, session := f.create()
	before := f.hooks.count()

	wantInvalid := func(text string) {
		f.t.Helper()
		if text == token { // the edit changed nothing
			return
		}

		_, _, err := f.refresh(text)
		f.wantInvalid(err)
		_, err = f.store.RevokeToken(f.ctx(), text, client, false)
		f.wantInvalid(err)

		_, err = f.store.Inspect(f.ctx(), text, client)
		f.wantInvalid(err)
	}

	for i := range len(token) {
		for _, c := range []string{"A", "B", "_", "=", "\n", " ", "\x00", "é"} {
			wantInvalid(token[:i] + c + token[i+1:]) // replaced
			wantInvalid(token[:i] + c + token[i:])   // inserted
		}
		wantInvalid(token[:i])               // prefix
		wantInvalid(token[i:])               // suffix
		wantInvalid(token[:i] + token[i+1:]) // removed

		otherCase := string(token[i] ^ 0x20)
		wantInvalid(token[:i] + otherCase + token[i+1:])
	}

	for _, text := range []string{"", "sgr_", token + token, "SGR_" + token[4:], session.SID, strings.Repeat("A", refresh.TokenLength)} {
		wantInvalid(text)
	}
	if sent := f.hooks.count() - before; sent != 0 {
		f.t.Fatalf("sent %d commands to Redis, want none", sent)
	}
	f.mustRefresh(token)
}

// storedStrings returns a session's record, the entries in its subject's index, and the
// Redis keys of the record and the index.
func (f *fixture) storedStrings(session refresh.Session) []string {
	f.t.Helper()
	index := subjectIndex(session.Subject)
	members, err := f.harness.Redis.ZRange(f.ctx(), index, 0, -1).Result()
	if err != nil {
		f.t.Fatalf("reading the index: %v", err)
	}
	return append(members, index, recordKey(session.SID), f.readRecord(f.t, session.SID))
}

// An attacker with read access to Redis must not be able to recover a token. The stored
// data must not contain any secret part of a token. In addition, no substring of the data
// may work as a token, whether it is used as is, prefixed with "sgr_" or base64-encoded.
func redisContainsNoToken(f *fixture) {
	session := newSession()
	session.Subject = f.uniqueName("alice")
	token, stored := f.createAs(f.t, session)
	for range 3 {
		token, _ = f.mustRefresh(token)
		f.mustRefresh(token) // the next iteration retries this refresh
	}
	raw, err := base64.RawURLEncoding.DecodeString(token[4:])
	if err != nil {
		f.t.Fatalf("decoding: %v", err)
	}
	family, mac := raw[3:19], raw[23:] // see the format in doc.go
	secrets := []string{
		string(family), string(mac), token[4:],
		base64.RawURLEncoding.EncodeToString(family),
		base64.StdEncoding.EncodeToString(family)[:21], // the characters that do not depend on the bytes after family
	}
	wantInvalid := func(text string) {
		f.t.Helper()
		_, err := f.store.Inspect(f.ctx(), text, client)
		f.wantInvalid(err)
	}
	const (
		prefix     = "sgr_"
		encodedLen = refresh.TokenLength - len(prefix)
		rawLen     = 55 // length in bytes before base64 encoding
	)

	for _, text := range f.storedStrings(stored) {
		for _, secret := range secrets {
			if strings.Contains(text, secret) {
				f.t.Fatalf("Redis contains part of a token")
			}
		}

		for i := range len(text) {
			rest := text[i:]
			if len(rest) >= refresh.TokenLength {
				wantInvalid(rest[:refresh.TokenLength])
			}
			if len(rest) >= encodedLen {
				wantInvalid(prefix + rest[:encodedLen])
			}
			if len(rest) >= rawLen {
				wantInvalid(prefix + base64.RawURLEncoding.EncodeToString([]byte(rest[:rawLen])))
			}
		}
	}
}

// typicalSession returns a session of the size that docs/operate/sizing.md assumes.
func (f *fixture) typicalSession() refresh.Session {
	return refresh.Session{
		ClientID: "webshop1", Subject: "user:" + rand.Text()[:16], Scope: "openid profile mail orders:get",
		Audience: []string{"https://api.example.com/orders"}, Label: "Firefox 131 on Linux", AuthTime: time.Unix(1_700_000_000, 0),
	}
}

// A session's memory usage does not grow as it is refreshed, and stays within the
// documented limit.
func memoryDoesNotGrow(f *fixture) {
	// Make the client's index large, since Redis encodes small sorted sets differently.
	for range 300 {
		f.createAs(f.t, f.typicalSession())
	}
	token, stored := f.createAs(f.t, f.typicalSession())
	refreshes := 100
	if f.harness.HasMemoryUsage {
		refreshes = 1000 // MEMORY USAGE only shows growth in whole allocator blocks
	}
	before := f.sessionMemory(stored)

	for range refreshes {
		next, _, err := f.refreshAs(f.ctx(), token, stored.ClientID)
		if err != nil {
			f.t.Fatalf("refreshing: %v", err)
		}
		token = next
	}

	after := f.sessionMemory(stored)
	f.t.Logf("a session uses %d bytes, including its share of both indexes; after %d refreshes it uses %d", before, refreshes, after)
	const (
		tolerance = 16  // bytes
		limit     = 600 // bytes, from docs/operate/sizing.md
	)

	if after > before+tolerance || after < before-tolerance {
		f.t.Fatalf("got %d bytes before and %d after %d refreshes, want no change", before, after, refreshes)
	}
	if after > limit {
		f.t.Fatalf("got %d bytes per session, want at most %d", after, limit)
	}
}

// sessionMemory returns the memory used by a session's record plus its share of both
// indexes. If the server does not support MEMORY USAGE, it returns the total length of the
// keys and values instead.
func (f *fixture) sessionMemory(session refresh.Session) int64 {
	f.t.Helper()
	if !f.harness.HasMemoryUsage {
		texts := append(f.storedStrings(session), clientIndex(session.ClientID), session.SID)
		return int64(len(strings.Join(texts, "")))
	}
	return f.memoryOf(recordKey(session.SID)) + f.memoryOfEntry(subjectIndex(session.Subject)) + f.memoryOfEntry(clientIndex(session.ClientID))
}

// memoryOfEntry returns the average memory per index entry, rounded up.
func (f *fixture) memoryOfEntry(index string) int64 {
	f.t.Helper()
	n, err := f.harness.Redis.ZCard(f.ctx(), index).Result()
	if err != nil || n == 0 {
		f.t.Fatalf("%s has %d entries, %v", index, n, err)
	}
	return (f.memoryOf(index) + n - 1) / n
}

func (f *fixture) memoryOf(key string) int64 {
	f.t.Helper()
	const samples = 0 // measure every element
	n, err := f.harness.Redis.MemoryUsage(f.ctx(), key, samples).Result()
	if err != nil {
		f.t.Fatalf("reading the memory usage of %s: %v", key, err)
	}
	return n
}
