package status_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"signet/redis/redisstate"
	"signet/vaultkeys/revocationlog"
	"signet/vaultkeys/vaultapi"
)

func TestRevocationBanners(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		log          revocationlog.Status
		guard        redisstate.GuardStatus
		discardedAgo time.Duration
		want         string // empty if the page must not mention the log
	}{
		"healthy":        {},
		"no policy":      {log: revocationlog.Status{Err: vaultapi.ErrPermissionDenied}, want: "signet vault init"},
		"unreadable":     {log: revocationlog.Status{Err: revocationlog.ErrUnreadable}, want: "The revocation log is unusable"},
		"outage":         {log: revocationlog.Status{Err: errors.New("timeout")}, want: "Logouts take effect, but fail"},
		"discarded":      {discardedAgo: time.Minute, want: "were discarded"},
		"discarded once": {discardedAgo: 2 * time.Hour},
		"catching up":    {guard: redisstate.GuardStatus{Untrusted: 1}},
		"evicting":       {guard: redisstate.GuardStatus{Untrusted: 1, Err: redisstate.ErrEvicting}, want: "it evicts keys"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			page := string(render(t, func(now time.Time) replica {
				r := steadyState(now)
				r.Log, r.Guard = c.log, c.guard
				if c.discardedAgo > 0 {
					r.Log.DiscardedAt = now.Add(-c.discardedAgo)
				}
				return r
			}))

			if !strings.Contains(page, c.want) || strings.Contains(page, "revocation log") != (c.want != "") {
				t.Errorf("want %q in:\n%s", c.want, page)
			}
		})
	}
}
