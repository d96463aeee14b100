package redisstate

import (
	"context"
	"encoding/json"
	"errors"
	"strconv"
	"time"

	"github.com/redis/go-redis/v9"

	"signet/redis/redisconn"
	"signet/vaultkeys/revocationlog"
)

// A cursor is a JSON value in Redis that says which revocations one primary has. It has no TTL.
// Times are in Unix milliseconds.
type cursor struct {
	// Position is the last write of the log that was applied. It is zero after evictions.
	Position revocationlog.Position `json:"position"`
	Server   string                 `json:"server"`            // the identity of the server that it was written to
	Evicted  int64                  `json:"evicted,omitempty"` // that server's count of evictions then

	Lost      int64 `json:"lost,omitempty"` // see Guard.Lost
	LogoutAll int64 `json:"logout_all,omitempty"`
}

// cursorPrefix follows the denylist's prefix, which the Redis ACL allows. No jti has a colon.
const cursorPrefix = "jti:log:"

// A probe is the state of a primary at one moment.
type probe struct {
	info   redisconn.ServerInfo
	key    string // of the cursor
	text   string // the key's value, or "" if it has none
	cursor cursor
}

var errNoSlot = errors.New("the primary has no slot for its cursor")

// probe reads a primary's identity and its cursor. In a cluster, the cursor has the first of a
// fixed series of keys that the primary serves, so that all replicas use the same one.
func (g *Guard) probe(ctx context.Context, s *server) (p probe, err error) {
	client := s.state().client
	if p.info, err = redisconn.ReadServerInfo(ctx, client); err != nil {
		return probe{}, err
	}
	s.identify(p.info)

	const keysForAllSlots = 110_000 // the numbers below this hash to all 16,384 slots
	for i := range keysForAllSlots {
		p.key = g.prefix + cursorPrefix + "{" + strconv.Itoa(i) + "}"
		owner := g.owner(ctx, p.key)
		if owner == nil {
			break
		}
		if owner != s {
			continue
		}

		p.text, err = client.Get(ctx, p.key).Result()
		if isRedirect(err) { // the slot is migrating, or has migrated
			continue
		}
		if err != nil && !errors.Is(err, redis.Nil) && !redis.HasErrorPrefix(err, "WRONGTYPE") {
			return probe{}, err
		}
		p.cursor = g.parseCursor(ctx, p.text)
		return p, nil
	}
	return probe{}, errNoSlot
}

func isRedirect(err error) bool {
	_, moved := redis.IsMovedError(err)
	_, migrating := redis.IsAskError(err)
	return moved || migrating
}

// parseCursor returns the zero cursor for a malformed text, so that the whole log is replayed. It
// discards times that would block logins.
func (g *Guard) parseCursor(ctx context.Context, text string) (c cursor) {
	if json.Unmarshal([]byte(text), &c) != nil {
		return cursor{}
	}
	latestValid := time.Now().Add(revocationlog.MaxTimeAhead + g.cfg.ClockSkew).UnixMilli()
	for _, at := range []*int64{&c.Lost, &c.LogoutAll} {
		if *at > latestValid {
			*at = 0
			g.cfg.Log.ReportDiscarded(ctx, 1)
		}
	}
	return c
}

var cursorScript = redis.NewScript(SetEvenIfFull + `
-- Replaces a cursor, unless it or the server has changed. Returns 1 if it did.
-- KEYS[1]: the cursor. ARGV: its expected value, its new value, and the expected run ID.
local stored = redis.pcall('GET', KEYS[1])
if type(stored) ~= 'string' then stored = '' end
if stored ~= ARGV[1] then return 0 end
if ARGV[3] ~= '' then
  local info = redis.pcall('INFO', 'server')
  local id = type(info) == 'string' and string.match(info, 'run_id:(%w+)')
  if id and id ~= ARGV[3] then return 0 end
end
setevenfull(ARGV[2])
return 1`)

var errCursorChanged = errors.New("the cursor changed during the catch-up")

// writeCursor replaces the cursor that p found.
func (g *Guard) writeCursor(ctx context.Context, s *server, p probe, c cursor) error {
	text, err := json.Marshal(c)
	if err != nil || string(text) == p.text {
		return err
	}
	written, err := cursorScript.Run(ctx, s.state().client, []string{p.key}, p.text, text, p.info.RunID).Bool()
	if isRedirect(err) || (err == nil && !written) {
		return errCursorChanged
	}
	return err
}

// remember notes the cursor that s has, and makes its times take effect.
func (g *Guard) remember(s *server, key string, c cursor) {
	s.update(func(state *serverState) {
		state.key, state.cursor, state.heir, state.missedAt = key, c, false, time.Time{}
	})
	if c.Lost != 0 {
		g.anyLost.Store(true)
	}
	g.raiseLogoutAll(c.LogoutAll)
}

func (g *Guard) raiseLogoutAll(at int64) {
	for old := g.logoutAll.Load(); old < at; old = g.logoutAll.Load() {
		if g.logoutAll.CompareAndSwap(old, at) {
			g.cfg.OnLogoutAll()
		}
	}
}
