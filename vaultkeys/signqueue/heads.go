package signqueue

import (
	"context"
	"errors"
	"time"

	"signet/audit"
	"signet/vaultkeys/vaultapi"
)

// A headPause is a time during which requests carry no head, because a proxy rejects the
// X-Correlation-Id header. That gives a proxy no new power, since it could remove the header.
type headPause struct{ since, until time.Time }

// extended returns the pause that follows p, which may be nil, after a rejection. The first is
// short, because the rejection may have had another cause. Later ones grow, because each attempt
// with a head leaves a failure in the records.
func (p *headPause) extended(now time.Time) *headPause {
	since := now
	if p != nil {
		since = p.since
	}
	return &headPause{since: since, until: now.Add(time.Minute + now.Sub(since))}
}

// sendBatch is like tryBatch, but tries again without the head if a proxy rejects the request.
func (q *Queue) sendBatch(ctx context.Context, l *lane, items []*item) error {
	pause := q.headPause.Load()
	if pause != nil && time.Now().Before(pause.until) {
		return q.tryBatch(ctx, l, items, false)
	}
	err := q.tryBatch(ctx, l, items, true)
	if err == nil {
		q.headPassed.Store(true)
		q.headPause.CompareAndSwap(pause, nil)
		return nil
	}
	if !rejectedByProxy(err) && !q.probeFindsProxy(ctx, err) {
		return err
	}
	err = q.tryBatch(ctx, l, items, false)
	if next := pause.extended(time.Now()); err == nil && q.headPause.CompareAndSwap(pause, next) {
		q.cfg.Logger.Warn("signing without heads, which weakens reconciliation, because a proxy in front of Vault seems to reject X-Correlation-Id; "+
			"have the proxy pass that header", "until", next.until)
	}
	return err
}

// probeFindsProxy reports whether err, which looks like Vault's own failure, came from a proxy
// that rejects heads.
func (q *Queue) probeFindsProxy(ctx context.Context, err error) bool {
	if vaultErr, ok := errors.AsType[*vaultapi.Error](err); !ok || vaultErr.Op != "write" || q.cfg.RejectsHead == nil {
		return false
	}
	if errors.Is(err, vaultapi.ErrSealed) { // a load balancer could send only one probe to that node
		return false
	}
	// Stop probing once heads work, so that an outage costs no further requests or time. After
	// a proxy was found, a success proves nothing, because a standby's redirect may bypass it.
	if q.headPassed.Load() && !q.proxyFound.Load() {
		return false
	}
	found := q.cfg.RejectsHead(ctx, audit.FormatHead(audit.Hash{}))
	if found {
		q.proxyFound.Store(true)
	}
	return found
}

// rejectedByProxy reports whether err is a block page, a redirect to one, or a 4xx response that
// did not come from Vault. Kong's error body passes for Vault's, because it has a request_id, but
// it lists no errors. A standby's redirect has no status.
func rejectedByProxy(err error) bool {
	vaultErr, ok := errors.AsType[*vaultapi.Error](err)
	if !ok {
		return false
	}
	if vaultErr.Status/100 != 4 {
		return vaultErr.Status/100 == 3 || errors.Is(err, vaultapi.ErrNotJSON)
	}
	rejected := errors.Is(err, vaultapi.ErrBadRequest) || errors.Is(err, vaultapi.ErrPermissionDenied)
	return errors.Is(err, vaultapi.ErrMalformed) || (rejected && len(vaultErr.Messages) == 0)
}
