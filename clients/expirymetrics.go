package clients

import (
	"cmp"
	"crypto/sha256"
	"maps"
	"slices"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
)

// secretUses holds the time, in Unix seconds, at which each secret that has an expiry was last
// presented. Other secrets are not tracked, so they add neither series nor work.
type secretUses map[[sha256.Size]byte]*atomic.Int64

// carryOver returns the uses of the given clients' secrets. It shares the values with u, so a
// use during a reload is not lost.
func (u secretUses) carryOver(clients map[string]*Client) secretUses {
	next := secretUses{}
	for _, c := range clients {
		for sum := range c.secrets.expiries {
			next[sum] = cmp.Or(u[sum], new(atomic.Int64))
		}
	}
	return next
}

var (
	finalExpiryDesc = prometheus.NewDesc("signet_client_last_secret_expiry_timestamp_seconds",
		"When the last of a client's secrets expires. Absent if the client has a secret that never expires.", []string{"client"}, nil)
	secretExpiryDesc = prometheus.NewDesc("signet_client_secret_expiry_timestamp_seconds",
		"When a client secret expires. Absent if it never does.", []string{"client", "credential"}, nil)
	secretUseDesc = prometheus.NewDesc("signet_client_secret_used_timestamp_seconds",
		"When a secret that has an expiry was last presented to this replica, even if it had expired, or 0.", []string{"client", "credential"}, nil)
)

// An expiryCollector reports on the secrets in the current snapshot, so a secret's series
// disappear when it is removed.
type expiryCollector struct{ current *atomic.Pointer[snapshot] }

func (expiryCollector) Describe(descs chan<- *prometheus.Desc) {
	descs <- finalExpiryDesc
	descs <- secretExpiryDesc
	descs <- secretUseDesc
}

func (e expiryCollector) Collect(metrics chan<- prometheus.Metric) {
	gauge := func(desc *prometheus.Desc, seconds int64, labels ...string) {
		metrics <- prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, float64(seconds), labels...)
	}

	current := e.current.Load()
	for id, c := range current.clients {
		expiries := c.secrets.expiries
		if expiries == nil || c.Disabled {
			continue
		}
		sums := slices.SortedFunc(maps.Keys(expiries), func(a, b [sha256.Size]byte) int { return expiries[a].Compare(expiries[b]) })
		if len(sums) == c.secrets.live {
			gauge(finalExpiryDesc, expiries[sums[len(sums)-1]].Unix(), id)
		}

		// Two secrets can have the same short name, and a duplicate series would fail the whole
		// scrape. The one that expires first is reported.
		var names []string
		for _, sum := range sums {
			if name := SecretName(formatHash(sum)); !slices.Contains(names, name) {
				names = append(names, name)
				gauge(secretExpiryDesc, expiries[sum].Unix(), id, name)
				gauge(secretUseDesc, current.secretUses[sum].Load(), id, name)
			}
		}
	}
}
