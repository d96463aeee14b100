package checklist

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"

	"signet/clients"
	"signet/config"
	"signet/redis/redisconn"
	"signet/refresh"
	"signet/refresh/refreshtest"
	"signet/testutil"
	"signet/testutil/redistest"
	"signet/vaultkeys/lifecycle"
)

func TestCheckQuotas(t *testing.T) {
	const (
		day     = 24 * time.Hour
		limit   = 3_700_000 // a loop over new users takes half with a quota of 1,000
		other   = "- {id: other, grants: [issue, refresh_token], subjects: ['user:*'], audiences: [api], session_quota: 10}\n"
		service = "- {id: service, grants: [client_credentials], audiences: [api]}\n"
	)
	shop := func(quota string) string {
		return "- {id: shop, grants: [issue, refresh_token], subjects: ['user:*'], audiences: [api]" + quota + "}\n"
	}
	var idle strings.Builder // enough clients to fill the list, whose IDs sort before the shop's
	for n := range maxWithoutQuota + 1 {
		fmt.Fprintf(&idle, "- {id: idle-%d, grants: [issue, refresh_token], subjects: ['user:*'], audiences: [api]}\n", n)
	}
	cfg := &config.Config{
		Rings:   []lifecycle.RingConfig{{Name: "main", Policy: lifecycle.Policy{MaxTTL: time.Hour}}},
		Tokens:  config.Tokens{TTL: time.Minute},
		Refresh: config.Refresh{Idle: 7 * day, Absolute: 30 * day},
	}

	// The shop has two logins within its idle timeout, and one before it.
	server := miniredis.RunT(t)
	store := refreshtest.New(refresh.Config{
		Redis:    redistest.Open(t, redisconn.Config{Addresses: []string{server.Addr()}, Timeout: time.Minute}),
		Timeout:  time.Minute,
		Keys:     refreshtest.NewKeys(),
		Idle:     30 * day,
		Absolute: 30 * day,
	})
	for _, age := range []time.Duration{8 * day, 6 * day, time.Hour} {
		server.SetTime(time.Now().Add(-age))
		if _, _, err := store.Create(t.Context(), refresh.NewFamily(), refresh.Session{ClientID: "shop", Subject: "user:alice"}); err != nil {
			t.Fatal(err)
		}
	}

	for name, test := range map[string]struct {
		entries    string
		maxMemory  float64
		redisError string
		want       Result
		wantText   string
	}{
		"no login service":        {service, limit, "", OK, "at most one client"},
		"one login service":       {service + shop(""), limit, "", OK, "at most one client"},
		"no quota":                {other + shop(""), limit, "", NotChecked, "about 2 logins in the last 168h; with more than 1000,"},
		"no quota and no limit":   {other + shop(""), 0, "", NotChecked, "about 2 logins in the last 168h once you know"},
		"many without a quota":    {idle.String() + shop(""), 0, "", NotChecked, "2 more clients have no quota"},
		"the busiest of many":     {idle.String() + shop(""), 0, "", NotChecked, `"shop" has no quota`},
		"a low quota among many":  {idle.String() + shop(", session_quota: 4"), 0, "", NotChecked, "could need a quota of 5"},
		"too low for a logout":    {other + shop(", session_quota: 4"), limit, "", NotChecked, "could need a quota of 5, but has 4"},
		"too low for the one":     {shop(", session_quota: 4"), 0, "", NotChecked, "could need a quota of 5"},
		"enough for a logout":     {other + shop(", session_quota: 5"), limit, "", OK, "covers its logins"},
		"half of Redis":           {other + shop(", session_quota: 1000"), limit, "", OK, "covers its logins"},
		"more than half of Redis": {other + shop(", session_quota: 1001"), limit, "", NotChecked, `"shop" is above 1000`},
		"unknown limit":           {other + shop(", session_quota: 5"), 0, "", NotChecked, "docs/integrate/sessions.md#session-quotas"},
		"ZCOUNT is denied":        {shop(", session_quota: 5"), limit, "NOPERM no permissions", NotChecked, "denies ZCOUNT"},
	} {
		t.Run(name, func(t *testing.T) {
			registry, err := clients.Open(clients.Config{
				Path:     testutil.TempFile(t, "clients.yaml", "clients:\n"+test.entries),
				Defaults: cfg.ClientDefaults(),
				Logger:   slog.New(slog.DiscardHandler),
			})
			if err != nil {
				t.Fatal(err)
			}
			server.SetError(test.redisError)
			l := New()

			l.checkQuotas(t.Context(), cfg, store, registry.List(), test.maxMemory)

			l.want(t, "session-quotas", test.want, test.wantText)
		})
	}
}
