package report_test

import (
	"maps"
	"testing"
	"time"

	"signet/audit"
	"signet/auditor/report"
	"signet/vaultkeys/lifecycle"
)

var (
	baseTime = time.Date(2026, 3, 2, 0, 0, 0, 0, time.UTC) // a Monday
	hour     = time.Hour
	day      = 24 * time.Hour
)

// ring is rotated every 90 days, and its tokens are valid for an hour.
var ring = lifecycle.RingConfig{Name: "es", Policy: lifecycle.Policy{
	PublishDelay: day, MaxTTL: hour, RotationPeriod: 90 * day, RetireMargin: 5 * time.Minute,
	RefreshInterval: 10 * time.Second, ClockSkew: 5 * time.Second,
}}

// A journal feeds records to a Collector and assigns their sequence numbers, which are
// separate for each replica.
type journal struct {
	*report.Collector
	seq map[string]uint64 // last sequence number, by replica
}

func newJournal(cfg report.Config) *journal {
	if cfg.Now.IsZero() {
		cfg.Now = baseTime.Add(365 * day)
	}
	return &journal{Collector: report.New(cfg), seq: map[string]uint64{}}
}

// chainID is the hash chain that all test records belong to.
const chainID = 0

// add adds r with the given timestamp. The replica name defaults to signet-0.
func (j *journal) add(at time.Time, r audit.Record) {
	if r.Replica == "" {
		r.Replica = "signet-0"
	}
	j.seq[r.Replica]++
	r.V, r.Seq, r.Time = audit.Version, j.seq[r.Replica], at
	j.AddRecord(&r, chainID)
}

// addIntents adds the intent records of one batch and returns the batch number.
func (j *journal) addIntents(at time.Time, tokens ...audit.Record) (batch uint64) {
	batch = j.seq["signet-0"] + 1
	for _, r := range tokens {
		if r.Event == "" {
			r.Event = audit.EventToken
		}
		r.Batch = batch
		j.add(at, r)
	}
	return batch
}

// addOutcome adds the outcome record of a batch. It takes either a single outcome that
// applies to the whole batch or one outcome per item.
func (j *journal) addOutcome(at time.Time, batch uint64, items int, outcomes ...audit.Outcome) {
	r := audit.Record{Event: audit.EventBatch, Batch: batch, Items: items}
	if len(outcomes) == 1 {
		r.Outcome = outcomes[0]
	} else {
		r.Outcomes = outcomes
	}
	j.add(at, r)
}

func (j *journal) issue(at time.Time, tokens ...audit.Record) {
	batch := j.addIntents(at, tokens...)
	j.addOutcome(at, batch, len(tokens), audit.OutcomeIssued)
}

func tokenRecord(client string) audit.Record {
	return audit.Record{ClientID: client, Grant: "client_credentials", Audience: []string{"a"}, Ring: "es", KeyVersion: 1}
}

func totals(r *report.Report, dimension string) map[string]uint64 {
	out := map[string]uint64{}
	for _, v := range r.Dimension(dimension).Values {
		out[v.Value] = v.Total
	}
	return out
}

func checkTotals(t *testing.T, r *report.Report, dimension string, want map[string]uint64) {
	t.Helper()
	if got := totals(r, dimension); !maps.Equal(got, want) {
		t.Errorf("%s = %v, want %v", dimension, got, want)
	}
}
