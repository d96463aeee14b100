package ledger

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"
	"time"

	"signet/admin/auditor/reconcile"
)

// maxListed limits the findings that are listed for each kind and sender. Each sender has its own
// limit, so that a replica's lost records cannot push someone else's signature out of view.
const maxListed = 20

// A Finding is the part of a [reconcile.Finding] that a result file keeps.
type Finding struct {
	Kind        reconcile.Kind `json:"kind"`
	ID          string         `json:"id,omitempty"` // empty if only the whole day can be accepted
	Time        time.Time      `json:"time,omitzero"`
	Who         string         `json:"who,omitempty"`
	Description string         `json:"description"`
	// More counts the findings of this kind and sender that follow, but are not listed.
	More int `json:"more,omitempty"`
}

// isSame ignores the description, which may name a file that has since been archived.
func (f *Finding) isSame(other Finding) bool {
	if f.Kind != other.Kind || f.ID != other.ID || f.More != other.More {
		return false
	}
	return f.ID != "" || (f.Who == other.Who && f.Time.Equal(other.Time))
}

// split returns a Finding for each request that f covers.
func split(f *reconcile.Finding) (parts []Finding) {
	part := Finding{
		Kind:        f.Kind,
		Time:        f.Time,
		Who:         cmp.Or(f.Principal.Name(), f.Replica),
		Description: f.Description,
	}
	if f.Principal.RemoteAddress != "" {
		part.Who += " from " + f.Principal.RemoteAddress
	}
	if f.Record != "" && f.Log == "" { // based only on a record
		return []Finding{part}
	}
	ids := f.Requests
	if len(ids) == 0 {
		ids = []string{f.RequestID}
	}
	for _, id := range ids {
		part.ID = id
		parts = append(parts, part)
		part.Time = time.Time{} // known only for the first request
	}
	return parts
}

// summarize lists the findings, up to maxListed for each kind and sender.
func summarize(findings []reconcile.Finding) (listed []Finding) {
	var order []string
	groups := map[string][]Finding{}
	for i := range findings {
		for _, f := range split(&findings[i]) {
			key := string(f.Kind) + " " + f.Who
			if groups[key] == nil {
				order = append(order, key)
			}
			groups[key] = append(groups[key], f)
		}
	}
	for _, key := range order {
		group := slices.Compact(groups[key]) // a request has a finding for each signature
		if len(group) > maxListed {
			last := &group[maxListed-1]
			last.More = len(group) - maxListed
			last.ID = "" // or accepting it would cover the unlisted ones
			group = group[:maxListed]
		}
		listed = append(listed, group...)
	}
	return listed
}

// fingerprint identifies the signatures and findings of a result, including the findings that are
// not listed. It does not change when files are archived, or when a finding is accepted.
func fingerprint(result *reconcile.Result) string {
	keys := []string{fmt.Sprint(result.Summary.Signatures)}
	findings := slices.Concat(result.Findings, result.Accepted)
	for i := range findings {
		f := &findings[i]
		for _, part := range split(f) {
			switch {
			case part.ID != "":
				keys = append(keys, fmt.Sprintln(f.Kind, part.ID))
			case f.Kind.IndicatesMisuse() || f.Count > 0:
				keys = append(keys, fmt.Sprintln(f.Kind, f.Replica, f.Seq, f.Count))
			}
		}
	}
	slices.Sort(keys)
	return fmt.Sprintf("%x", sha256.Sum256(fmt.Append(nil, keys)))
}
