package redisstate

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"signet/internal/waiting"
)

// ClientCredential names one secret, key or issuer of workloads of a client.
type ClientCredential struct{ Client, Credential string }

// ClientUse says when a client has proved its identity, and from which address.
type ClientUse struct {
	At   time.Time
	From string
}

// ClientUses has the last use of each credential of each client, over all replicas.
//
// A replica collects uses in memory, so that no request waits for Redis. It stores a use within a second, but that of
// one credential only once a minute: else thousands of busy clients at each of many replicas would keep Redis busy.
type ClientUses struct {
	namespace

	logger *slog.Logger

	mu       sync.Mutex
	unstored map[ClientCredential]ClientUse
}

// The keys begin with seen:, which deploy/redis/users.acl has always allowed. The value is "MILLISECONDS ADDRESS".
func (u *ClientUses) key(c ClientCredential) string {
	return u.prefix + "seen:client:" + c.Client + " " + c.Credential
}

// The value is the time, in milliseconds, at which a replica has first stored uses.
func (u *ClientUses) sinceKey() string { return u.prefix + "seen:clients-since" }

// UseDelay is the time after which Redis has the first use of a credential, unless a replica is overloaded.
const UseDelay = 1200 * time.Millisecond

// usesAtOnce is the most commands in one request to Redis.
const usesAtOnce = 500

// maxUseAhead is how far in the future a use may lie by a wrong clock. A later one counts as none.
const maxUseAhead = time.Hour

const storeUseScript = `
-- ARGV[1] the time of the use   ARGV[2] its address   ARGV[3] the latest time that counts   ARGV[4] how long to keep it
local before = tonumber(string.match(redis.call('GET', KEYS[1]) or '', '^%d+') or '0')
if before <= tonumber(ARGV[1]) or before > tonumber(ARGV[3]) then
  redis.call('SET', KEYS[1], ARGV[1] .. ' ' .. ARGV[2], 'PX', ARGV[4])
end
return 1`

// Record notes a use that happens now.
func (u *ClientUses) Record(client, credential, from string) {
	use := ClientUse{At: time.Now(), From: from}
	u.mu.Lock()
	defer u.mu.Unlock()
	u.unstored[ClientCredential{client, credential}] = use
}

// Run stores the uses until ctx ends, and then once more. It returns nil.
func (u *ClientUses) Run(ctx context.Context) error {
	outage := waiting.Outage{
		Begins: "the last uses of clients cannot be stored; they are stored later",
		Ends:   "the last uses of clients are stored again",
	}
	const secondsAMinute = 60
	var stored map[ClientCredential]bool // in this minute
	var err error
	for second := 0; ctx.Err() == nil; second++ {
		isNewMinute := second%secondsAMinute == 0
		if isNewMinute {
			stored = map[ClientCredential]bool{}
		}
		if isNewMinute || err != nil { // Redis may have lost its data
			err = u.storeSince(ctx)
		}
		if err == nil {
			err = u.store(ctx, stored)
		}
		outage.LogChange(ctx, u.logger, err)
		waiting.Pause(ctx, time.Second)
	}
	end, cancel := context.WithTimeout(context.WithoutCancel(ctx), lastFlush)
	defer cancel()
	outage.LogChange(end, u.logger, u.store(end, map[ClientCredential]bool{}))
	return nil
}

func (u *ClientUses) storeSince(ctx context.Context) error {
	err := u.client.SetNX(ctx, u.sinceKey(), time.Now().UnixMilli(), 0).Err()
	return unavailable("storing since when the uses of clients are known", err)
}

// store stores the uses of the credentials that are not in stored yet, and adds these to it.
func (u *ClientUses) store(ctx context.Context, stored map[ClientCredential]bool) error {
	u.mu.Lock()
	due := maps.Clone(u.unstored)
	u.mu.Unlock()
	maps.DeleteFunc(due, func(c ClientCredential, _ ClientUse) bool { return stored[c] })
	latest := time.Now().Add(maxUseAhead).UnixMilli()
	for batch := range slices.Chunk(slices.Collect(maps.Keys(due)), usesAtOnce) {
		pipeline := u.client.Pipeline()
		for _, c := range batch {
			pipeline.Eval(ctx, storeUseScript, []string{u.key(c)}, due[c].At.UnixMilli(), due[c].From, latest, usesKept.Milliseconds())
		}
		if _, err := pipeline.Exec(ctx); err != nil {
			return unavailable("storing the last uses of clients", err)
		}
		u.mu.Lock()
		for _, c := range batch {
			stored[c] = true
			if u.unstored[c] == due[c] { // else the credential was used again meanwhile
				delete(u.unstored, c)
			}
		}
		u.mu.Unlock()
	}
	return nil
}

// Read returns the last uses of those credentials that have one. Uses before since are not known; if it is zero, none
// are. An address may be any text, because every program that can write to Redis can change it.
func (u *ClientUses) Read(ctx context.Context, credentials []ClientCredential) (uses map[ClientCredential]ClientUse, since time.Time, err error) {
	const doing = "reading the last uses of clients"
	first, err := u.client.Get(ctx, u.sinceKey()).Result()
	if err != nil && !errors.Is(err, redis.Nil) {
		return nil, time.Time{}, unavailable(doing, err)
	}
	uses = map[ClientCredential]ClientUse{}
	for batch := range slices.Chunk(credentials, usesAtOnce) {
		pipeline := u.client.Pipeline()
		answers := map[ClientCredential]*redis.StringCmd{}
		for _, c := range batch {
			answers[c] = pipeline.Get(ctx, u.key(c))
		}
		_, _ = pipeline.Exec(ctx) // each answer has its own error
		for c, answer := range answers {
			if err := answer.Err(); err != nil && !errors.Is(err, redis.Nil) {
				return nil, time.Time{}, unavailable(doing, err)
			}
			if use := parseUse(answer.Val()); !use.At.IsZero() {
				uses[c] = use
			}
		}
	}
	return uses, parseUse(first).At, nil
}

// parseUse returns the zero use for a value that no replica has stored.
func parseUse(value string) ClientUse {
	number, from, _ := strings.Cut(value, " ")
	ms, err := strconv.ParseInt(number, 10, 64)
	if err != nil || ms > time.Now().Add(maxUseAhead).UnixMilli() {
		return ClientUse{}
	}
	return ClientUse{At: timeOf(ms), From: from}
}
