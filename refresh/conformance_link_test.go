package refresh_test

import (
	"context"
	"crypto/rand"
	"strings"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"signet/refresh"
	"signet/testutil/expect"
)

// linkTests cover the links from email addresses to subjects.
var linkTests = map[string]func(*fixture){
	"AddressFindsItsSubjects":      addressFindsSubjects,
	"EachLinkExpires":              eachLinkExpires,
	"SessionNeedsItsLinks":         sessionNeedsLinks,
	"LoginDoesNotWaitForLinkFirst": loginOverlapsLinks,
}

func linksKey(address string) string { return subjectIndex(strings.ToLower(address)) + ":email" }

func (f *fixture) uniqueAddress() string { return rand.Text() + "@example.com" }

func (f *fixture) wantSubjects(address string, want ...string) {
	f.t.Helper()
	got, err := f.store.Subjects(f.ctx(), address)
	f.must(err)
	expect.Equal(f.t, "subjects", got, want)
}

func addressFindsSubjects(f *fixture) {
	address, session := f.uniqueAddress(), newSession()
	_, stored := f.createAs(f.t, session)
	expect.Equal(f.t, "HasAddress without an address", stored.HasAddress, false)
	f.wantSubjects(address)

	session.Addresses = []string{f.uniqueAddress(), address}
	token, _ := f.createAs(f.t, session)
	f.must(f.store.Link(f.ctx(), "idp:1", []string{strings.ToLower(address)}, time.Minute)())
	f.wantSubjects(" "+strings.ToUpper(address)+"\r\n", "idp:1", subject)

	_, stored = f.mustRefresh(token)
	expect.Equal(f.t, "HasAddress after a refresh", stored.HasAddress, true)
	if record := f.readRecord(f.t, stored.SID); strings.Contains(record, "@example.com") {
		f.t.Errorf("the record has an address: %q", record)
	}
}

// An address that passes to a colleague stops selecting its former holder.
func eachLinkExpires(f *fixture) {
	address, session := f.uniqueAddress(), newSession()
	session.Addresses, session.ExpiresAt = []string{address}, f.serverNow().Add(12*time.Hour)
	f.createAs(f.t, session)
	f.must(f.store.Link(f.ctx(), subject, session.Addresses, time.Minute)()) // which must not shorten it

	key, want := linksKey(address), 12*time.Hour+refresh.HistoryPeriod
	expiry := time.UnixMilli(int64(f.harness.Redis.ZScore(f.ctx(), key, subject).Val()))
	for name, got := range map[string]time.Duration{"link": expiry.Sub(f.serverNow()), "key": f.harness.Redis.PTTL(f.ctx(), key).Val()} {
		if (got - want).Abs() > longTime {
			f.t.Errorf("the %s lasts %v, want %v", name, got, want)
		}
	}

	f.must(f.harness.Redis.ZIncrBy(f.ctx(), key, -float64((want + longTime).Milliseconds()), subject).Err())
	f.wantSubjects(address)
	f.must(f.store.Link(f.ctx(), "user:colleague", session.Addresses, time.Minute)())
	expect.Equal(f.t, "stored links", f.harness.Redis.ZRange(f.ctx(), key, 0, -1).Val(), []string{"user:colleague"})
}

func sessionNeedsLinks(f *fixture) {
	session := newSession()
	session.Subject, session.Addresses = f.uniqueName("alice"), []string{f.uniqueAddress()}
	f.must(f.harness.Redis.Set(f.ctx(), linksKey(session.Addresses[0]), "not a set", longTime).Err())

	_, _, err := f.store.Create(f.ctx(), refresh.NewFamily(), session)
	f.wantUnavailable(err)
	f.wantListed(session.Subject, nil)
}

// The links are written beside the indexes. They neither add a round trip to a login, nor hold up the
// commands that share one.
func loginOverlapsLinks(f *fixture) {
	indexed := make(chan struct{})
	release := sync.OnceFunc(func() { close(indexed) })
	f.hooks.intercept("", func(ctx context.Context, cmd redis.Cmder, next redis.ProcessHook) error {
		const keyArg = 3 // in "EVALSHA digest numkeys key ..."
		switch key, _ := cmd.Args()[keyArg].(string); {
		case key == subjectIndex(subject):
			release()
		case strings.HasSuffix(key, ":email"):
			select {
			case <-indexed:
			case <-ctx.Done(): // which fails the login
			}
		}
		return next(ctx, cmd)
	})

	session := newSession()
	session.Addresses = []string{f.uniqueAddress()}
	f.createAs(f.t, session)
	f.wantSubjects(session.Addresses[0], subject)
}
