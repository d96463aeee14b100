package status_test

import (
	"fmt"
	"html"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"signet/internal/finding"
	"signet/vaultkeys/vaultapi"
)

// limiting returns a healthy replica that rejects tokens of the clients in the given minute of the
// last hour. Each client has more rejections than the one after it.
func limiting(minute int, ids ...string) func(time.Time) replica {
	return func(now time.Time) replica {
		r := steadyState(now)
		r.each = func(current int, c counters) {
			for i, id := range ids {
				if current == minute {
					c.limited.WithLabelValues(id).Add(float64(len(ids) - i))
				}
			}
		}
		return r
	}
}

// failing returns a healthy replica that rejects n requests with the code in the given minute.
func failing(minute int, code string, n float64) func(time.Time) replica {
	return func(now time.Time) replica {
		r := steadyState(now)
		r.each = func(current int, c counters) {
			if current == minute {
				c.rejected.WithLabelValues("client_credentials", code).Add(n)
			}
		}
		return r
	}
}

func steadyExcept(change func(*replica, time.Time)) func(time.Time) replica {
	return func(now time.Time) replica {
		r := steadyState(now)
		change(&r, now)
		return r
	}
}

var verdictPattern = regexp.MustCompile(`</h1>\n<p class="card verdict (\w+)">([^<]*)</p>`)

func TestPageOpensWithVerdict(t *testing.T) {
	const well = "good: All is well: this replica is signing, Redis is available, and no client is being rate-limited."

	for name, c := range map[string]struct {
		state func(time.Time) replica
		want  string
	}{
		"steady":          {steadyState, well},
		"rotation":        {duringRotation, well},
		"limited earlier": {limiting(50, "looper"), well},
		"limited":         {limiting(59, "looper"), "warn: This replica is running, but it is rate-limiting requests from looper."},
		"many limited":    {limiting(57, "d", "c", "b", "a"), "warn: This replica is running, but it is rate-limiting requests from d, c, b and more."},
		"overloaded":      {failing(59, "temporarily_unavailable", 900), "warn: This replica is running, but 900 requests failed with status 500 or 503 in the last 5 minutes."},
		"internal errors": {failing(59, "server_error", 900), "warn: This replica is running, but 900 requests failed with status 500 or 503 in the last 5 minutes."},
		"a few timeouts":  {failing(59, "temporarily_unavailable", 3), well},
		"earlier outage":  {failing(50, "temporarily_unavailable", 900), well},
		"callers' errors": {failing(59, "invalid_scope", 900), well},
		"signing untested": {
			steadyExcept(func(r *replica, _ time.Time) { r.CanaryResults = nil }),
			"warn: This replica is running, but there is a warning about Vault.",
		},
		"Redis warning": {
			steadyExcept(func(r *replica, _ time.Time) { r.RedisWarnings = []finding.Finding{{Problem: "appendonly is no"}} }),
			"warn: This replica is running, but there is a warning about Redis.",
		},
		"old key without rotation": {
			steadyExcept(func(r *replica, now time.Time) {
				r.Rings[0] = ringState(now, "signet-es256", 4, 800*day)
				r.Rings[0].Policy.RotationPeriod = 0
			}),
			"warn: This replica is running, but a key of signet-es256 is over its age limit.",
		},
		"Vault sealed": {
			steadyExcept(func(r *replica, _ time.Time) { r.CanaryResults["signet-es256"] = vaultapi.ErrSealed }),
			"bad: 1 problem needs attention: Cannot sign with signet-es256.",
		},
		"many problems": {
			withAlarms,
			"bad: 7 problems need attention: Cannot sign with signet-ed25519; Rotation overdue for signet-es256; Redis is not responding and more.",
		},
	} {
		t.Run(name, func(t *testing.T) {
			match := verdictPattern.FindSubmatch(render(t, c.state))
			if match == nil {
				t.Fatal("no verdict follows the heading")
			}
			if got := html.UnescapeString(fmt.Sprintf("%s: %s", match[1], match[2])); got != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}

func TestCardCountsOnlyRecentRateLimiting(t *testing.T) {
	got := summaryText(t, steadyExcept(func(r *replica, _ time.Time) {
		r.each = func(minute int, c counters) {
			c.limited.WithLabelValues("looper").Add(100)
			switch minute {
			case 10:
				c.limited.WithLabelValues("stopped").Add(5000)
				c.limited.WithLabelValues("readded").Add(100)
			case 58: // the client is removed and added again, which resets its counter
				c.limited.Delete(prometheus.Labels{"client": "readded"})
				c.limited.WithLabelValues("readded").Inc()
			case 59:
				c.limited.WithLabelValues("readded").Add(7)
			}
		}
	}))
	if want := "Rate-limited clients 2 in the last 5 minutes looper: 400 tokens rejected readded: 7 tokens rejected"; !strings.HasSuffix(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// withManyLimitedClients returns a replica that limits as many clients as the metric has series
// for. The first IDs are invalid, but the page must not rely on that.
func withManyLimitedClients(now time.Time) replica {
	ids := []string{"<script>alert(1)</script>", "a\u202eb", strings.Repeat("W", 128), "other clients"}
	for len(ids) < 1001 {
		ids = append(ids, fmt.Sprint("client-", len(ids)))
	}
	r := limiting(59, ids...)(now)
	limit := r.each
	r.each = func(minute int, c counters) {
		limit(minute, c)
		for _, code := range []string{"temporarily_unavailable", "invalid_authorization_details"} {
			c.rejected.WithLabelValues("client_credentials", code).Inc()
		}
	}
	return r
}

func TestManyLimitedClients(t *testing.T) {
	page := string(render(t, withManyLimitedClients))
	for text, want := range map[string]int{
		"&lt;script&gt;": 2, `a\u202eb`: 2, "<script": 0, "\u202e": 0, // in the verdict and on the card
		">client-": 6, strings.Repeat("W", 128): 2, "1,001 in the last": 1,
		`class="whole"><bdi>temporarily_unavailable<`: 1, // does not wrap on a phone
	} {
		if got := strings.Count(page, text); got != want {
			t.Errorf("got %q %d times, want %d", text, got, want)
		}
	}
}

func TestLastHourPrecedesRingsAndIsLabeled(t *testing.T) {
	page := string(render(t, steadyState))
	if hour := strings.Index(page, `id="hour"`); hour < 0 || hour > strings.Index(page, `id="ring-0"`) {
		t.Error("the last hour does not precede the rings")
	}
	for _, label := range []string{">Authentication failures per minute<", ">total 356<", ">0</text>", ">09:00 UTC<", "numbers: events in the table<"} {
		if !strings.Contains(page, label) {
			t.Errorf("page does not contain %q", label)
		}
	}
}
