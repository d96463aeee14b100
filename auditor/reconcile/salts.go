package reconcile

import (
	"context"
	"slices"
	"time"

	"signet/auditor/logscan"
	"signet/auditor/vaultlog"
)

// A salt identifies the salt that an audit log entry was hashed with. Each audit device has
// its own salt, which changes when the device is re-enabled. Signet can request hashes from
// Vault only for the current salt of a single device.
//
// The hash of a parameter with few possible values serves as a marker for the salt:
// marshaling_algorithm for a signature, and algorithm for an HMAC.
type salt struct {
	file   string
	marker string // empty if the entry has no such parameter, like a key derivation
}

// markerValues lists the values that Vault accepts for those parameters, with Signet's first.
var markerValues = []string{"jws", "sha2-256", "asn1", "sha1", "sha2-224", "sha2-384", "sha2-512", "sha3-224", "sha3-256", "sha3-384", "sha3-512"}

// OwnMarkerValues returns the values that Signet sends in the parameter of a [SaltMarker].
func OwnMarkerValues() []string { return slices.Clone(markerValues[:2]) }

// SaltMarker returns the hash that identifies the salt of e, or nil if there is none.
func SaltMarker(e *vaultlog.Entry) []byte {
	switch {
	case e.Verb == "sign" && vaultlog.Hashed(e.Marshaling):
		return e.Marshaling
	case e.Verb == "hmac" && vaultlog.Hashed(e.Algorithm):
		return e.Algorithm
	}
	return nil
}

func saltOf(e *vaultlog.Entry) salt {
	if marker := SaltMarker(e); marker != nil {
		return salt{file: e.File, marker: intern(string(marker))}
	}
	return salt{file: e.File}
}

// addSalt notes that a request was logged with s. The request must have a record or a marker that
// Vault confirms, or a forger could decide how the entries around it are evaluated.
func (h *hashCache) addSalt(s salt, at time.Time) {
	if h.markers[s.file] == nil {
		h.markers[s.file] = map[string]*logscan.Span{}
	}
	spans := h.markers[s.file]
	if span := spans[s.marker]; span != nil {
		span.Widen(at)
	} else if s.marker != "" && len(spans) < maxSaltMarkers {
		spans[s.marker] = &logscan.Span{From: at, To: at}
	}
}

// markersAt returns the markers that a file had at the given time. If it had none, they are
// the last ones before that time or, failing that, the file's first.
func (h *hashCache) markersAt(file string, at time.Time) (markers []string) {
	var first, last time.Time
	for _, span := range h.markers[file] {
		if first.IsZero() || span.From.Before(first) {
			first = span.From
		}
		if !span.From.After(at) {
			last = later(last, earlier(span.To, at))
		}
	}

	at = later(first, last)
	for marker, span := range h.markers[file] {
		if !span.From.After(at) && !span.To.Before(at) {
			markers = append(markers, marker)
		}
	}
	return markers
}

// canResolve reports whether Vault can compute the hashes of at least one copy of a request,
// given the salt of each copy.
//
// A copy without a marker has the salt that its file had at the time. If audit devices share
// the file, the copy could be any device's, so the file must have a second copy.
func (h *hashCache) canResolve(ctx context.Context, at time.Time, copies ...salt) bool {
	isOurs := func(marker string) bool {
		return slices.ContainsFunc(markerValues, func(value string) bool { return h.hashOf(ctx, value) == marker })
	}

	seen := map[string]bool{} // files with an earlier copy
	for _, s := range copies {
		markers := []string{s.marker}
		if s.marker == "" {
			markers = h.markersAt(s.file, at)
		}
		total := len(markers)
		foreign := len(slices.DeleteFunc(markers, isOurs))
		if foreign < total && (foreign == 0 || seen[s.file]) {
			return h.vaultErr == nil
		}
		seen[s.file] = true
	}
	return false
}

// canResolveRequest is like canResolve for the copies of r.
func (h *hashCache) canResolveRequest(ctx context.Context, r *signRequest) bool {
	copies := make([]salt, len(r.logged))
	for i := range r.logged {
		copies[i] = r.logged[i].salt
	}
	return h.canResolve(ctx, r.Time, copies...)
}

// unresolvedReason explains why canResolve returned false, and what to do about it.
func (h *hashCache) unresolvedReason() string {
	switch {
	case h.cfg.Hasher == nil:
		return "no Vault token was provided; set VAULT_TOKEN or auditor.vault.auth"
	case h.vaultErr != nil:
		return "the request to Vault failed; see the notes for the error"
	}
	return "the log's hashes could not be matched to the audit device; check that --audit-device names the device that wrote the log, and that the device has not been re-enabled since then"
}
