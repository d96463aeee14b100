package redisstate

import (
	"context"
	"time"

	"github.com/redis/go-redis/v9"
)

// RingLocks holds a short-lived lock for each key ring. A lock does not guarantee mutual
// exclusion, because it can expire while it is in use.
type RingLocks struct{ namespace }

// key returns the Redis key of a ring's lock. It uses the "seen:" prefix, which
// deploy/redis/users.acl allows.
func (l *RingLocks) key(ring string) string { return l.prefix + "seen:" + ring + ":lock" }

// lockScript works even when Redis is out of memory, as revocation does.
var lockScript = redis.NewScript(SetEvenIfFull + `
-- KEYS[1]: the lock. ARGV: owner, TTL in ms.
local owner = redis.call('GET', KEYS[1])
if owner and owner ~= ARGV[1] then return 0 end
setevenfull(ARGV[1], 'PX', ARGV[2])
return 1`)

// unlockScript expires the key, because deploy/redis/users.acl does not allow DEL.
var unlockScript = redis.NewScript(`
-- KEYS[1]: the lock. ARGV[1]: owner.
if redis.call('GET', KEYS[1]) == ARGV[1] then redis.call('PEXPIRE', KEYS[1], 0) end
return 1`)

// TryLock locks the ring for at most ttl, unless it is busy because another owner has locked
// it. An owner can retake its own lock, which may be left over from a request that timed
// out. The unlock function is never nil. If it cannot reach Redis, the lock expires instead.
func (l *RingLocks) TryLock(ctx context.Context, ring, owner string, ttl time.Duration) (unlock func(), busy bool, err error) {
	keys := []string{l.key(ring)}
	n, err := lockScript.Run(ctx, l.client, keys, owner, ttl.Milliseconds()).Int()
	if err != nil {
		return func() {}, false, unavailable("locking a key ring", err)
	}
	if n != 1 {
		return func() {}, true, nil
	}
	return func() { unlockScript.Run(context.WithoutCancel(ctx), l.client, keys, owner) }, false, nil
}
