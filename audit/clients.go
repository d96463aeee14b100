package audit

import (
	"fmt"
	"strings"

	"signet/internal/humanize"
)

// maxRecordedClients limits each list of changed clients, so that a record stays within the
// journal's longest line.
const maxRecordedClients = 1000

// SetChangedClients records the IDs of the clients that a reload changed.
func (r *Record) SetChangedClients(added, edited, removed []string) {
	limit := func(ids []string) []string {
		n := min(len(ids), maxRecordedClients)
		r.UnnamedClients += len(ids) - n
		return ids[:n]
	}
	r.AddedClients, r.EditedClients, r.RemovedClients = limit(added), limit(edited), limit(removed)
}

// ChangedClients returns the IDs of the clients that were "added", "edited" and "removed",
// and reports whether the record leaves some out.
func (r *Record) ChangedClients() (byVerb map[string][]string, partial bool) {
	byVerb = map[string][]string{}
	for verb, ids := range map[string][]string{"added": r.AddedClients, "edited": r.EditedClients, "removed": r.RemovedClients} {
		if len(ids) > 0 {
			byVerb[verb] = ids
		}
	}

	for clause := range strings.SplitSeq(r.legacyChangedClients(), "; ") {
		if verb, list, ok := strings.Cut(clause, " "); ok {
			ids := strings.Split(list, ", ")
			last, _, more := strings.Cut(ids[len(ids)-1], " ") // an ID cannot contain a space
			byVerb[verb], partial = append(ids[:len(ids)-1], last), partial || more
		}
	}
	return byVerb, partial || r.UnnamedClients > 0
}

// DescribeChangedClients returns a summary of [Record.ChangedClients] for people, or "" if no
// client changed.
func (r *Record) DescribeChangedClients() string {
	if text := r.legacyChangedClients(); text != "" {
		return text
	}

	const maxNamed = 20
	var clauses []string
	byVerb, _ := r.ChangedClients()
	for _, verb := range []string{"added", "edited", "removed"} {
		if ids := byVerb[verb]; len(ids) > 0 {
			clauses = append(clauses, verb+" "+humanize.List(ids, maxNamed))
		}
	}
	if r.UnnamedClients > 0 {
		clauses = append(clauses, fmt.Sprintf("changed %d more", r.UnnamedClients))
	}
	return strings.Join(clauses, "; ")
}

// legacyChangedClients returns the changes that releases before 0.22.0 stored in Reason, in
// the form "added a, b and 3 more; edited c; removed d".
func (r *Record) legacyChangedClients() string {
	_, changed, _ := strings.Cut(r.Reason, "clients changed: ")
	return changed
}
