package refresh

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"
)

// clientsPerTrip is how many clients' indexes are read in one round trip. With DefaultLimit
// entries from each, the response has about 1 MB.
const clientsPerTrip = 200

// CountStarted returns how many sessions a client has started after the given time. It reads
// the client's index with one command, so a session that has ended counts until its entry is
// removed. Revoking all of the client's sessions removes every entry, and listing them removes
// those that have neither a record nor a tombstone.
func (s *Store) CountStarted(ctx context.Context, clientID string, after time.Time) (n int, err error) {
	defer s.measure("count", s.cfg.Now(), &err)

	count := s.startedCmd(ctx, clientID, after)
	if err := s.process(ctx, []redis.Cmder{count}); err != nil {
		return 0, unavailable("counting sessions", err)
	}
	return int(count.Val()), unavailable("counting sessions", count.Err())
}

// CountStartedEach is like [Store.CountStarted] for many clients, which share round trips. Both
// maps are keyed by client ID.
func (s *Store) CountStartedEach(ctx context.Context, after map[string]time.Time) (started map[string]int, err error) {
	defer s.measure("count", s.cfg.Now(), &err)

	started = make(map[string]int, len(after))
	for ids := range slices.Chunk(slices.Collect(maps.Keys(after)), clientsPerTrip) {
		pipe := s.cfg.Redis.Pipeline()
		counts := make([]*redis.IntCmd, len(ids))
		for i, id := range ids {
			counts[i] = s.startedCmd(ctx, id, after[id])
			_ = pipe.Process(ctx, counts[i]) // only queues the command
		}
		if err := s.exec(ctx, pipe); err != nil {
			return nil, unavailable("counting sessions", err)
		}

		for i, id := range ids {
			started[id] = int(counts[i].Val())
		}
	}
	return started, nil
}

func (s *Store) startedCmd(ctx context.Context, clientID string, after time.Time) *redis.IntCmd {
	return redis.NewIntCmd(ctx, "zcount", s.keyspace.index(Owner{ClientID: clientID}), after.UnixMilli()+1, "+inf")
}

// A Count summarizes the sessions that [Store.List] returns for a client.
type Count struct {
	Sessions int
	// LastUsedAt is the latest of the sessions' LastUsedAt, or zero if there are no sessions.
	LastUsedAt time.Time
}

// Add counts a session.
func (c *Count) Add(session *Session) {
	c.Sessions++
	if session.LastUsedAt.After(c.LastUsedAt) {
		c.LastUsedAt = session.LastUsedAt
	}
}

// CountActive counts the sessions of many clients, which share round trips. The result is keyed by
// client ID. It omits each client whose index has DefaultLimit entries or more. The caller must page
// through such a client's sessions with [Store.List], which can take long.
func (s *Store) CountActive(ctx context.Context, clientIDs []string) (counts map[string]*Count, err error) {
	defer s.measure("list", s.cfg.Now(), &err)

	counts = make(map[string]*Count, len(clientIDs))
	for ids := range slices.Chunk(clientIDs, clientsPerTrip) {
		pages, err := s.readSmallIndexes(ctx, ids)
		if err != nil {
			return nil, err
		}
		for _, page := range pages {
			counts[page.owner.ClientID] = &Count{}
		}

		for _, batch := range batchPages(pages) {
			sessions, err := s.sessionsOf(ctx, batch...)
			if err != nil {
				return nil, err
			}
			for i := range sessions {
				if session := &sessions[i]; !session.Suspended {
					counts[session.ClientID].Add(session)
				}
			}
		}
	}
	return counts, nil
}

// readSmallIndexes returns the whole index of each client that has fewer than DefaultLimit entries.
func (s *Store) readSmallIndexes(ctx context.Context, clientIDs []string) (pages []indexPage, err error) {
	start := boundaryEntry(maxTime)
	pipe := s.cfg.Redis.Pipeline()
	reads := make([]*redis.ZSliceCmd, len(clientIDs))
	for i, id := range clientIDs {
		reads[i] = pipe.ZRangeArgsWithScores(ctx, start.query(s.keyspace.index(Owner{ClientID: id}), DefaultLimit))
	}
	if err := s.exec(ctx, pipe); err != nil {
		return nil, unavailable("reading a session index", err)
	}

	for i, id := range clientIDs {
		if members := reads[i].Val(); len(members) < DefaultLimit {
			pages = append(pages, indexPage{owner: Owner{ClientID: id}, entries: start.followers(members)})
		}
	}
	return pages, nil
}

// batchPages groups the pages that have entries into batches of up to MaxLimit entries, so that no
// round trip is larger than those of [Store.List].
func batchPages(pages []indexPage) (batches [][]indexPage) {
	room := 0
	for _, page := range pages {
		if len(page.entries) == 0 {
			continue
		}
		if len(page.entries) > room {
			batches, room = append(batches, nil), MaxLimit
		}
		last := len(batches) - 1
		batches[last] = append(batches[last], page)
		room -= len(page.entries)
	}
	return batches
}
