package refresh_test

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"signet/refresh"
	"signet/testutil/expect"
)

// indexTests cover the per-subject and per-client session indexes.
var indexTests = map[string]func(*fixture){
	"ListsBySubject":                listsBySubject,
	"RevokesBySubject":              revokesBySubject,
	"RevokesBySubjectWithoutKeys":   revokesWithoutKeys,
	"RevokesSessionBeingCreated":    revokesSessionBeingCreated,
	"IndexIsWrittenBeforeRecord":    indexIsWrittenFirst,
	"IndexIsPrunedAndExpires":       indexIsPruned,
	"IndexDropsOrphans":             indexDropsOrphans,
	"FailedLoginCountsUntilListed":  failedLoginCountsUntilListed,
	"PrunesByClientIdleTimeout":     func(f *fixture) { prunesByShortestTimeout(f, 24*time.Hour, time.Hour, 48*time.Hour) },
	"PrunesByClientAbsoluteTimeout": func(f *fixture) { prunesByShortestTimeout(f, 24*time.Hour, 24*time.Hour, time.Hour) },
	"PrunesByDefaultIdleTimeout":    func(f *fixture) { prunesByShortestTimeout(f, time.Hour, 24*time.Hour, 48*time.Hour) },
	"ForgedIndexEntriesAreHarmless": forgedEntries,
}

// uniqueName returns a subject or client name that no other test on the server uses.
func (f *fixture) uniqueName(name string) string { return "user:" + name + ":" + rand.Text() }

// hashTag computes the Redis Cluster hash tag for a subject or client, independently of the
// store.
func hashTag(name string) string {
	sum := sha256.Sum256([]byte(name))
	return "{" + base64.RawURLEncoding.EncodeToString(sum[:])[:22] + "}"
}

func subjectIndex(subject string) string { return "signet:u:" + hashTag(subject) }

func clientIndex(client string) string { return "signet:c:" + hashTag(client) }

// login creates n sessions for subject.
func (f *fixture) login(subject string, n int) (tokens, sids []string) {
	f.t.Helper()
	for range n {
		session := newSession()
		session.Subject = subject
		token, stored := f.createAs(f.t, session)
		tokens = append(tokens, token)
		sids = append(sids, stored.SID)
	}
	return tokens, sids
}

// wantListed checks that List returns exactly the given session IDs for subject, in any
// order.
func (f *fixture) wantListed(subject string, want []string) {
	f.t.Helper()
	owner := refresh.Owner{Subject: subject}
	sessions, _, err := f.store.List(f.ctx(), refresh.ListRequest{Owner: owner, Limit: refresh.MaxLimit})
	if err != nil {
		f.t.Fatalf("listing: %v", err)
	}
	got := make([]string, len(sessions))
	for i, s := range sessions {
		expect.Equal(f.t, "listed Subject", s.Subject, subject)
		expect.Equal(f.t, "listed ClientID", s.ClientID, client)
		if s.Label == "" {
			f.t.Fatalf("listed session %s has no Label", s.SID)
		}
		if s.ExpiresAt.IsZero() {
			f.t.Fatalf("listed session %s has no ExpiresAt", s.SID)
		}
		got[i] = s.SID
	}
	slices.Sort(got)
	if want := slices.Sorted(slices.Values(want)); !slices.Equal(got, want) {
		f.t.Fatalf("listed %v, want %v", got, want)
	}
}

// List returns one subject's sessions, whether or not they have been refreshed, and omits
// revoked sessions.
func listsBySubject(f *fixture) {
	alice, bob := f.uniqueName("alice"), f.uniqueName("bob")
	tokens, sids := f.login(alice, 3)
	_, bobSIDs := f.login(bob, 1)
	f.wantListed(alice, sids)
	f.wantListed(bob, bobSIDs)
	f.wantListed(f.uniqueName("nobody"), nil)
	f.mustRefresh(tokens[0])
	f.wantListed(alice, sids)
	if _, err := f.store.Revoke(f.ctx(), sids[1], refresh.Owner{}); err != nil {
		f.t.Fatalf("revoking: %v", err)
	}
	f.wantListed(alice, []string{sids[0], sids[2]})
}

// RevokeAll revokes and counts a subject's active sessions. Other subjects are unaffected,
// and the subject can log in again immediately.
func revokesBySubject(f *fixture) {
	alice, bob := f.uniqueName("alice"), f.uniqueName("bob")
	const sessions = 510 // more than one batch
	tokens, sids := f.login(alice, sessions)
	bobTokens, _ := f.login(bob, 1)
	if _, err := f.store.Revoke(f.ctx(), sids[0], refresh.Owner{}); err != nil {
		f.t.Fatalf("revoking: %v", err)
	}
	f.revokeAll(refresh.Owner{Subject: alice}, sessions-1)
	f.revokeAll(refresh.Owner{Subject: alice}, 0)
	for _, token := range tokens {
		f.wantRejected(token, refresh.CauseRevoked)
	}
	f.wantListed(alice, nil)
	f.mustRefresh(bobTokens[0])

	newTokens, newSIDs := f.login(alice, 1)
	f.mustRefresh(newTokens[0])
	f.wantListed(alice, newSIDs)
}

// RevokeAll works while the MAC keys are unavailable.
func revokesWithoutKeys(f *fixture) {
	alice := f.uniqueName("alice")
	tokens, _ := f.login(alice, 2)
	f.keys.SetDown(true)
	f.revokeAll(refresh.Owner{Subject: alice}, 2)
	f.keys.SetDown(false)
	f.wantRejected(tokens[0], refresh.CauseRevoked)
	f.wantRejected(tokens[1], refresh.CauseRevoked)
}

// beforeRecordWrite arranges for fn to be called when the next session is created, after its
// index entries are written but before its record is written.
func (f *fixture) beforeRecordWrite(fn func()) {
	const keyArg = 3 // in "EVALSHA digest numkeys key ..."
	f.hooks.intercept("", func(ctx context.Context, cmd redis.Cmder, next redis.ProcessHook) error {
		key, _ := cmd.Args()[keyArg].(string)
		if strings.HasPrefix(key, recordKey("")) {
			f.hooks.stopIntercepting()
			fn()
		}
		return next(ctx, cmd)
	})
}

// If RevokeAll runs after a login has written its index entries but before the login writes
// its record, the login succeeds. However, the new session is already revoked.
func revokesSessionBeingCreated(f *fixture) {
	for i := range numOwnerKinds { // by subject, by client, and by both
		session := newSession()
		session.Subject, session.ClientID = f.uniqueName("alice"), f.uniqueName("client")
		f.beforeRecordWrite(func() {
			if _, _, err := f.store.RevokeAll(f.ctx(), ownersOf(session)[i]); err != nil {
				f.t.Errorf("revoking: %v", err)
			}
		})
		token, stored := f.createAs(f.t, session)
		_, _, err := f.refreshAs(f.ctx(), token, session.ClientID)
		f.wantCause(err, refresh.CauseRevoked)
		f.wantDenied(accessToken(stored))
	}
}

// A session is added to both indexes before its record is stored.
func indexIsWrittenFirst(f *fixture) {
	session := newSession()
	session.Subject, session.ClientID = f.uniqueName("alice"), f.uniqueName("client")
	var entries []int64
	f.beforeRecordWrite(func() {
		for _, key := range []string{subjectIndex(session.Subject), clientIndex(session.ClientID)} {
			entries = append(entries, f.harness.Redis.ZCard(f.ctx(), key).Val())
		}
	})
	f.createAs(f.t, session)
	if !slices.Equal(entries, []int64{1, 1}) {
		f.t.Fatalf("got %v index entries when the record was stored, want one in each index", entries)
	}
}

// Expired sessions drop out of the list, and the index itself expires with its last session.
func indexIsPruned(f *fixture) {
	setLifetime := func(d time.Duration) { f.configure(func(c *refresh.Config) { c.Idle, c.Absolute = d, d }) }
	alice := f.uniqueName("alice")
	key := subjectIndex(alice)
	setLifetime(f.harness.TimeUnit)
	f.login(alice, 3)
	setLifetime(2 * f.harness.TimeUnit)
	_, longLived := f.login(alice, 1)

	f.harness.Advance(f.harness.TimeUnit)
	f.wantListed(alice, longLived)
	if ttl := f.harness.Redis.PTTL(f.ctx(), key).Val(); ttl <= 0 || ttl > 2*f.harness.TimeUnit {
		f.t.Fatalf("got index TTL %v, want at most %v", ttl, 2*f.harness.TimeUnit)
	}

	_, last := f.login(alice, 1)
	f.wantListed(alice, append(longLived, last...))
	const margin = 5 * time.Millisecond // Redis deletes a key shortly after it expires
	f.harness.Advance(2*f.harness.TimeUnit + margin)
	if n := f.harness.Redis.Exists(f.ctx(), key).Val(); n != 0 {
		f.t.Fatalf("the index outlived its last session")
	}
}

// List removes old index entries that have no record. It keeps recent entries, because
// their logins may still be in progress. Once those entries are old enough, a later login
// removes them.
func indexDropsOrphans(f *fixture) {
	const idle = 5 * time.Minute
	f.configure(func(c *refresh.Config) { c.Idle = idle })
	alice := f.uniqueName("alice")
	key := subjectIndex(alice)
	countEntries := func() int64 { return f.harness.Redis.ZCard(f.ctx(), key).Val() }
	backdate := func(sids []string, d time.Duration) {
		for _, sid := range sids {
			if err := f.harness.Redis.ZIncrBy(f.ctx(), key, -float64(d.Milliseconds()), sid).Err(); err != nil {
				f.t.Fatalf("backdating an index entry: %v", err)
			}
		}
	}

	_, recent := f.login(alice, 2)
	_, old := f.login(alice, 3)
	backdate(old, 2*time.Minute) // exceeds the one minute allowed for storing a record
	for _, sid := range slices.Concat(recent, old) {
		f.harness.Redis.Del(f.ctx(), recordKey(sid))
	}
	f.wantListed(alice, nil)
	if n := countEntries(); n != 2 {
		f.t.Fatalf("got %d entries after List, want the 2 recent ones", n)
	}

	backdate(recent, idle+time.Minute) // a login only prunes entries older than the idle timeout
	_, newSIDs := f.login(alice, 1)
	if n := countEntries(); n != 1 {
		f.t.Fatalf("got %d entries after a login, want only the new session", n)
	}
	f.wantListed(alice, newSIDs)
}

// A login that times out between its index entry and its record takes memory, so it counts
// against the client's quota.
func failedLoginCountsUntilListed(f *fixture) {
	session := newSession()
	session.ClientID = f.uniqueName("client")
	f.createAs(f.t, session)
	failed := redis.Z{Member: refresh.NewFamily().SID(), Score: float64(f.serverNow().Add(-2 * time.Minute).UnixMilli())}
	if err := f.harness.Redis.ZAdd(f.ctx(), clientIndex(session.ClientID), failed).Err(); err != nil {
		f.t.Fatalf("adding an index entry: %v", err)
	}
	count := func() int {
		n, err := f.store.CountStarted(f.ctx(), session.ClientID, f.serverNow().Add(-time.Hour))
		if err != nil {
			f.t.Fatalf("counting: %v", err)
		}
		return n
	}
	expect.Equal(f.t, "count before listing", count(), 2)

	request := refresh.ListRequest{Owner: refresh.Owner{ClientID: session.ClientID}, Limit: refresh.MaxLimit}
	if _, _, err := f.store.List(f.ctx(), request); err != nil {
		f.t.Fatalf("listing: %v", err)
	}

	expect.Equal(f.t, "count after listing", count(), 1)
}

// A login prunes all three kinds of index by the shortest of the timeouts, which must be an hour.
// An equally old entry stays if its session still exists.
func prunesByShortestTimeout(f *fixture, defaultIdle, idle, absolute time.Duration) {
	session := newSession()
	session.Subject, session.ClientID = f.uniqueName("alice"), f.uniqueName("client")
	session.ExpiresAt = f.serverNow().Add(absolute)
	login := refresh.Login{Names: []string{f.uniqueName("login")}, SignedAt: f.serverNow()}
	f.configure(func(c *refresh.Config) {
		c.Idle = defaultIdle
		c.PolicyFor = func(id string) refresh.SessionPolicy {
			if id == session.ClientID {
				return refresh.SessionPolicy{Idle: idle}
			}
			return refresh.SessionPolicy{Idle: c.Idle}
		}
	})
	_, live := f.createAs(f.t, session)
	keys := []string{clientIndex(session.ClientID), subjectIndex(session.Subject), subjectIndex(login.Names[0])}
	start := float64(f.serverNow().Add(-2 * time.Hour).UnixMilli())
	for _, key := range keys {
		entries := []redis.Z{{Score: start, Member: live.SID}, {Score: start, Member: refresh.NewFamily().SID()}}
		if err := f.harness.Redis.ZAdd(f.ctx(), key, entries...).Err(); err != nil {
			f.t.Fatalf("adding old entries: %v", err)
		}
	}

	_, newest := f.createAs(f.t, session)
	if _, err := f.store.AddLogin(f.ctx(), &newest, login); err != nil {
		f.t.Fatalf("adding a login: %v", err)
	}
	for _, key := range keys {
		if got, want := f.harness.Redis.ZRange(f.ctx(), key, 0, -1).Val(), []string{live.SID, newest.SID}; !slices.Equal(got, want) {
			f.t.Errorf("%s: got entries %v, want %v", key, got, want)
		}
	}
}

// An attacker with write access to Redis adds entries with impossible scores to Bob's
// index. The entries are Alice's session ID, malformed IDs and an ID that has no record.
// They must not affect either Bob or Alice.
func forgedEntries(f *fixture) {
	alice, bob := f.uniqueName("alice"), f.uniqueName("bob")
	aliceTokens, aliceSIDs := f.login(alice, 1)
	_, bobSIDs := f.login(bob, 1)
	forge := func(member string, score float64) {
		if err := f.harness.Redis.ZAdd(f.ctx(), subjectIndex(bob), redis.Z{Score: score, Member: member}).Err(); err != nil {
			f.t.Fatalf("forging an entry: %v", err)
		}
	}
	for _, member := range []string{aliceSIDs[0], "nonsense", "*", refresh.Family{7}.SID()} {
		forge(member, 9e15) // far in the future
		// A member has only one score, so vary the member.
		forge(member+"!", 1)
		forge(member+"?", math.Inf(-1))
		forge(member+"#", math.Inf(1))
	}
	f.wantListed(bob, bobSIDs)
	f.login(bob, 1)
	f.revokeAll(refresh.Owner{Subject: bob}, 2)
	f.mustRefresh(aliceTokens[0])
}
