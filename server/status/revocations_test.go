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
		lostAgo      time.Duration
		want         string // empty if the page must not mention the log
		card         string
	}{
		"healthy":        {card: "up to date"},
		"no policy":      {log: revocationlog.Status{WriteErr: vaultapi.ErrPermissionDenied}, want: "signet vault init"},
		"unreadable":     {log: revocationlog.Status{WriteErr: revocationlog.ErrUnreadable}, want: "The revocation log is unusable"},
		"outage":         {log: revocationlog.Status{ReadErr: errors.New("timeout")}, want: "Logouts take effect, but fail"},
		"discarded":      {discardedAgo: time.Minute, want: "were discarded"},
		"discarded once": {discardedAgo: 2 * time.Hour},
		"lost":           {lostAgo: time.Minute, want: "has lost entries"},
		"lost once":      {lostAgo: 2 * time.Hour},
		"full":           {log: revocationlog.Status{Full: true}, want: "The revocation log is full", card: "log full"},
		"reading":        {guard: redisstate.GuardStatus{Untrusted: true, Copying: true}, card: "reading the log"},
		"copying":        {guard: redisstate.GuardStatus{Copying: true}, card: "copying the log into Redis"},
		"without Redis":  {guard: redisstate.GuardStatus{Copying: true, WithoutRedis: true}, card: "checking without Redis"},
		"untrusted": {
			log:   revocationlog.Status{ReadErr: errors.New("timeout")},
			guard: redisstate.GuardStatus{Untrusted: true},
			want:  "Redis may lack revocations",
			card:  "log unavailable",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			page := string(render(t, func(now time.Time) replica {
				r := steadyState(now)
				r.Log, r.Guard = c.log, c.guard
				if c.discardedAgo > 0 {
					r.Log.DiscardedAt = now.Add(-c.discardedAgo)
				}
				if c.lostAgo > 0 {
					r.Log.LostAt = now.Add(-c.lostAgo)
				}
				return r
			}))

			if !strings.Contains(page, c.want) || strings.Contains(page, "revocation log") != (c.want != "") {
				t.Errorf("want %q in:\n%s", c.want, page)
			}
			if !strings.Contains(page, c.card) {
				t.Errorf("want %q in:\n%s", c.card, page)
			}
		})
	}
}
