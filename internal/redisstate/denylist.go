package redisstate

import (
	"context"
	"time"

	"github.com/redis/go-redis/v9"

	"signet/internal/redispipe"
)

// Denylist has the ids of access tokens that were revoked one by one. It keeps each until its token would
// have expired. It also marks ids that may be used only once, such as those of clients' assertions: an id that
// was used is denied like a revoked one.
type Denylist struct {
	namespace

	pipelined *redispipe.Client // for Denied, which every introspection calls, and for UseOnce
	durable   ReplicatedWriter  // for Deny
	timeout   time.Duration     // of a pipelined command
}

func (d *Denylist) key(jti string) string { return d.prefix + "jti:" + jti }

// denyScript denies a token id for a length of time from Redis' own clock, so that no other clock decides
// when the denial ends. It always writes, even if nothing changes, because replicas acknowledge only
// writes.
var denyScript = redis.NewScript(SetEvenIfFull + `
-- KEYS[1] the token id's key   ARGV[1] how long to deny it, in ms, more than 0
local left = redis.call('PTTL', KEYS[1]) -- -2: no such key, -1: without end
if left == -1 then
  setevenfull('1')
else
  setevenfull('1', 'PX', string.format('%.0f', math.max(left, tonumber(ARGV[1]))))
end
return 1`)

// Deny adds a token id to the list for as long as life. That is the rest of the token's life, to which the
// caller has added a margin for clocks that differ. If life is 0 or negative, the token has expired, and Deny
// does nothing. Deny may be repeated, and never shortens an earlier denial.
func (d *Denylist) Deny(ctx context.Context, jti string, life time.Duration) error {
	if life <= 0 {
		return nil
	}
	// Rounded up: a denial must not end before its token.
	ms := (life + time.Millisecond - 1).Milliseconds()
	return unavailable("denying a token", d.durable.Run(ctx, denyScript, []string{d.key(jti)}, ms).Err())
}

// Denied reports whether a token id is on the list. If Redis does not answer, Denied returns an error. The
// caller must then not accept the token, because it may have been revoked.
func (d *Denylist) Denied(ctx context.Context, jti string) (bool, error) {
	exists := redis.NewIntCmd(ctx, "exists", d.key(jti))
	if err := d.send(ctx, exists); err != nil { // after an error the pipeline may still write to exists
		return false, unavailable("asking for a denied token", err)
	}
	return exists.Val() > 0, nil
}

// send sends a command in a pipeline with those of other callers.
func (d *Denylist) send(ctx context.Context, cmd redis.Cmder) error {
	ctx, cancel := context.WithTimeout(ctx, d.timeout)
	defer cancel()
	if err := d.pipelined.Process(ctx, cmd); err != nil {
		return err
	}
	return cmd.Err()
}

// markScript is SET NX PX for a short-lived mark that a revocation needs, so it works in a full Redis too.
var markScript = redis.NewScript(SetEvenIfFull + `
-- KEYS[1] the mark   ARGV[1] its life, in ms
if redis.call('EXISTS', KEYS[1]) == 1 then return 0 end
setevenfull('1', 'PX', ARGV[1])
return 1`)

// UseOnce marks an id that may be used only once, such as the jti of a client's assertion. The mark lasts
// for the time life. first is false if the id has a mark already. The caller that was first may call release
// to remove the mark, so that the id can be used again. If Redis does not answer, the mark stays.
//
// These ids have the same prefix in Redis as denied tokens, because installations allow Signet to write
// only certain keys. They cannot be the same as a token's id, because they are longer.
func (d *Denylist) UseOnce(ctx context.Context, id string, life time.Duration) (first bool, release func(), err error) {
	first, err = d.mark(ctx, d.key(id), max(1, life.Milliseconds()))
	if err != nil {
		return false, nil, unavailable("taking an id", err)
	}
	release = func() {
		// The mark must go even if the caller has hung up, because it may send the same request again.
		ctx := context.WithoutCancel(ctx)
		// The mark expires at once. Installations do not allow Signet to use DEL.
		_ = d.send(ctx, redis.NewBoolCmd(ctx, "pexpire", d.key(id), 0))
	}
	return first, release, nil
}

func (d *Denylist) mark(ctx context.Context, key string, ms int64) (first bool, err error) {
	set := redis.NewBoolCmd(ctx, "set", key, "1", "px", ms, "nx")
	err = d.send(ctx, set)
	if isFull(err) {
		// A client that proves who it is by an assertion must be able to revoke. Marks expire as fast as new ones
		// come, so they take no more room than before.
		return markScript.Run(ctx, d.client, []string{key}, ms).Bool()
	}
	if err != nil {
		return false, err
	}
	return set.Val(), nil
}
