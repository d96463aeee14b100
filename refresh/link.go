package refresh

import (
	"context"
	_ "embed" // for the Lua script
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"signet/internal/reqtrace"
	"signet/internal/wait"
)

// A link leads from the hash of an email address to a subject that has logged in with it. It only
// finds sessions and ends them, so the address need not be verified. Okta and Entra ID rarely say
// that it is.

var (
	//go:embed link.lua
	linkSource string
	linkScript = redis.NewScript(linkSource)
)

// NormalizeAddress returns the form in which email addresses are compared.
func NormalizeAddress(address string) string { return strings.ToLower(strings.TrimSpace(address)) }

// links returns the key of an address's links. It starts like an index, which the Redis ACL allows.
func (k keyspace) links(address string) string {
	return k.subjectIndex(hashTag(NormalizeAddress(address))) + ":email"
}

// Link starts to link a subject to addresses, until [HistoryPeriod] after a session or token with the
// given lifetime. The caller makes its own round trips meanwhile, and then calls finish.
func (s *Store) Link(ctx context.Context, subject string, addresses []string, lifetime time.Duration) (finish func() error) {
	writes := make([]*wait.Future[any], len(addresses))
	for i, address := range addresses {
		writes[i] = wait.Start(func() (any, error) {
			ctx, cancel := s.withTimeout(ctx)
			defer cancel()
			return linkScript.Run(ctx, s.links, []string{s.keyspace.links(address)}, subject, (lifetime + HistoryPeriod).Milliseconds()).Result()
		})
	}

	return func() (errs error) {
		defer reqtrace.From(ctx).AddRedisWait(time.Now())
		for _, write := range writes {
			_, err := write.Wait(context.WithoutCancel(ctx)) // each has a timeout
			errs = errors.Join(errs, err)
		}
		return unavailable("linking an email address", errs)
	}
}

// Subjects returns the subjects that are linked to an address, in order.
func (s *Store) Subjects(ctx context.Context, address string) (subjects []string, err error) {
	defer s.measure("list", s.cfg.Now(), &err)

	links, err := s.readIndex(ctx, redis.ZRangeArgs{Key: s.keyspace.links(address), ByScore: true, Start: s.cfg.Now().UnixMilli(), Stop: "+inf"})
	for _, link := range links {
		if subject, _ := link.Member.(string); subject != "" { // in an Owner, it would match everyone
			subjects = append(subjects, subject)
		}
	}
	slices.Sort(subjects)
	return subjects, err
}
