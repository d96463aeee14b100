package redisstate

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/redis/go-redis/v9"

	"signet/vaultkeys/revocationlog"
)

// A cursor is a JSON value on each primary, without a TTL. It holds two times that revoke whatever
// began before them: LogoutAll and Lost. [Guard.updateCursor] raises both. Times are in Unix
// milliseconds.
//
// The name comes from release 0.22.0, which stores there how far a server has caught up with the
// log. Only that release sets Position, Server and Evicted. A Guard writes them back unchanged, and
// reads Position only to compute Lost.
type cursor struct {
	Position revocationlog.Position `json:"position"` // the last write of the log that was applied
	Server   string                 `json:"server"`
	Evicted  int64                  `json:"evicted,omitempty"`

	// Lost is set if the server lacks entries that release 0.22.0 dropped from a full log.
	Lost int64 `json:"lost,omitempty"`
	// LogoutAll is Redis's copy of the time of the last logout of all users.
	LogoutAll int64 `json:"logout_all,omitempty"`
}

// cursorPrefix follows the denylist's prefix, which the Redis ACL allows. No jti has a colon.
const cursorPrefix = "jti:log:"

// readCursor makes the times of a cursor take effect.
func (g *Guard) readCursor(ctx context.Context, _ redis.Cmdable, key string) error {
	_, stored, err := g.loadCursor(ctx, key)
	g.enforce(ctx, stored)
	return err
}

// loadCursor returns the stored text and its cursor, which is zero if the text is missing or malformed.
func (g *Guard) loadCursor(ctx context.Context, key string) (text string, c cursor, err error) {
	text, err = g.client.Get(ctx, key).Result() // unlike a primary's own client, it follows a slot that moves
	if err != nil && !errors.Is(err, redis.Nil) && !redis.HasErrorPrefix(err, "WRONGTYPE") {
		return "", cursor{}, err
	}
	if json.Unmarshal([]byte(text), &c) != nil {
		c = cursor{}
	}
	return text, c, nil
}

// enforce makes the times of a cursor take effect, and returns the cursor that Redis should have.
func (g *Guard) enforce(ctx context.Context, c cursor) cursor {
	latestValid := g.cfg.Log.Now().Add(revocationlog.MaxTimeAhead + g.cfg.ClockSkew).UnixMilli()
	for _, at := range []*int64{&c.Lost, &c.LogoutAll} {
		if *at > latestValid { // it would block logins, or later end those made meanwhile
			*at = 0
			g.cfg.Log.ReportDiscarded(ctx, 1)
		}
	}
	if lost := g.cfg.Log.Lost(c.Position); lost != 0 && c.Position.Log != "" {
		c.Lost = max(c.Lost, lost+g.cfg.ClockSkew.Milliseconds())
	}
	c.LogoutAll = max(c.LogoutAll, g.LogoutAll())

	raise(&g.lost, c.Lost)
	g.raiseLogoutAll(c.LogoutAll)
	return c
}

func (g *Guard) raiseLogoutAll(at int64) {
	if raise(&g.logoutAll, at) {
		g.cfg.OnLogoutAll()
	}
}

var cursorScript = redis.NewScript(SetEvenIfFull + `
-- Replaces a cursor, unless it has changed. Returns 1 if it did.
-- KEYS[1]: the cursor. ARGV: its expected value, and its new value.
local stored = redis.pcall('GET', KEYS[1])
if type(stored) ~= 'string' then stored = '' end
if stored ~= ARGV[1] then return 0 end
setevenfull(ARGV[2])
return 1`)

var errCursorNotWritten = errors.New("the cursor was not written")

// updateCursor is like readCursor, but also stores the times that apply.
func (g *Guard) updateCursor(ctx context.Context, _ redis.Cmdable, key string) error {
	const attempts = 5 // other replicas write it too
	for range attempts {
		text, stored, err := g.loadCursor(ctx, key)
		if err != nil {
			return err
		}
		next := g.enforce(ctx, stored)
		if next == stored {
			return nil
		}

		encoded, _ := json.Marshal(next) // never fails for strings and numbers
		written, err := cursorScript.Run(ctx, g.client, []string{key}, text, encoded).Bool()
		if err != nil {
			return fmt.Errorf("%w: %w", errCursorNotWritten, err)
		}
		if written {
			return nil
		}
	}
	return errCursorNotWritten
}
