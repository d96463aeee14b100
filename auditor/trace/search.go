package trace

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"

	"signet/audit"
	"signet/auditor/reconcile"
	"signet/auditor/vaultlog"
	"signet/internal/deployment"
)

// A logSearch finds the signatures of several tokens in one pass over Vault's audit log. It
// matches each item of a signing request by its input or by its reference, which Signet
// sets to the jti. The first time it encounters a hashed value in the log, it asks Vault to
// hash the search values, and from then on it searches for those hashes too.
type logSearch struct {
	hasher vaultlog.Hasher
	values []string
	// nameKnown is set if the deployment name is known. The names of Signet's Vault
	// policies are derived from it.
	nameKnown bool
	// valueOf maps each form in which a search value may be logged, plain or hashed, back
	// to the value itself.
	valueOf map[string]string
	// filter selects the lines to parse. If it is nil, every line is parsed. It is atomic
	// because prefilter reads it concurrently.
	filter atomic.Pointer[lineFilter]
	// sawEntry is set once any line looks like an audit entry, even if it is not parsed.
	sawEntry atomic.Bool

	hashesRequested bool  // set once Vault has been asked for the hashes
	hashErr         error // the error from the hash request, if any
	// markers holds the device's hashes of [reconcile.OwnMarkerValues]. ownSalt is set once a request
	// has one of them, and otherSalt once a request from Signet has another hash in that place.
	markers            []string
	ownSalt, otherSalt bool

	found    map[string][]Signature // keyed by search value
	bypasses []Bypass
}

// A lineFilter selects the lines to parse.
type lineFilter struct {
	substrings [][]byte // a line is selected if it contains any of these
	// includeHashed also selects lines that have a hashed input or reference. It is needed
	// until such a line has shown that the log uses the device's salt.
	includeHashed bool
}

func newLogSearch(values []string, hasher vaultlog.Hasher) *logSearch {
	s := &logSearch{hasher: hasher, values: values, valueOf: map[string]string{}, found: map[string][]Signature{}}
	s.searchFor(values)
	return s
}

// prefilter reports whether a line is worth parsing. It implements
// [vaultlog.Filter.Prefilter], and saves time because a substring search is much faster
// than parsing.
func (s *logSearch) prefilter(line []byte) bool {
	if !s.sawEntry.Load() && bytes.Contains(line, []byte(`"request"`)) { // a member of every audit entry
		s.sawEntry.Store(true)
	}
	filter := s.filter.Load()
	if filter == nil {
		return true
	}
	if containsAny(line, filter.substrings) || mayBeBypass(line) {
		return true
	}
	return filter.includeHashed && hasHashedValue(line)
}

func containsAny(line []byte, substrings [][]byte) bool {
	return slices.ContainsFunc(substrings, func(text []byte) bool { return index(line, text) >= 0 })
}

// index is like [bytes.Index], but is faster if line is JSON and text begins with a quote.
// bytes.Index switches to a slow loop once text's first byte has occurred too often, so
// index searches for the rest of text.
func index(line, text []byte) int {
	if len(text) < 2 || text[0] != '"' {
		return bytes.Index(line, text)
	}
	for start := 0; start < len(line); start++ {
		i := bytes.Index(line[start+1:], text[1:])
		if i < 0 {
			break
		}
		if start += i; line[start] == '"' {
			return start
		}
	}
	return -1
}

// Prefixes of a hashed input and a hashed reference, both as Vault writes them and as log
// shippers rewrite them.
var (
	hashedInput     = [][]byte{[]byte(`"input":"hmac-`), []byte(`"input": "hmac-`)}
	hashedReference = [][]byte{[]byte(`"reference":"hmac-`), []byte(`"reference": "hmac-`)}
)

// hasHashedValue reports whether line has a hashed input or reference. It ignores
// references in the response, because Vault always hashes them.
func hasHashedValue(line []byte) bool {
	request := line
	if i := index(line, []byte(`"response":`)); i >= 0 {
		request = line[:i]
	}
	return containsAny(line, hashedInput) || containsAny(request, hashedReference)
}

// searchFor adds loggedForms to the search. Each loggedForms[i] is a form in which
// s.values[i] may be logged. If any form contains a character that JSON may escape, a
// substring search could miss that form, so searchFor disables the filter and every line is
// parsed.
func (s *logSearch) searchFor(loggedForms []string) {
	for i, text := range loggedForms {
		s.valueOf[text] = s.values[i]
	}
	filter := &lineFilter{includeHashed: !s.ownSalt && s.hashErr == nil}
	for text := range s.valueOf {
		if strings.ContainsFunc(text, mayBeEscaped) {
			s.filter.Store(nil)
			return
		}
		filter.substrings = append(filter.substrings, []byte(text))
	}
	s.filter.Store(filter)
}

// mayBeEscaped reports whether a JSON encoder may escape r, as in \u003c for "<".
func mayBeEscaped(r rune) bool {
	isPrintableASCII := r > ' ' && r <= '~'
	return !isPrintableASCII || strings.ContainsRune(`"\<>&`, r)
}

// searchForHashes adds the hashes of the search values to the search. It returns an error
// only if ctx is done. Any other failure is saved in s.hashErr and the search continues,
// because the values may still appear unhashed on other lines.
func (s *logSearch) searchForHashes(ctx context.Context) error {
	s.hashesRequested = true
	hashes, err := s.hasher.All(ctx, slices.Concat(s.values, reconcile.OwnMarkerValues()))
	if err != nil {
		s.hashErr = fmt.Errorf("cannot search the hashed values in Vault's audit log: %w", err)
	} else {
		hashes, s.markers = hashes[:len(s.values)], hashes[len(s.values):]
	}
	s.searchFor(hashes) // call this even if there are no hashes, to clear includeHashed
	return ctx.Err()
}

// processEntry collects the signatures in e that match the search. It also collects e
// itself if it is a [Bypass].
func (s *logSearch) processEntry(ctx context.Context, e *vaultlog.Entry) error {
	s.sawEntry.Store(true) // the prefilter does not see lines that have NUL bytes
	s.collectBypass(e)

	for i := range e.Items {
		it := &e.Items[i]
		isHashed := vaultlog.Hashed(it.Input) || vaultlog.Hashed(it.Reference)
		if isHashed && !s.hashesRequested {
			if err := s.searchForHashes(ctx); err != nil {
				return err
			}
		}

		input, byInput := s.valueOf[string(it.Input)]
		ref, byRef := s.valueOf[string(it.Reference)]
		switch {
		case byInput && byRef:
			s.add(input, s.signatureOf(e, i, ByBoth))
			s.add(ref, s.signatureOf(e, i, ByBoth))
		case byInput:
			s.add(input, s.signatureOf(e, i, ByInput))
		case byRef:
			s.add(ref, s.signatureOf(e, i, ByReference))
		}
	}

	s.checkSalt(e)
	return nil
}

var errOtherSalt = errors.New("cannot search Vault's audit log, because its hashes are not those of the audit device: " +
	"set --audit-device to the device that wrote the log (see `vault audit list`); a device that was re-enabled cannot hash for its older entries")

// checkSalt notes whether e was hashed with the same salt as the search values. Only Signet's
// requests can show another salt, because other programs may send other values.
func (s *logSearch) checkSalt(e *vaultlog.Entry) {
	switch marker := reconcile.SaltMarker(e); {
	case s.ownSalt || s.markers == nil || marker == nil:
	case slices.Contains(s.markers, string(marker)):
		s.ownSalt = true
		s.searchFor(nil) // clears includeHashed
	case s.hasSignetPolicy(e):
		s.otherSalt = true
	}
}

// add records a signature for the given search value, unless the signature is a duplicate
// from another audit device.
func (s *logSearch) add(value string, sig Signature) {
	isCopy := func(other Signature) bool {
		return other.RequestID == sig.RequestID && other.Item == sig.Item && other.Result == sig.Result
	}
	if !slices.ContainsFunc(s.found[value], isCopy) {
		s.found[value] = append(s.found[value], sig)
	}
}

// signatureOf returns the Signature for item i of e. foundBy is ByInput, ByReference or
// ByBoth.
func (s *logSearch) signatureOf(e *vaultlog.Entry, i int, foundBy string) Signature {
	it := &e.Items[i]
	result := ResultRejected
	switch {
	case !e.HasResponse:
		result = ResultNoResponse
	case it.Signed && e.Error == "":
		result = ResultSigned
	}

	sig := Signature{
		Time:        e.Time,
		RequestID:   e.ID,
		Path:        e.Path,
		Key:         e.Key,
		KeyVersion:  it.KeyVersion,
		Result:      result,
		Error:       strings.Join(strings.Fields(e.Error), " "), // collapse to one line
		Item:        i + 1,
		Items:       len(e.Items),
		FoundBy:     foundBy,
		head:        audit.FindHead(e.Headers),
		lacksPolicy: !s.hasSignetPolicy(e),
		Role:        e.Name(),
		Accessor:    e.Accessor,
		EntityID:    e.EntityID,
		DisplayName: e.DisplayName,
		Policies:    e.Policies,
		RemoteAddr:  e.RemoteAddress,
		RemotePort:  e.RemotePort,
		Location:    e.Location,
	}
	if sig.lacksPolicy {
		sig.OutsideReason = "the requesting Vault token has none of Signet's policies"
	}
	return sig
}

// hasSignetPolicy reports whether the requester's Vault token has one of Signet's policies.
// Otherwise the request must have come from outside Signet.
func (s *logSearch) hasSignetPolicy(e *vaultlog.Entry) bool {
	if s.nameKnown {
		return e.HasSignetPolicy
	}
	return slices.ContainsFunc(e.Policies, func(policy string) bool { // of any deployment
		return strings.HasSuffix(policy, deployment.Name("").Issuer()) || strings.HasSuffix(policy, deployment.Name("").Keeper())
	})
}
