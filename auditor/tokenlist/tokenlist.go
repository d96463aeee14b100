// Package tokenlist searches the issuance records for tokens. It implements `signet audit
// tokens`. It does not read Vault's audit log, so its results are only as trustworthy as the
// records. A [Listener] lists the records that a reconciliation checks against that log.
package tokenlist

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"signet/audit"
	"signet/auditor/logmerge"
	"signet/auditor/logscan"
	"signet/auditor/records"
	"signet/clients"
	"signet/internal/logsafe"
)

// A Filter selects tokens by their recorded values. A zero field matches every token. A client,
// subject or audience also matches the sanitized form in which the records hold it. A slash directly
// after an audience's host name is ignored.
type Filter struct {
	Ring, Client, Subject, Audience string
	KeyVersion                      int
	// JTI selects one token. Every attempt to sign it is listed, whatever its outcome.
	JTI string
}

func (f Filter) sanitized() Filter {
	f.Client, f.Subject, f.Audience = logsafe.Text(f.Client), logsafe.Text(f.Subject), logsafe.Text(f.Audience)
	return f
}

// Masked reports whether the records mask one of f's values, and returns what they keep of it.
// The filter then also selects the tokens of other values with that masked form.
func (f Filter) Masked() (string, bool) {
	for _, value := range []string{f.Client, f.Subject, f.Audience} {
		if recorded := logsafe.Text(value); recorded != value && logsafe.IsMasked(recorded) {
			return recorded, true
		}
	}
	return "", false
}

// Undelivered is the outcome of a token that was signed but not returned to the caller. Such a
// token is listed anyway, because only the replica vouches that it did not leave.
const Undelivered = audit.Outcome(audit.EventUndelivered)

// maxHeld is the number of tokens that wait for a record that they were undelivered. That record
// follows within the same request, and this many tokens take a saturated replica several seconds.
var maxHeld = 1 << 16

// A Token is a token's intent record and what became of it.
type Token struct {
	Record audit.Record
	// Outcome is empty if the replica died before it recorded one, in which case the token
	// may have been issued.
	Outcome audit.Outcome
}

func (t *Token) mayBeIssued() bool { return t.Outcome == audit.OutcomeIssued || t.Outcome == "" }

// A Summary describes a finished search.
type Summary struct {
	Tokens      int // number of calls to emit
	Undelivered int // how many of those tokens have the outcome [Undelivered]
	Breaks      int // number of places where a hash chain is broken
	Coverage    logmerge.Coverage

	edges map[string]*edges // by replica
}

// List calls emit for each token that matches f, was recorded in the period and may have been
// issued or was [Undelivered]. The period excludes its end. Tokens are emitted while the records
// are read, because there may be millions.
func List(ctx context.Context, source logscan.Source, f Filter, period logscan.Span, emit func(*Token)) (*Summary, error) {
	s := newSearch(f, period, emit)
	read, err := records.Read(ctx, source, func(records.Problem) { s.summary.Breaks++ }, s.add)
	if err != nil {
		return nil, err
	}

	// If the user passed the wrong or only empty files, the result must not suggest that no
	// tokens were issued. Damaged records count as breaks.
	if read.Records == 0 && s.summary.Breaks == 0 {
		return nil, fmt.Errorf("found no issuance record in %s; check that this is the right file", strings.Join(source.Paths, ", "))
	}
	return s.finish(read), nil
}

type search struct {
	filter    Filter
	sanitized Filter
	period    logscan.Span
	emit      func(*Token)

	pending    records.Batches[[]*Token] // matching tokens whose batch has no outcome yet
	held       []*Token                  // those with an outcome, oldest first
	deliveries map[tokenID]delivery      // of the pending and the held tokens
	summary    Summary
}

func newSearch(f Filter, period logscan.Span, emit func(*Token)) *search {
	return &search{
		filter:     f,
		sanitized:  f.sanitized(),
		period:     period,
		emit:       emit,
		deliveries: map[tokenID]delivery{},
		summary:    Summary{edges: map[string]*edges{}},
	}
}

// finish emits the remaining tokens, after the last record.
func (s *search) finish(read *records.Summary) *Summary {
	s.abandon(records.Forever)
	if s.filter.JTI != "" {
		slices.SortStableFunc(s.held, func(a, b *Token) int { return a.Record.Time.Compare(b.Record.Time) })
	}
	for len(s.held) > 0 {
		s.release()
	}

	s.summary.Coverage = logmerge.NewCoverage(logscan.Span{}, read.Replicas)
	return new(s.summary) // a copy, which does not retain the search
}

type tokenID struct{ replica, jti string }

type delivery struct {
	attempts int // to sign the token, that are pending or held
	failed   bool
	reason   string
}

func (s *search) add(r *records.Record) error {
	s.summary.noteEdges(r)

	switch r.Event { //nolint:exhaustive // other events do not affect the list
	case audit.EventToken:
		return s.addIntent(r)
	case audit.EventBatch:
		tokens, _ := s.pending.Settle(r.Chain, r.Batch)
		for _, t := range tokens {
			t.Outcome = records.OutcomeOf(r.Outcome, r.Outcomes, t.Record.Seq-r.Batch)
			s.settle(t)
		}
	case audit.EventUndelivered:
		id := tokenID{replica: string(r.Replica), jti: string(r.JTI)}
		if d, ok := s.deliveries[id]; ok {
			s.deliveries[id] = delivery{attempts: d.attempts, failed: true, reason: string(r.Reason)}
		}
	}
	return nil
}

func (s *search) addIntent(r *records.Record) error {
	if !s.mayMatch(r, &s.filter) && !s.mayMatch(r, &s.sanitized) {
		return nil
	}
	full, err := r.Full()
	if err != nil {
		return err
	}
	if s.filter.Audience != "" && !clients.HasAudience(full.Audience, s.filter.Audience) && !clients.HasAudience(full.Audience, s.sanitized.Audience) {
		return nil
	}
	s.abandon(r.Time)
	tokens, _ := s.pending.AddIntent(r.Chain, r.Batch, r.Time)
	*tokens = append(*tokens, &Token{Record: full})

	id := tokenID{replica: full.Replica, jti: full.JTI}
	d := s.deliveries[id]
	d.attempts++
	s.deliveries[id] = d
	return nil
}

// mayMatch applies every filter except the audience, which needs the fully decoded record.
func (s *search) mayMatch(r *records.Record, f *Filter) bool {
	matches := func(got []byte, want string) bool { return want == "" || string(got) == want }
	inPeriod := !r.Time.Before(s.period.From) && (s.period.To.IsZero() || r.Time.Before(s.period.To))
	return inPeriod && (f.KeyVersion == 0 || r.KeyVersion == f.KeyVersion) &&
		matches(r.JTI, f.JTI) && matches(r.Ring, f.Ring) && matches(r.ClientID, f.Client) && matches(r.Subject, f.Subject)
}

// abandon settles the tokens that have waited too long for an outcome.
func (s *search) abandon(now time.Time) {
	for tokens := range s.pending.Expire(now) {
		for _, t := range tokens {
			s.settle(t)
		}
	}
}

// settle holds t, whose outcome is known, and releases the oldest token if too many are held.
func (s *search) settle(t *Token) {
	if s.filter.JTI == "" && !t.mayBeIssued() {
		s.takeDelivery(t)
		return
	}
	s.held = append(s.held, t)
	if len(s.held) > maxHeld {
		s.release()
	}
}

// release emits the oldest held token.
func (s *search) release() {
	t := s.held[0]
	s.held[0], s.held = nil, s.held[1:]
	if d := s.takeDelivery(t); d.failed && t.mayBeIssued() {
		t.Outcome, t.Record.Reason = Undelivered, d.reason
		s.summary.Undelivered++
	}
	s.summary.Tokens++
	s.emit(t)
}

// takeDelivery returns what is known of t's delivery, and forgets that after the last attempt.
func (s *search) takeDelivery(t *Token) delivery {
	id := tokenID{replica: t.Record.Replica, jti: t.Record.JTI}
	d := s.deliveries[id]
	d.attempts--
	s.deliveries[id] = d
	if d.attempts == 0 {
		delete(s.deliveries, id)
	}
	return d
}
