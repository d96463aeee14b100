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

// sample has the values of some metrics at one moment.
type sample struct {
	at     time.Time
	gauges map[string]float64 // by name; only gauges without labels

	// Counts since the start of the process.
	tokens          uint64             // tokens issued
	refused         map[refusal]uint64 // refused requests of authenticated clients
	unauthenticated uint64             // requests whose client failed to authenticate
}

// refusal has what refused requests are counted by: the kind of request, and the OAuth error code
// of the answer.
type refusal struct{ useCase, code string }

// readMetrics returns the values of the metrics. A metric that cannot be read is 0, and its error is
// ignored, because people need the page most when something is broken.
func (p *Page) readMetrics(now time.Time) sample {
	s := sample{at: now, refused: map[refusal]uint64{}, gauges: map[string]float64{}}
	families, _ := p.cfg.Gatherer.Gather()
	for _, f := range families {
		for _, m := range f.GetMetric() {
			n := uint64(m.GetCounter().GetValue())
			switch f.GetName() {
			case "signet_tokens_issued_total":
				s.tokens += n
			case "signet_requests_refused_total":
				s.refused[refusal{label(m, "use_case"), label(m, "code")}] += n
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

// label returns the value of a label; empty if the metric does not have it.
func label(m *dto.Metric, name string) string {
	for _, l := range m.GetLabel() {
		if l.GetName() == name {
			return l.GetValue()
		}
	}
	return ""
}

// minutes is how many minutes the page shows.
const minutes = 60

// history has a sample of the metrics for each minute of the last hour.
type history struct {
	mu      sync.Mutex
	samples []sample // ascending
}

// Run takes a sample each minute until ctx ends.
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

// add adds a sample, and keeps only the samples of the last hour. It ignores a sample with a lower count
// than the sample before: counters never decrease, so the metrics could not be read.
func (h *history) add(s sample) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if n := len(h.samples); n > 0 && s.tokens < h.samples[n-1].tokens {
		return
	}
	h.samples = append(h.samples[max(0, len(h.samples)-minutes+1):], s)
}

// hour has what happened in the last hour. The series have a count for each minute.
type hour struct {
	columns         htmlpage.Columns // the minutes
	rate            float64          // tokens a second, over the last one to two minutes
	tokens          htmlpage.Series
	refused         htmlpage.Series
	unauthenticated htmlpage.Series
	reasons         map[refusal]uint64 // the refused requests of the whole hour, by reason
}

// hour returns what happened in the last hour, from the samples of each minute and the current one.
func (h *history) hour(now *sample) hour {
	h.mu.Lock()
	samples := append(slices.Clone(h.samples), *now)
	h.mu.Unlock()
	out := hour{
		columns:         htmlpage.Columns{Length: time.Minute, ShortLayout: "15:04", LongLayout: "15:04"},
		tokens:          htmlpage.Series{Name: "Tokens", Class: "c0", Sums: make([]uint64, minutes)},
		refused:         htmlpage.Series{Name: "Refusals", Class: "c1", Sums: make([]uint64, minutes)},
		unauthenticated: htmlpage.Series{Name: "Authentication failures", Class: "c2", Sums: make([]uint64, minutes)},
		reasons:         map[refusal]uint64{},
	}
	begin := now.at.UTC().Add(-(minutes - 1) * time.Minute).Truncate(time.Minute)
	for i := range minutes {
		out.columns.Starts = append(out.columns.Starts, begin.Add(time.Duration(i)*time.Minute))
	}
	for i := range samples[1:] {
		out.add(&samples[i], &samples[i+1])
	}

	// The last element of samples is the current sample, now. The rate is counted from two samples
	// earlier, which is one to two minutes ago. The sample just before now may be too young for a rate.
	earlier := samples[max(0, len(samples)-3)]
	seconds := now.at.Sub(earlier.at).Seconds()
	couldRead := now.tokens >= earlier.tokens
	if seconds > 0 && couldRead {
		out.rate = float64(now.tokens-earlier.tokens) / seconds
	}
	return out
}

// add adds what was counted between two samples to the minute of the first one.
func (h *hour) add(before, after *sample) {
	couldRead := after.tokens >= before.tokens && after.unauthenticated >= before.unauthenticated
	if !couldRead { // counters never decrease
		return
	}
	minute := h.columns.Index(before.at)
	h.tokens.Sums[minute] += after.tokens - before.tokens
	h.unauthenticated.Sums[minute] += after.unauthenticated - before.unauthenticated
	for r, n := range after.refused {
		if n > before.refused[r] {
			h.refused.Sums[minute] += n - before.refused[r]
			h.reasons[r] += n - before.refused[r]
		}
	}
}

// allRefused returns the number of requests that were refused for any reason.
func (h *hour) allRefused() uint64 { return h.refused.Total() + h.unauthenticated.Total() }

// section returns the section about the last hour.
func (h *hour) section() htmlpage.Section {
	s := htmlpage.Section{ID: "hour", Title: "The last hour", Lead: "There was no request."}
	if h.tokens.Total()+h.allRefused() > 0 {
		s.Lead = "Each row has its own scale; a column for every minute."
		s.Plot = h.columns.Strips("hour-plot", "Tokens and refusals in the last hour", []htmlpage.Series{h.tokens, h.refused, h.unauthenticated})
		s.Tables = []htmlpage.Table{h.reasonTable()}
	}
	return s
}

// reasonTable returns a table of the refusals by reason, the most frequent first.
func (h *hour) reasonTable() htmlpage.Table {
	t := htmlpage.Table{
		Caption: "Refused in the last hour", Head: append(htmlpage.TextColumns("Request", "Answer"), htmlpage.NumberColumns("Times")...),
		Note: "The log names the client and the reason of each.",
	}
	byCount := func(a, b refusal) int {
		return cmp.Or(cmp.Compare(h.reasons[b], h.reasons[a]), cmp.Compare(a.useCase, b.useCase), cmp.Compare(a.code, b.code))
	}
	for _, r := range slices.SortedFunc(maps.Keys(h.reasons), byCount) {
		t.Rows = append(t.Rows, []htmlpage.Field{htmlpage.Plain(strings.ReplaceAll(r.useCase, "_", " ")), htmlpage.Plain(r.code), htmlpage.Number(h.reasons[r])})
	}
	if n := h.unauthenticated.Total(); n > 0 {
		t.Rows = append(t.Rows, []htmlpage.Field{htmlpage.Plain("client authentication"), htmlpage.Plain("invalid_client"), htmlpage.Number(n)})
	}
	return t
}
