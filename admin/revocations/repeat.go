package revocations

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"signet/internal/logsafe"
	"signet/redisstate"
	"signet/refresh"
)

// A Repeater writes recorded revocations to Redis.
type Repeater struct {
	Sessions *refresh.Store
	Denylist *redisstate.Denylist
	// TokenRetention is the longest time after its revocation for which a replica could still
	// accept an access token.
	TokenRetention time.Duration
	// Progress is called with the number of revocations that have been repeated so far.
	Progress func(done int)
}

// concurrency is the number of writes in flight. An operator's host may be far from Redis.
const concurrency = 8

// Repeat repeats the revocations with their original times, and stops at the first error. It
// is idempotent.
func (r *Repeater) Repeat(ctx context.Context, all []Revocation) error {
	done := 0
	for batch := range slices.Chunk(all, concurrency) {
		errs := make([]error, len(batch))
		var wg sync.WaitGroup
		for i := range batch {
			wg.Go(func() { errs[i] = r.repeat(ctx, &batch[i]) })
		}
		wg.Wait()
		if err := cmp.Or(errs...); err != nil {
			return err
		}
		done += len(batch)
		r.Progress(done)
	}
	return nil
}

func (r *Repeater) repeat(ctx context.Context, rev *Revocation) (err error) {
	switch {
	case rev.JTI != "":
		err = r.Denylist.Deny(ctx, rev.JTI, time.Until(rev.Time.Add(r.TokenRetention)))
	case rev.SID != "":
		_, err = r.Sessions.Revoke(ctx, rev.SID, refresh.Owner{})
	default:
		err = r.repeatForOwner(ctx, rev)
	}
	return err
}

// repeatForOwner revokes the sessions of every subject that the record could mean. A needless
// logout does less harm than a revoked session that returns.
func (r *Repeater) repeatForOwner(ctx context.Context, rev *Revocation) error {
	subjects, _ := logsafe.Originals(rev.Owner.Subject) // see Plan.Ambiguous
	for _, subject := range subjects {
		owner := refresh.Owner{Subject: subject, ClientID: rev.Owner.ClientID}
		if _, err := r.Sessions.RepeatRevokeAll(ctx, owner, rev.Time, rev.tolerance); err != nil {
			return err
		}
	}
	return nil
}
