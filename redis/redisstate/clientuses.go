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

	"signet/internal/wait"
)

// A ClientCredential identifies one of a client's secrets, keys, workload issuers or
// certificate rules.
type ClientCredential struct{ Client, Credential string }

// A ClientUse records when and from which address a client authenticated.
type ClientUse struct {
	At   time.Time
	From string
}

// ClientUses tracks the last use of each client credential across all replicas.
//
// Uses are buffered in memory so that requests never wait for Redis. The buffer is flushed
// every second, but each credential is written at most once a minute. Otherwise, thousands
// of busy clients on many replicas would put significant load on Redis.
//
// A restore or a failover can lose a use, and its credential would then appear safe to remove.
// Each minute, a replica therefore sends its recent uses again, so that an idle credential costs
// no more than a busy one, and no loss has to be detected.
type ClientUses struct {
	namespace

	logger *slog.Logger

	flushed map[ClientCredential]ClientUse // within useRetention; only Run accesses it

	mu      sync.Mutex
	pending map[ClientCredential]ClientUse
}

// key returns the Redis key for the last use of c. The key's value has the form
// "MILLISECONDS ADDRESS". The key uses the "seen:" prefix, which
// deploy/redis/users.acl allows.
func (u *ClientUses) key(c ClientCredential) string {
	return u.prefix + "seen:client:" + c.Client + " " + c.Credential
}

// Remember notes that the clients are configured, as a use without a credential.
func (u *ClientUses) Remember(ids []string) {
	for _, id := range ids {
		u.Record(id, "", "")
	}
}

// Remembers reports whether a client was configured in the last 25 months. It may have been
// removed since.
func (u *ClientUses) Remembers(ctx context.Context, id string) (bool, error) {
	n, err := u.client.Exists(ctx, u.key(ClientCredential{Client: id})).Result()
	return n > 0, unavailable("looking for a removed client", err)
}

// sinceKey returns the Redis key that holds the time at which tracking began, in Unix
// milliseconds.
func (u *ClientUses) sinceKey() string { return u.prefix + "seen:clients-since" }

// UseDelay is the time it takes for a credential's first use to be stored in Redis, unless
// the replica is overloaded.
const UseDelay = 1200 * time.Millisecond

// useBatchSize caps the number of commands in one pipeline.
const useBatchSize = 500

// useRetention is how long a replica keeps sending a use. It covers the restore of a backup of
// that age, and keeps removed credentials from accumulating in memory.
const useRetention = 30 * 24 * time.Hour

// maxUseSkew is the tolerated clock skew. A use whose timestamp is further in the future
// than this is ignored.
const maxUseSkew = time.Hour

// The two scripts below write even if Redis is out of memory, because a credential that is
// in use would otherwise appear safe to remove. They add at most one small key per
// configured client and credential.
const storeSinceScript = SetEvenIfFull + `
if redis.call('EXISTS', KEYS[1]) == 0 then setevenfull(ARGV[1]) end
return 1`

const storeUseScript = SetEvenIfFull + `
-- ARGV: time of use, address, latest plausible time, TTL
local before = tonumber(string.match(redis.call('GET', KEYS[1]) or '', '^%d+') or '0')
if before < tonumber(ARGV[1]) or before > tonumber(ARGV[3]) then
  setevenfull(ARGV[1] .. ' ' .. ARGV[2], 'PX', ARGV[4])
end
return 1`

// Record notes that client has just authenticated from addr, using credential.
func (u *ClientUses) Record(client, credential, addr string) {
	use := ClientUse{At: time.Now(), From: addr}
	u.mu.Lock()
	defer u.mu.Unlock()
	u.pending[ClientCredential{client, credential}] = use
}

// Run periodically flushes the buffered uses to Redis until ctx is done, and then flushes
// one last time. It always returns nil.
func (u *ClientUses) Run(ctx context.Context) error {
	outage := wait.Outage{
		FailureMessage:  "cannot store client last-use times; will retry",
		RecoveryMessage: "resumed storing client last-use times",
	}

	const secondsPerMinute = 60
	var stored map[ClientCredential]bool // flushed during the current round
	var err error
	for second := 0; ctx.Err() == nil; second++ {
		if second%secondsPerMinute == 0 || err != nil { // Redis may have lost data
			stored = map[ClientCredential]bool{}
			if err = u.storeStartTime(ctx); err == nil {
				err = u.storeAll(ctx, stored)
			}
		} else {
			err = u.store(ctx, stored)
		}
		outage.LogChange(ctx, u.logger, err)
		wait.Sleep(ctx, time.Second)
	}

	flushCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), finalFlushTimeout)
	defer cancel()
	outage.LogChange(flushCtx, u.logger, u.storeAll(flushCtx, map[ClientCredential]bool{}))
	return nil
}

func (u *ClientUses) storeStartTime(ctx context.Context) error {
	err := u.client.Eval(ctx, storeSinceScript, []string{u.sinceKey()}, time.Now().UnixMilli()).Err()
	return unavailable("storing the time at which client usage tracking began", err)
}

// storeAll is like store, but also sends the uses that were flushed before. It does not add their
// credentials to stored, which would delay their next use by up to a minute.
func (u *ClientUses) storeAll(ctx context.Context, stored map[ClientCredential]bool) error {
	if err := u.store(ctx, stored); err != nil {
		return err
	}

	maps.DeleteFunc(u.flushed, func(_ ClientCredential, use ClientUse) bool { return time.Since(use.At) > useRetention })
	idle := slices.DeleteFunc(slices.Collect(maps.Keys(u.flushed)), func(c ClientCredential) bool { return stored[c] })
	for batch := range slices.Chunk(idle, useBatchSize) {
		if err := u.write(ctx, batch, u.flushed); err != nil {
			return err
		}
	}
	return nil
}

// store flushes each pending use whose credential is not in stored, and then adds that
// credential to stored.
func (u *ClientUses) store(ctx context.Context, stored map[ClientCredential]bool) error {
	u.mu.Lock()
	due := maps.Clone(u.pending)
	u.mu.Unlock()
	maps.DeleteFunc(due, func(c ClientCredential, _ ClientUse) bool { return stored[c] })

	for batch := range slices.Chunk(slices.Collect(maps.Keys(due)), useBatchSize) {
		if err := u.write(ctx, batch, due); err != nil {
			return err
		}

		u.mu.Lock()
		for _, c := range batch {
			stored[c] = true
			if c.Credential != "" { // or every configured client would cost a command a minute
				u.flushed[c] = due[c]
			}
			if u.pending[c] == due[c] { // keep a newer use that was recorded during the flush
				delete(u.pending, c)
			}
		}
		u.mu.Unlock()
	}
	return nil
}

// write sends the uses of a batch of credentials. Redis keeps a use that is at least as recent.
func (u *ClientUses) write(ctx context.Context, batch []ClientCredential, uses map[ClientCredential]ClientUse) error {
	maxTimestamp := time.Now().Add(maxUseSkew).UnixMilli()
	pipeline := u.client.Pipeline()
	for _, c := range batch {
		pipeline.Eval(ctx, storeUseScript, []string{u.key(c)}, uses[c].At.UnixMilli(), uses[c].From, maxTimestamp, usageTTL.Milliseconds())
	}
	_, err := pipeline.Exec(ctx)
	return unavailable("storing client last-use times", err)
}

// Read returns the last use of each of the given credentials, omitting any that have not
// been used. It also returns the start of the period that the data covers, or the zero time
// if tracking has not begun. The returned addresses are untrusted, because anyone with
// write access to Redis can change them.
func (u *ClientUses) Read(ctx context.Context, credentials []ClientCredential) (uses map[ClientCredential]ClientUse, since time.Time, err error) {
	const op = "reading client last-use times"
	sinceValue, err := u.client.Get(ctx, u.sinceKey()).Result()
	if err != nil && !errors.Is(err, redis.Nil) {
		return nil, time.Time{}, unavailable(op, err)
	}

	uses = map[ClientCredential]ClientUse{}
	for batch := range slices.Chunk(credentials, useBatchSize) {
		pipeline := u.client.Pipeline()
		cmds := map[ClientCredential]*redis.StringCmd{}
		for _, c := range batch {
			cmds[c] = pipeline.Get(ctx, u.key(c))
		}
		_, _ = pipeline.Exec(ctx) // errors are checked per command

		for c, cmd := range cmds {
			if err := cmd.Err(); err != nil && !errors.Is(err, redis.Nil) {
				return nil, time.Time{}, unavailable(op, err)
			}
			if use := parseUse(cmd.Val()); !use.At.IsZero() {
				uses[c] = use
			}
		}
	}

	since = parseUse(sinceValue).At
	if oldest := time.Now().Add(-usageTTL); !since.IsZero() && since.Before(oldest) { // earlier uses have expired
		since = oldest
	}
	return uses, since, nil
}

// parseUse parses a value read from Redis. It returns the zero ClientUse if the value is
// empty or invalid.
func parseUse(value string) ClientUse {
	number, from, _ := strings.Cut(value, " ")
	ms, err := strconv.ParseInt(number, 10, 64)
	if err != nil || ms > time.Now().Add(maxUseSkew).UnixMilli() {
		return ClientUse{}
	}
	return ClientUse{At: timeFromMillis(ms), From: from}
}
