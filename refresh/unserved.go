package refresh

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"signet/internal/wait"
)

// A retry that arrives within the grace period and receives a 503 keeps its place. The store
// remembers when the request arrived until Redis can be told, and protocol.lua then marks the
// session if the request was such a retry. From then on, every replica honors it.

// An unservedToken is a refresh token whose request received a 503.
type unservedToken struct {
	sid        string
	generation uint32
	clientID   string
}

// maxUnserved limits the memory for unserved tokens to about 15 MiB.
const maxUnserved = 100_000

type unservedTokens struct {
	size     atomic.Int64 // of arrivals, so that a healthy refresh takes no lock
	mu       sync.Mutex
	arrivals map[unservedToken]time.Time // of each token's first request
}

func (u *unservedTokens) update(change func(map[unservedToken]time.Time)) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.arrivals == nil {
		u.arrivals = map[unservedToken]time.Time{}
	}
	change(u.arrivals)
	u.size.Store(int64(len(u.arrivals)))
}

// Unserved notes that a client's refresh, which arrived at the given time, receives a 503. The
// client need not have authenticated, because an outage can prevent that too.
func (s *Store) Unserved(ctx context.Context, token, clientID string, arrived time.Time) {
	p, err := s.authenticate(ctx, token)
	if errors.Is(err, ErrInvalid) {
		return
	}
	key := unservedToken{sid: p.family.SID(), generation: p.generation, clientID: strings.Clone(clientID)}
	s.unserved.update(func(arrivals map[unservedToken]time.Time) {
		if _, known := arrivals[key]; !known && len(arrivals) < maxUnserved {
			arrivals[key] = arrived
		}
	})
}

// Run tells Redis of the unserved tokens as soon as it responds, until ctx is done. It always
// returns nil.
func (s *Store) Run(ctx context.Context) error {
	const interval, batchSize = 100 * time.Millisecond, 500
	for wait.Sleep(ctx, interval) {
		var keys []unservedToken
		s.unserved.update(func(arrivals map[unservedToken]time.Time) { keys = slices.Collect(maps.Keys(arrivals)) })
		for batch := range slices.Chunk(keys, batchSize) {
			if told, _ := s.keepPlaces(ctx, batch...); told == 0 { // the requests report the outage
				break
			}
		}
	}
	return nil
}

// keepPlaces tells Redis of those of the given tokens that are unserved, and then forgets them. It
// returns how many Redis has accepted.
func (s *Store) keepPlaces(ctx context.Context, keys ...unservedToken) (told int, err error) {
	if s.unserved.size.Load() == 0 {
		return 0, nil
	}
	ctx, cancel := s.withTimeout(ctx)
	defer cancel()

	pipe := s.cfg.Redis.Pipeline()
	cmds := map[unservedToken]*redis.Cmd{}
	s.unserved.update(func(arrivals map[unservedToken]time.Time) {
		for _, key := range keys {
			if arrived, ok := arrivals[key]; ok {
				policy := s.cfg.PolicyFor(key.clientID)
				cmds[key] = protocolScript.Eval(ctx, pipe, []string{s.keyspace.session(key.sid)},
					"keep", key.generation, policy.Grace.Milliseconds(), policy.LostAfter.Milliseconds(),
					s.cfg.Now().Sub(arrived).Milliseconds(), bodyListPrefix(key.clientID))
			}
		}
	})
	_, err = pipe.Exec(ctx)

	s.unserved.update(func(arrivals map[unservedToken]time.Time) {
		for key, cmd := range cmds {
			// A pipeline that could not connect leaves its commands without a result.
			if cmd.Val() != nil {
				delete(arrivals, key)
				told++
			}
		}
	})
	return told, err
}
