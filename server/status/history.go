package status

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	dto "github.com/prometheus/client_model/go"

	"signet/internal/htmlpage"
)

// A sample is a snapshot of selected metrics.
type sample struct {
	at     time.Time
	gauges map[string]float64 // unlabeled gauges by name

	// Totals since the process started.
	tokens          uint64               // tokens issued
	rejected        map[rejection]uint64 // rejected requests from authenticated clients
	unauthenticated uint64               // client authentication failures
	limited         map[string]uint64    // tokens rejected by the rate limit, by client; the metric bounds its size
}

// A rejection groups rejected requests by request type and OAuth error code.
type rejection struct{ operation, code string }

// readMetrics samples the metrics. It treats metrics that cannot be read as zero instead of
// failing, because the page is needed most when something is broken.
func (p *Page) readMetrics(now time.Time) sample {
	s := sample{at: now, rejected: map[rejection]uint64{}, limited: map[string]uint64{}, gauges: map[string]float64{}}

	families, _ := p.cfg.Gatherer.Gather()
	for _, f := range families {
		for _, m := range f.GetMetric() {
			n := uint64(m.GetCounter().GetValue())
			switch f.GetName() {
			case "signet_tokens_issued_total":
				s.tokens += n
			case "signet_requests_refused_total":
				s.rejected[rejection{label(m, "use_case"), label(m, "code")}] += n
			case "signet_client_rate_limited_total":
				s.limited[label(m, "client")] = n
			case "signet_client_authentications_total":
				if label(m, "result") == "refused" {
					s.unauthenticated += n
				}
			default:
				if f.GetType() == dto.MetricType_GAUGE && len(m.GetLabel()) == 0 {
					s.gauges[f.GetName()] = m.GetGauge().GetValue()
				}
			}
		}
	}
	return s
}

// label returns the value of m's label with the given name, or "" if there is no such
// label.
func label(m *dto.Metric, name string) string {
	for _, l := range m.GetLabel() {
		if l.GetName() == name {
			return l.GetValue()
		}
	}
	return ""
}

// historyMinutes is the length of the history in minutes.
const historyMinutes = 60

// history holds one sample per minute for the last hour.
type history struct {
	mu      sync.Mutex
	samples []sample // oldest first
}

// Run takes a sample every minute until ctx is done.
func (p *Page) Run(ctx context.Context) error {
	ticker := time.NewTicker(time.Minute)
	defer ticker.Stop()
	for {
		p.history.add(p.readMetrics(time.Now()))
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C:
		}
	}
}

// add appends s and drops samples that are more than an hour old. It ignores s if the token
// counter has decreased, which means that the metrics could not be read.
func (h *history) add(s sample) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if n := len(h.samples); n > 0 && s.tokens < h.samples[n-1].tokens {
		return
	}
	h.samples = append(slices.Delete(h.samples, 0, max(0, len(h.samples)-historyMinutes+1)), s)
}

// An hourSummary describes the last hour of traffic. Each series has one count per minute.
type hourSummary struct {
	columns         htmlpage.Columns
	rate            float64 // tokens per second over the last one to two minutes
	tokens          htmlpage.Series
	rejected        htmlpage.Series
	unauthenticated htmlpage.Series
	reasons         map[rejection]uint64 // totals for the hour
	recent          recentSummary
}

// A recentSummary describes the last five minutes.
type recentSummary struct {
	tokens, failed uint64            // failed counts the requests that received a 500 or 503
	limited        map[string]uint64 // rejected tokens by client
}

// limitedClients returns the rate-limited clients, starting with the most rejected tokens.
func (r *recentSummary) limitedClients() []string {
	return slices.SortedFunc(maps.Keys(r.limited), func(a, b string) int {
		return cmp.Or(cmp.Compare(r.limited[b], r.limited[a]), cmp.Compare(a, b))
	})
}

// lastHour summarizes the stored samples together with the current sample.
func (h *history) lastHour(now *sample) hourSummary {
	h.mu.Lock()
	samples := append(slices.Clone(h.samples), *now)
	h.mu.Unlock()

	out := hourSummary{
		columns:         htmlpage.Columns{Length: time.Minute, ShortLayout: "15:04 MST", LongLayout: "15:04"},
		tokens:          htmlpage.Series{Name: "Tokens per minute", Class: "c0", Sums: make([]uint64, historyMinutes)},
		rejected:        htmlpage.Series{Name: "Other rejections per minute", Class: "c1", Sums: make([]uint64, historyMinutes)},
		unauthenticated: htmlpage.Series{Name: "Authentication failures per minute", Class: "c2", Sums: make([]uint64, historyMinutes)},
		reasons:         map[rejection]uint64{},
		recent:          recentSummary{limited: map[string]uint64{}},
	}

	start := now.at.UTC().Add(-(historyMinutes - 1) * time.Minute).Truncate(time.Minute)
	for i := range historyMinutes {
		out.columns.Starts = append(out.columns.Starts, start.Add(time.Duration(i)*time.Minute))
	}
	for i := range samples[1:] {
		out.add(&samples[i], &samples[i+1])
	}

	// Measure the rate from the second most recent stored sample, which is one to two
	// minutes old. The most recent sample may be too new to give a meaningful rate.
	earlier := samples[max(0, len(samples)-3)]
	seconds := now.at.Sub(earlier.at).Seconds()
	valid := now.tokens >= earlier.tokens
	if seconds > 0 && valid {
		out.rate = float64(now.tokens-earlier.tokens) / seconds
	}
	return out
}

// add adds the increase between two samples to the minute in which the earlier sample was
// taken.
func (h *hourSummary) add(before, after *sample) {
	valid := after.tokens >= before.tokens && after.unauthenticated >= before.unauthenticated
	if !valid { // counters never decrease, so one of the samples is invalid
		return
	}

	minute := h.columns.Index(before.at)
	recent := minute >= historyMinutes-5
	h.tokens.Sums[minute] += after.tokens - before.tokens
	h.unauthenticated.Sums[minute] += after.unauthenticated - before.unauthenticated
	for r, n := range after.rejected {
		if n > before.rejected[r] {
			h.rejected.Sums[minute] += n - before.rejected[r]
			h.reasons[r] += n - before.rejected[r]
			if recent && (r.code == "temporarily_unavailable" || r.code == "server_error") {
				h.recent.failed += n - before.rejected[r]
			}
		}
	}

	if !recent {
		return
	}
	h.recent.tokens += after.tokens - before.tokens
	for id, n := range after.limited {
		if n > before.limited[id] {
			h.recent.limited[id] += n - before.limited[id]
		}
	}
}

// allRejected returns the number of rejected requests, including authentication failures.
func (h *hourSummary) allRejected() uint64 { return h.rejected.Total() + h.unauthenticated.Total() }

func (h *hourSummary) section() htmlpage.Section {
	s := htmlpage.Section{ID: "hour", Title: "Last hour", Lead: "No tokens were issued and no requests were rejected in the last hour."}
	if h.tokens.Total()+h.allRejected() > 0 {
		s.Lead = "Each column represents one minute. Each row has its own scale, which ends at its busiest minute."
		s.Plot = h.columns.Strips("hour-plot", "Tokens and rejections in the last hour", []htmlpage.Series{h.tokens, h.unauthenticated, h.rejected})
		s.Tables = []htmlpage.Table{h.reasonTable()}
	}
	return s
}

// reasonTable lists the rejections by reason, most frequent first.
func (h *hourSummary) reasonTable() htmlpage.Table {
	t := htmlpage.Table{
		Caption: "Rejected in the last hour",
		Head:    append(htmlpage.TextColumns("Request", "Error"), htmlpage.NumberColumns("Count")...),
		Note:    "The log gives the client and the reason for each rejection, but omits most that are rate_limited.",
	}
	byCount := func(a, b rejection) int {
		return cmp.Or(cmp.Compare(h.reasons[b], h.reasons[a]), cmp.Compare(a.operation, b.operation), cmp.Compare(a.code, b.code))
	}
	for _, r := range slices.SortedFunc(maps.Keys(h.reasons), byCount) {
		t.Rows = append(t.Rows, []htmlpage.Field{htmlpage.Plain(strings.ReplaceAll(r.operation, "_", " ")), {Text: r.code, Class: "whole"}, htmlpage.Number(h.reasons[r])})
	}
	if n := h.unauthenticated.Total(); n > 0 {
		t.Rows = append(t.Rows, []htmlpage.Field{htmlpage.Plain("client authentication"), htmlpage.Plain("invalid_client"), htmlpage.Number(n)})
	}
	return t
}
