package redisstate

import (
	"context"
	"crypto/rand"
	"slices"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
)

// A cursor is a number in Redis that tells a [Restorer] which revocations one primary has.
//
// The restorer repeats a batch of revocations and then advances the cursor, in one pipeline
// and thus on one server. Redis replicates and saves writes in order, so whatever takes the
// data back in time takes the cursor back at least as far. Each script has one key, so the
// same method works in a cluster.
type cursor struct {
	key      string
	position int64 // as last seen in Redis; 0 if the key was missing
	// highest is the last position sent. Positions are never reused, because data that was
	// lost can return, as when a second backup is restored.
	highest int64
	current bool               // the latest Sync has read the position
	entries []*savedRevocation // the primary's revocations, newest first
}

const (
	// repeatBatch keeps a pipeline from occupying Redis for more than a few milliseconds.
	repeatBatch = 250
	// maxTimeAhead is how far a valid revoked-before time can be ahead of the Redis clock.
	// The refresh package's scripts have the same limit.
	maxTimeAhead = time.Hour
	// expiryMargin is how much sooner than its entry a key may expire without counting as
	// lost. The two lifetimes start a round trip apart and run on different clocks.
	expiryMargin = 5 * time.Second
)

// cursorScript lets a cursor expire after a day, because every restart leaves one behind. If
// a cursor expires while in use, the restorer merely checks all its revocations again.
var cursorScript = redis.NewScript(SetEvenIfFull + `
-- KEYS[1]: the cursor. ARGV, if given: the expected position and the new one.
-- Returns the position that it found, and the time in seconds.
local now = tonumber(redis.call('TIME')[1])
local position = tonumber(redis.call('GET', KEYS[1]) or 0) or 0
if ARGV[1] and position == tonumber(ARGV[1]) then setevenfull(ARGV[2], 'EX', 86400) end
return {position, now}`)

// newCursor returns a cursor in the same cluster slot as the given key. Like the canary, it
// uses the denylist's prefix, which existing Redis ACLs allow.
func (r *Restorer) newCursor(neighbor string) *cursor {
	if !strings.Contains(neighbor, "{") {
		neighbor = "{" + neighbor + "}"
	}
	return &cursor{key: DenylistKey(r.prefix, "cursor:"+rand.Text()+":"+neighbor)}
}

// primaryFor returns a client that sends a whole pipeline to the server that holds key.
func (r *Restorer) primaryFor(ctx context.Context, key string) (redis.Cmdable, error) {
	if cluster, ok := r.client.(*redis.ClusterClient); ok {
		return cluster.MasterForKey(ctx, key)
	}
	return r.client, nil
}

// assignCursors distributes the entries among one cursor per primary. It starts from scratch
// each time, because a cluster's slots can move.
func (r *Restorer) assignCursors(ctx context.Context) map[redis.Cmdable]*cursor {
	previous := map[redis.Cmdable]*cursor{}
	for _, c := range r.cursors {
		clear(c.entries)
		c.entries, c.current = c.entries[:0], false
		if primary, err := r.primaryFor(ctx, c.key); err == nil {
			previous[primary] = c
		}
	}

	r.cursors = nil
	assigned := map[redis.Cmdable]*cursor{}
	for _, e := range slices.Backward(r.entries) {
		primary, err := r.primaryFor(ctx, e.key)
		if err != nil {
			e.cursor = nil
			continue
		}

		c := assigned[primary]
		if c == nil {
			c = previous[primary]
			if c == nil {
				c = r.newCursor(e.key)
			}
			assigned[primary] = c
			r.cursors = append(r.cursors, c)
		}

		if e.cursor != c {
			e.cursor = nil
		}
		c.entries = append(c.entries, e)
	}
	return assigned
}

// syncPrimary repeats the revocations that c does not vouch for, and returns how many of them
// the primary had lost.
func (r *Restorer) syncPrimary(ctx context.Context, primary redis.Cmdable, c *cursor) (restored int) {
	reply, err := cursorScript.Run(ctx, primary, []string{c.key}).Int64Slice()
	if _, migrating := redis.IsAskError(err); migrating {
		// A migration can stall, so start again in the slot of another entry.
		c.highest++
		c.key = r.newCursor(c.entries[c.highest%int64(len(c.entries))].key).key
	}
	if len(reply) != 2 {
		return 0
	}
	c.position, c.current = reply[0], true

	// Forget a time from a clock that was ahead. Otherwise it would become valid as time
	// passes, and restoring it would end the logins since. If only the Redis clock disagrees
	// with a time, that clock may be behind.
	latestValid := max(reply[1]*1000, r.now().UnixMilli()) + maxTimeAhead.Milliseconds()
	var pending []*savedRevocation
	for _, e := range c.entries {
		switch {
		case e.at > latestValid:
			e.expiry = 0
			r.forgotten.Inc()
		case e.cursor == nil, e.position > c.position:
			e.cursor = nil
			pending = append(pending, e)
		}
	}

	for batch := range slices.Chunk(pending, repeatBatch) {
		restored += r.repeat(ctx, primary, c, batch)
		if !c.current {
			break
		}
	}
	return restored
}

// repeat repeats a batch of revocations and advances the cursor, or else clears c.current. It
// returns how many of the revocations the primary had lost.
func (r *Restorer) repeat(ctx context.Context, primary redis.Cmdable, c *cursor, batch []*savedRevocation) (restored int) {
	now := r.uptime()
	pipe := primary.Pipeline()
	cmds := make([]*redis.Cmd, len(batch))
	loaded := map[*redis.Script]bool{}
	for i, e := range batch {
		kind := &e.sink.kind
		eval := kind.Script.EvalSha
		if !loaded[kind.Script] { // a pipeline cannot fall back to EVAL
			eval, loaded[kind.Script] = kind.Script.Eval, true
		}
		ttl := max(time.Millisecond, e.expiry-now)
		cmds[i] = eval(ctx, pipe, []string{e.key}, append([]any{ttl.Milliseconds(), e.at}, kind.Args...)...)
	}

	c.highest++
	advance := cursorScript.Eval(ctx, pipe, []string{c.key}, c.position, c.highest)
	_, _ = pipe.Exec(ctx) // errors are checked per command
	found, _ := advance.Int64Slice()
	c.current = len(found) == 2 && found[0] == c.position
	c.position = c.highest

	finishing := c.current // false after a failure, since each further call might take a timeout
	for i, e := range batch {
		result, err := cmds[i].Int()
		if result == 1 && e.expiry-now > expiryMargin {
			e.sink.restored.Inc()
			restored++
		}
		finish := e.sink.kind.Finish
		if finish != nil && (result == 1 || err != nil) { // only the response may have been lost
			e.unfinished = true
		}

		if !c.current || err != nil || result < 0 {
			continue
		}
		if e.unfinished && finishing {
			finishing = finish(ctx, e.key, e.at) == nil
			e.unfinished = !finishing
		}
		if !e.unfinished {
			e.cursor, e.position = c, c.position
		}
	}
	return restored
}
