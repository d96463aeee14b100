package refresh

import (
	"context"
	"time"

	"github.com/redis/go-redis/v9"
)

// CountStarted returns how many sessions a client has started after the given time. It reads
// the client's index with one command, so a session that has ended counts until its entry is
// removed. Revoking all of the client's sessions removes every entry, and listing them removes
// those that have neither a record nor a tombstone.
func (s *Store) CountStarted(ctx context.Context, clientID string, after time.Time) (n int, err error) {
	defer s.measure("count", s.cfg.Now(), &err)

	count := redis.NewIntCmd(ctx, "zcount", s.keyspace.index(Owner{ClientID: clientID}), after.UnixMilli()+1, "+inf")
	if err := s.process(ctx, []redis.Cmder{count}); err != nil {
		return 0, unavailable("counting sessions", err)
	}
	return int(count.Val()), unavailable("counting sessions", count.Err())
}
