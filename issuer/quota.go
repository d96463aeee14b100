package issuer

import (
	"context"
	"time"

	"signet/clients"
	"signet/internal/duration"
	"signet/internal/wait"
)

// checkQuota rejects a new session if the client has used up its session quota. Call it before
// signing, so that a loop costs neither a signature nor the tokens that refreshes need.
//
// Logins in flight are not counted yet, so the client can exceed its quota by that many.
func (i *Issuer) checkQuota(ctx context.Context, client *clients.Client) error {
	if client.SessionQuota == 0 {
		return nil
	}
	started, err := i.countStarted(ctx, client)
	if err != nil || started < client.SessionQuota {
		return err
	}

	i.metrics.limited.count(client.ID)
	e := Reject(RateLimited, "the client has started its quota of %d sessions within %s; refresh sessions instead of starting new ones, or ask a Signet operator to raise session_quota",
		client.SessionQuota, duration.Format(i.cfg.Defaults.SessionFor(client).QuotaPeriod))
	e.RetryAfter = time.Minute // the quota may take days to recover, but an operator can free it sooner
	return e
}

func (i *Issuer) countStarted(ctx context.Context, client *clients.Client) (int, error) {
	period := i.cfg.Defaults.SessionFor(client).QuotaPeriod
	return i.cfg.Sessions.CountStarted(ctx, client.ID, i.cfg.Now().Add(-period))
}

// MeasureQuotas publishes how much of each session quota is used, once per interval until ctx is
// done. It omits a client whose sessions cannot be counted, and always returns nil.
func (i *Issuer) MeasureQuotas(ctx context.Context, interval time.Duration) error {
	for {
		shares := map[string]float64{}
		for _, id := range i.cfg.Clients.IDs() {
			client, known := i.cfg.Clients.Lookup(id)
			if !known || client.SessionQuota == 0 {
				continue
			}
			if started, err := i.countStarted(ctx, client); err == nil {
				shares[id] = float64(started) / float64(client.SessionQuota)
			}
		}

		i.metrics.quotaUsed.Reset() // the alerts tolerate a scrape that misses a series
		for id, share := range shares {
			i.metrics.quotaUsed.WithLabelValues(id).Set(share)
		}
		if !wait.Sleep(ctx, wait.Jitter(interval)) {
			return nil
		}
	}
}
