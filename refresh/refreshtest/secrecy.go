package refreshtest

import (
	"crypto/rand"
	"encoding/base64"
	"strings"
	"time"

	"signet/refresh"
)

var secrecyTests = map[string]func(*fixture){
	"ChangedTokensNeverReachRedis": changedTokens,
	"RedisContainsNoToken":         redisContainsNoToken,
	"MemoryDoesNotGrow":            memoryDoesNotGrow,
}

// wantInvalid fails the test unless err refuses a text that is no token of Signet's.
func (f *fixture) wantInvalid(err error) {
	f.t.Helper()
	switch cause := causeOf(err); cause { //nolint:exhaustive // the other causes are for genuine tokens
	case refresh.CauseMalformed, refresh.CauseForged, refresh.CauseRetiredKey:
	default:
		f.t.Fatalf("cause %q, want that the text is malformed, forged or of an unknown key", cause)
	}
}

// changedTokens: characters of a token are replaced, inserted and removed at every position. Each
// changed token is refused, without a command to Redis.
func changedTokens(f *fixture) {
	token, session := f.create()
	before := f.hooks.count()
	wantInvalid := func(text string) {
		f.t.Helper()
		if text == token { // the new character was the same as the old one
			return
		}
		_, _, err := f.refresh(text)
		f.wantInvalid(err)
		_, err = f.store.RevokeToken(f.ctx(), text, client)
		f.wantInvalid(err)
		_, err = f.store.Inspect(f.ctx(), text, client)
		f.wantInvalid(err)
	}
	for i := range len(token) {
		for _, c := range []string{"A", "B", "_", "=", "\n", " ", "\x00", "é"} {
			wantInvalid(token[:i] + c + token[i+1:]) // replaced
			wantInvalid(token[:i] + c + token[i:])   // inserted
		}
		wantInvalid(token[:i])               // the end is missing
		wantInvalid(token[i:])               // the beginning is missing
		wantInvalid(token[:i] + token[i+1:]) // one character is missing
		otherCase := string(token[i] ^ 0x20)
		wantInvalid(token[:i] + otherCase + token[i+1:])
	}
	for _, text := range []string{"", "sgr_", token + token, "SGR_" + token[4:], session.SID, strings.Repeat("A", refresh.TokenLength)} {
		wantInvalid(text)
	}
	if sent := f.hooks.count() - before; sent != 0 {
		f.t.Fatalf("%d commands went to Redis, want none", sent)
	}
	f.mustRefresh(token)
}

// textsInRedis returns what Redis stores about a session: its record, the entries of its subject's
// index, and the keys of both.
func (f *fixture) textsInRedis(session refresh.Session) []string {
	f.t.Helper()
	index := subjectIndex(session.Subject)
	members, err := f.harness.Redis.ZRange(f.ctx(), index, 0, -1).Result()
	if err != nil {
		f.t.Fatalf("reading the index: %v", err)
	}
	return append(members, index, recordKey(session.SID), f.readRecord(f.t, session.SID))
}

// redisContainsNoToken: somebody who can read Redis must not get a token. The texts in Redis contain
// no secret part of a token. Also, no piece of these texts is a token. The test tries every piece of
// the right length: as a whole token, as a token without its prefix, and as the bytes of a token
// before base64.
func redisContainsNoToken(f *fixture) {
	session := newSession()
	session.Subject = f.uniqueName("alice")
	token, stored := f.createAs(f.t, session)
	for range 3 {
		token, _ = f.mustRefresh(token)
		f.mustRefresh(token) // the next round repeats this refresh
	}
	raw, err := base64.RawURLEncoding.DecodeString(token[4:])
	if err != nil {
		f.t.Fatalf("decoding: %v", err)
	}
	family, mac := raw[3:19], raw[23:] // see the format in store.go
	secrets := []string{
		string(family), string(mac), token[4:],
		base64.RawURLEncoding.EncodeToString(family),
		base64.StdEncoding.EncodeToString(family)[:21], // the characters that do not depend on what follows
	}
	wantInvalid := func(text string) {
		f.t.Helper()
		_, err := f.store.Inspect(f.ctx(), text, client)
		f.wantInvalid(err)
	}
	const (
		prefix     = "sgr_"
		encodedLen = refresh.TokenLength - len(prefix)
		rawLen     = 55 // bytes before base64
	)
	for _, text := range f.textsInRedis(stored) {
		for _, secret := range secrets {
			if strings.Contains(text, secret) {
				f.t.Fatalf("Redis contains a part of a token")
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

// typicalSession returns a session of ordinary size. docs/performance.md says how much memory such a
// session takes.
func (f *fixture) typicalSession() refresh.Session {
	return refresh.Session{
		ClientID: "webshop1", Subject: "user:" + rand.Text()[:16], Scope: "openid profile mail orders:rea",
		Audience: []string{"https://api.example.com/orders"}, Label: "Firefox 131 on Linux", AuthTime: time.Unix(1_700_000_000, 0),
	}
}

// memoryDoesNotGrow: a session takes as much memory in Redis after many refreshes as before, and
// no more than docs/performance.md promises.
func memoryDoesNotGrow(f *fixture) {
	// Redis stores a large sorted set in another way than a small one. So that the client's index
	// is large, the client gets many sessions.
	for range 300 {
		f.createAs(f.t, f.typicalSession())
	}
	token, stored := f.createAs(f.t, f.typicalSession())
	refreshes := 100
	if f.harness.Memory {
		refreshes = 1000 // MEMORY USAGE only shows growth by a whole block of the allocator
	}
	before := f.bytesOf(stored)
	for range refreshes {
		next, _, err := f.refreshAs(f.ctx(), token, stored.ClientID)
		if err != nil {
			f.t.Fatalf("refreshing: %v", err)
		}
		token = next
	}
	after := f.bytesOf(stored)
	f.t.Logf("bytes of a session with its share of both indexes: %d, after %d refreshes %d", before, refreshes, after)
	const (
		tolerance = 16  // bytes
		limit     = 600 // bytes, from docs/performance.md
	)
	if after > before+tolerance || after < before-tolerance {
		f.t.Fatalf("%d bytes before, %d after %d refreshes, want the same", before, after, refreshes)
	}
	if after > limit {
		f.t.Fatalf("%d bytes a session, want at most %d", after, limit)
	}
}

// bytesOf returns the memory that a session takes in Redis: that of its record, and its share of the
// indexes of its subject and its client. If the server does not support MEMORY USAGE, bytesOf returns
// the length of the keys and values instead.
func (f *fixture) bytesOf(session refresh.Session) int64 {
	f.t.Helper()
	if !f.harness.Memory {
		texts := append(f.textsInRedis(session), clientIndex(session.ClientID), session.SID)
		return int64(len(strings.Join(texts, "")))
	}
	return f.memoryOf(recordKey(session.SID)) + f.memoryOfEntry(subjectIndex(session.Subject)) + f.memoryOfEntry(clientIndex(session.ClientID))
}

// memoryOfEntry returns the average memory of an index's entries, rounded up.
func (f *fixture) memoryOfEntry(index string) int64 {
	f.t.Helper()
	n, err := f.harness.Redis.ZCard(f.ctx(), index).Result()
	if err != nil || n == 0 {
		f.t.Fatalf("%s has %d entries, %v", index, n, err)
	}
	return (f.memoryOf(index) + n - 1) / n
}

// memoryOf returns the memory of a key.
func (f *fixture) memoryOf(key string) int64 {
	f.t.Helper()
	const samples = 0 // 0 = measure all elements, not just a few
	n, err := f.harness.Redis.MemoryUsage(f.ctx(), key, samples).Result()
	if err != nil {
		f.t.Fatalf("asking for the memory of %s: %v", key, err)
	}
	return n
}
