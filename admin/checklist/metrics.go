package checklist

import "strings"

// MetricsPath selects the metrics that CheckMetrics reads.
const MetricsPath = "/metrics?name[]=" + headsPaused + "&name[]=" + tokenTTL

const (
	headsPaused = "signet_sign_heads_paused"
	tokenTTL    = "signet_vault_token_ttl_seconds" //nolint:gosec // G101: the name of a metric
)

// CheckMetrics adds the current faults that only the replica can see, and reports whether the
// replica runs a keeper that has a Vault token. The check must not try the keeper's login
// itself, because five rejected logins can lock every keeper out of Vault.
func (l List) CheckMetrics(metrics string) (keeperLoggedIn bool) {
	for line := range strings.Lines(metrics) {
		switch series, value, _ := strings.Cut(strings.TrimSpace(line), " "); series {
		case headsPaused:
			if value != "0" {
				l.Fail("heads", "the replica is signing without heads, because a proxy seems to reject them",
					"have the proxy in front of Vault pass X-Correlation-Id, and restart the replica")
			}
		case tokenTTL + `{login="keeper"}`:
			// An unknown expiry shows nothing, because OpenBao's expired tokens have one too.
			keeperLoggedIn = value != "0" && value != "+Inf"
			if value == "0" {
				l.Fail("keeper", "this replica's keeper is not logged in to Vault",
					"if its log has `vault login rejected`, follow docs/operate/alerts.md#signetvaultlogin")
			}
		}
	}
	return keeperLoggedIn
}
