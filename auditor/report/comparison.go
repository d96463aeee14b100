package report

import (
	"slices"
	"time"

	"signet/auditor/logscan"
	"signet/auditor/reconcile"
)

// Comparison holds the result of reconciling the issuance records with Vault's audit log.
// See the [reconcile] package.
type Comparison struct {
	Verdict string `json:"verdict"` // a [reconcile.Verdict] or [NotCompared]
	// Signatures is the number of signatures in Vault's audit log. IntentRecords is the
	// number of intent records. Seen is the number of times that tokens occur in API logs.
	// See [reconcile.Summary].
	Signatures    int `json:"signatures,omitempty"`
	IntentRecords int `json:"declarations,omitempty"`
	Seen          int `json:"seen,omitempty"`
	// Unrecorded is the number of signatures that have no issuance record. Findings holds
	// the number of findings of each kind.
	Unrecorded int                    `json:"undeclared"`
	Findings   map[reconcile.Kind]int `json:"findings,omitempty"`
	Timeline   []reconcile.Row        `json:"timeline,omitempty"`
	// Listed holds the first few findings of each kind.
	Listed   []reconcile.Finding `json:"listed,omitempty"`
	Accepted []reconcile.Row     `json:"accepted,omitempty"`
	Notes    []string            `json:"notes,omitempty"`
	From     time.Time           `json:"from,omitzero"` // start of the period that the verdict covers
	To       time.Time           `json:"to,omitzero"`
	// NumAccepted is the number of accepted findings, several of which may share a row.
	NumAccepted int `json:"accepted_count,omitempty"`
	// AcceptedConfiguration counts those of them that are about Vault's configuration.
	AcceptedConfiguration int `json:"-"`
	// AcceptedForeign counts those that cannot be edits of the records; see [reconcile.Finding.Foreign].
	AcceptedForeign int `json:"-"`
	// NotCovered is the number of recorded signatures that could not be compared, because
	// Vault's audit log does not cover their time. It need not affect the verdict.
	NotCovered int `json:"not_covered,omitempty"`
	// OtherRings is [reconcile.SignatureCounts.OtherRings].
	OtherRings int `json:"-"`
	// CoveredFlags holds the flags that end the period before those signatures. It is set
	// only if they follow the end of Vault's audit log.
	CoveredFlags string `json:"covered_flags,omitempty"`
	// Unlogged is the number of recorded signatures that were made while Vault's audit log
	// was silent.
	Unlogged int `json:"unlogged,omitempty"`
	// Hashed is set if requests were matched without comparing their inputs.
	Hashed bool `json:"hashed,omitempty"`
	// NoAnchorChecked is set if the period has anchors, none could be checked, and no head has
	// revealed an edit.
	NoAnchorChecked bool `json:"no_anchor_checked,omitempty"`
	// Batches and VerifiedByHead are as in [reconcile.Summary].
	Batches        int `json:"batches,omitempty"`
	VerifiedByHead int `json:"verified_by_head,omitempty"`
	// WithoutHead is the number of recorded batches whose request has no head in Vault's log.
	WithoutHead int `json:"without_head,omitempty"`
	// Actions lists the legitimate changes in Vault, which Notes only summarizes.
	Actions reconcile.Actions `json:"actions,omitzero"`
	// TimelineByActor and AcceptedByActor are like Timeline and Accepted, but tell operators
	// apart; see [reconcile.TimelineByActor].
	TimelineByActor []reconcile.Row `json:"-"`
	AcceptedByActor []reconcile.Row `json:"-"`
	// SilentAncestors is [reconcile.Summary.SilentAncestors].
	SilentAncestors []string `json:"-"`
	// Reason explains why the comparison was skipped or is incomplete.
	Reason string `json:"why,omitempty"`
}

// SetComparison adds the result of reconciliation to the report. Reconciliation may reveal
// that a replica has a second hash chain. In that case the summary reports the chain as
// broken, even though the hashes themselves are valid.
func (r *Report) SetComparison(c Comparison) {
	r.Comparison = c
	if c.Findings[reconcile.BrokenChain] > 0 {
		r.Summary.Chain = ChainBroken
	}
	// Reconciliation looks for missing replicas too, and knows more: it corrects for their clocks,
	// and sees what they had Vault sign.
	if c.Verdict != NotCompared && c.Findings[reconcile.NotEvaluated] == 0 {
		r.Coverage.MissingReplicas = nil
	}
}

// NotCompared is the value of [Comparison.Verdict] when the logs were not compared.
const NotCompared = "not_compared"

// maxFindings limits how many findings a report lists individually.
const maxFindings = 500

// NewComparison summarizes the result of reconciliation. since is the requested start, if any.
func NewComparison(result *reconcile.Result, since time.Time) Comparison {
	s := &result.Summary
	c := Comparison{
		Verdict:         string(s.Verdict),
		Signatures:      s.Signatures,
		IntentRecords:   s.Declarations,
		Seen:            s.Seen,
		Unrecorded:      s.Undeclared,
		Findings:        s.Findings,
		Timeline:        reconcile.Timeline(result.Findings),
		Listed:          result.Findings[:min(len(result.Findings), maxFindings)],
		Accepted:        reconcile.Timeline(result.Accepted),
		Notes:           s.Notes,
		SilentAncestors: s.SilentAncestors,
		From:            s.From,
		To:              s.To,

		NumAccepted:     s.Accepted,
		NotCovered:      s.NotCovered,
		OtherRings:      s.OtherRings,
		CoveredFlags:    coveredFlags(s, since),
		Unlogged:        s.Unlogged,
		Hashed:          s.Hashed,
		Batches:         s.Batches,
		VerifiedByHead:  s.VerifiedByHead,
		WithoutHead:     s.WithoutHead,
		NoAnchorChecked: s.AnchorsUnchecked > 0 && s.AnchorsChecked == 0 && s.Findings[reconcile.BrokenAnchor] == 0,
		Actions:         s.Actions,
		TimelineByActor: reconcile.TimelineByActor(result.Findings),
		AcceptedByActor: reconcile.TimelineByActor(result.Accepted),
	}

	for i := range result.Accepted {
		if result.Accepted[i].ConcernsConfiguration() {
			c.AcceptedConfiguration++
		} else if result.Accepted[i].Foreign {
			c.AcceptedForeign++
		}
	}

	if s.Verdict == reconcile.Inconclusive {
		// In an inconclusive result, every finding describes something that could not be
		// evaluated.
		c.Reason = result.Findings[0].Message
	}
	return c
}

// maxInFlight is how long before the end of Vault's log a signature may have been recorded,
// and still have been logged only after that end.
const maxInFlight = 5 * time.Second

// coveredFlags returns the flags that select the part of the period that both logs cover, if
// the records merely outlast Vault's log, as they do on a busy server. since is the requested
// start, if any, which must be repeated because --month cannot be combined with --until. It
// returns "" if there are findings, which a shorter period could hide.
func coveredFlags(s *reconcile.Summary, since time.Time) string {
	first := s.FirstNotCovered
	if s.Verdict == reconcile.Found || first.Before(s.LogTo.Add(-maxInFlight)) {
		return ""
	}

	start := slices.MaxFunc([]time.Time{s.LogFrom, s.Coverage.Records.From}, time.Time.Compare)
	until := slices.MinFunc([]time.Time{first.Add(-1), s.LogTo}, time.Time.Compare).Truncate(time.Second)
	if !until.After(start) || !until.After(since) {
		return ""
	}

	flags := "--until " + until.UTC().Format(time.RFC3339)
	if since.IsZero() {
		return flags
	}
	if start.Sub(since) > logscan.MaxSilence {
		since = start
	}
	return "--since " + since.UTC().Format(time.RFC3339) + " " + flags
}
