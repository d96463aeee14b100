package ledger

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"signet/auditor/reconcile"
	"signet/internal/humanize"
)

// isRequest reports whether k has the ID of a Vault request, and not one like jti:X or log_raw.
func (k key) isRequest() bool { return k.id != "" && !strings.ContainsAny(k.id, ":_") }

// sought returns the IDs of the requests that the day's findings have named.
func (h *history) sought() (ids []string) {
	for k := range h.shown {
		if k.isRequest() {
			ids = append(ids, k.id)
		}
	}
	return ids
}

// recheck says what a run saw of the findings that only other runs reported.
// A request is gone unless the run saw it, even if the run had no log to read.
//
// A record shows only that a signature is no longer unrecorded. Any other finding can also vanish
// because its entry was edited, so a person must confirm those.
func (h *history) recheck(seen map[string]*reconcile.Sighting, current map[key]bool) (lines []string) {
	requests, gone, signatures, unrecorded := idSet{}, idSet{}, idSet{}, idSet{}
	others := map[uncheckedKind]int{}
	for k := range h.shown {
		if h.reliesOn(k) || current[k] {
			continue
		}
		needsRecord := k.isRequest() && (k.kind == reconcile.UndeclaredSignature || k.kind == rechecked)
		if needsRecord {
			signatures[k.id] = true
		} else if k.kind != rechecked {
			others[uncheckedKind{kind: k.kind, hasRequest: k.isRequest()}]++
		}
		if !k.isRequest() {
			continue
		}
		requests[k.id] = true
		if s := seen[k.id]; s == nil || !s.Logged {
			gone[k.id] = true
		} else if needsRecord && !s.Recorded {
			unrecorded[k.id] = true
		}
	}

	lines = gone.describe(len(requests), "GONE from Vault's log")
	if h.Verdict != reconcile.Clean || len(h.Earlier) == 0 {
		return lines // only a clean run may reassure, and only misuse needs a person
	}
	lines = append(lines, unrecorded.describe(len(requests), "still in Vault's log, but WITHOUT a record")...)
	if len(lines) == 0 && len(requests) > 0 {
		lines = append(lines, describeIntact(len(requests), len(signatures) == len(requests)))
	}
	var unchecked []string
	for u, n := range others {
		unchecked = append(unchecked, u.describe(n))
	}
	slices.Sort(unchecked)
	return append(lines, unchecked...)
}

type idSet map[string]bool

// describe returns a line about the requests in ids, or none if it is empty.
func (ids idSet) describe(total int, what string) []string {
	if len(ids) == 0 {
		return nil
	}
	listed := slices.Sorted(maps.Keys(ids))[:min(len(ids), maxListed)]
	return []string{fmt.Sprintf("%s of %s %s, such as %s",
		humanize.Thousands(len(ids)), humanize.Plural(total, "request is", "requests are"), what, strings.Join(listed, " "))}
}

func describeIntact(requests int, allRecorded bool) string {
	line, records := "all "+humanize.Thousands(requests)+" requests are still in Vault's log", ", and now have records"
	if requests == 1 {
		line, records = "the only request is still in Vault's log", ", and now has a record"
	}
	if allRecorded {
		return line + records
	}
	return line
}

// An uncheckedKind groups the findings that a run cannot show to be explained.
type uncheckedKind struct {
	kind       reconcile.Kind
	hasRequest bool
}

func (u uncheckedKind) describe(n int) string {
	what := " without a request ID could NOT be checked"
	if u.hasRequest {
		what = " could NOT be checked beyond the request ID"
	}
	return fmt.Sprintf("%s%s (%s): %s", humanize.Plural(n, "finding", "findings"), what, u.kind, whatToConfirm(u.kind))
}

func whatToConfirm(kind reconcile.Kind) string {
	switch kind {
	case reconcile.BrokenChain, reconcile.BrokenAnchor, reconcile.UndeclaredSignature:
		return "late or restored records explain this kind, so confirm that each sender and time below fits the outage of that replica's shipper"
	case reconcile.UnsignedRecord:
		return "late or restored lines of Vault's log explain this kind, so confirm that each time below fits the outage of Vault's shipper"
	case reconcile.UnknownToken:
		return "confirm that the API's log still has each token, and that `signet audit trace` finds its record"
	case reconcile.BadRecord, reconcile.EndedSession:
		return "confirm that the replica's own file has the same records for that time as the shipped copy"
	}
	return "confirm that a change of yours explains this kind, such as a ring or role that you added to signet.yaml; otherwise compare the entries with Vault's own file"
}
