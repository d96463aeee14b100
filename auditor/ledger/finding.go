package ledger

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"iter"
	"strings"
	"time"

	"signet/auditor/logscan"
	"signet/auditor/reconcile"
	"signet/internal/humanize"
)

// A Finding is the part of a [reconcile.Finding] that a result file keeps.
type Finding struct {
	Kind reconcile.Kind `json:"kind"`
	// ID accepts the finding. If only the whole day can be accepted, Digest identifies the
	// finding instead.
	ID     string `json:"id,omitempty"`
	Digest string `json:"digest,omitempty"`

	Time        time.Time `json:"time,omitzero"`
	Who         string    `json:"who,omitempty"`
	Description string    `json:"description"`
	// Token is [reconcile.Finding.ForeignToken].
	Token string `json:"vault_token,omitempty"`
	// Signer classifies Who, for a signature that has no record.
	Signer reconcile.Signer `json:"signer,omitzero"`
	// Cause says whose records are missing and when, if that is the likely cause.
	Cause string `json:"likely_cause,omitempty"`
	// More counts the findings of this kind and sender that follow, but are not listed.
	More int `json:"more,omitempty"`
}

// signerRemarks end the description of a signature by none of Signet's identities.
var signerRemarks = map[reconcile.Signer]string{
	reconcile.UnlistedSigner: "; the signer is none of Signet's identities, unless auditor.roles lacks a replica's role",
	reconcile.OtherSigner:    "; the signer is none of Signet's identities",
}

// A key identifies a finding across runs. Either id or digest is set.
type key struct {
	kind       reconcile.Kind
	id, digest string
}

func (f *Finding) key() key { return key{kind: f.Kind, id: f.ID, digest: f.Digest} }

func digest(values ...any) string {
	sum := sha256.Sum256(fmt.Appendln(nil, values...))
	return fmt.Sprintf("%x", sum[:16])
}

// Parts yields a Finding for each request that f covers, or one if f has no ID.
func Parts(f *reconcile.Finding) iter.Seq[Finding] { return split([]*reconcile.Finding{f}) }

// split yields a Finding for each request that the findings cover, and for each finding that has
// no ID. A request recurs if it has a finding for each of its signatures.
func split(findings []*reconcile.Finding) iter.Seq[Finding] {
	return func(yield func(Finding) bool) {
		alike, causes := numbering{}, likelyCauses(findings)
		for _, f := range findings {
			part := Finding{
				Kind:        f.Kind,
				Time:        f.Time.UTC(),
				Who:         sender(f),
				Token:       f.ForeignToken(),
				Description: f.Description + signerRemarks[f.Signer()],
				Signer:      f.Signer(),
				Cause:       causes[f.Missing],
			}
			for _, id := range requestIDs(f) {
				part.ID = strings.ToValidUTF8(id, "\ufffd") // or saving it as JSON would change it
				if !yield(part) {
					return
				}
				part.Time = time.Time{} // known only for the first request
			}
			if !needsDigest(f) {
				continue
			}

			part.ID, part.Digest = "", alike.next(contentDigest(f))
			if !yield(part) {
				return
			}
		}
	}
}

func needsDigest(f *reconcile.Finding) bool { return !f.CanBeAccepted() || f.OmitsRequests() }

// A numbering tells apart the findings that have the same digest, such as two damaged lines.
type numbering map[string]int

func (n numbering) next(sum string) string {
	n[sum]++
	return digest(sum, n[sum])
}

// likelyCauses describes each [reconcile.Finding.Missing], with the times of its findings.
func likelyCauses(findings []*reconcile.Finding) map[string]string {
	spans, causes := map[string]logscan.Span{}, map[string]string{}
	for _, f := range findings {
		if span := spans[f.Missing]; f.Missing != "" {
			span.Widen(f.Time)
			span.Widen(f.Last)
			spans[f.Missing] = span
		}
	}
	for what, span := range spans {
		causes[what] = what + " are missing between " + humanize.Time(span.From) + " and " + humanize.TimeWithZone(span.To)
	}
	return causes
}

func requestIDs(f *reconcile.Finding) []string {
	switch {
	case !f.CanBeAccepted():
		return nil
	case len(f.Requests) > 0:
		return f.Requests
	}
	return []string{f.RequestID}
}

func sender(f *reconcile.Finding) string {
	name := cmp.Or(f.Principal.Name(), f.Replica)
	if f.Principal.RemoteAddress == "" {
		return name
	}
	return name + " from " + f.Principal.RemoteAddress
}

// contentDigest identifies a finding that has no ID. It leaves out the text, and the location,
// which changes when a file is archived. If the digest changes anyway, the day needs a new
// acceptance, which is safe. Stored results hold these digests.
func contentDigest(f *reconcile.Finding) string {
	if f.Seq != 0 { // the record's time depends on an estimate of its clock's skew
		return digest(f.Kind, f.Replica, f.Seq, f.JTI, f.Count, f.Sessions)
	}
	return digest(f.Kind, f.Replica, f.Count, f.Time.Unix(), f.Facts)
}

// findingsOf returns the findings of a result, and one more for each kind of which the reconciler
// only counted some.
func findingsOf(result *reconcile.Result) (all []*reconcile.Finding) {
	kept := map[reconcile.Kind]int{}
	for i := range result.Findings {
		all = append(all, &result.Findings[i])
		kept[result.Findings[i].Kind]++
	}
	for _, kind := range reconcile.Kinds {
		if n := result.Summary.Findings[kind] - kept[kind]; n > 0 {
			all = append(all, &reconcile.Finding{
				Kind:        kind,
				Facts:       logscan.Facts("unlisted", n),
				Description: fmt.Sprintf("%d more, counted but not listed", n),
			})
		}
	}
	return all
}

// maxListed limits the findings that are listed for each kind and sender. Each sender has its own
// limit, so that a replica's lost records cannot push someone else's signature out of view.
const maxListed = 20

// A listing collects findings up to maxListed, and counts the rest.
type listing struct {
	findings []Finding
	groups   map[group][]int // indexes into findings
}

type group struct {
	kind       reconcile.Kind
	who, cause string
}

func (l *listing) add(f Finding) {
	if l.groups == nil {
		l.groups = map[group][]int{}
	}
	g := group{kind: f.Kind, who: f.Who, cause: f.Cause}
	if listed := l.groups[g]; len(listed) == maxListed {
		l.findings[listed[maxListed-1]].More++
		return
	}
	l.groups[g] = append(l.groups[g], len(l.findings))
	l.findings = append(l.findings, f)
}
