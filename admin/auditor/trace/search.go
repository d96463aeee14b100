package trace

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"

	"signet/admin/auditor/vaultlog"
	"signet/internal/deployment"
)

// logSearch looks for the signatures of several tokens in one reading of Vault's log, by their inputs and their
// references, which are the jtis.
//
// At the first hashed value in the log, it asks Vault for the hashes of its own values.
type logSearch struct {
	hasher vaultlog.Hasher
	values []string
	// isNamed says that the name of the deployment is known, and so the names of its policies.
	isNamed bool
	// valueOf has the value for each text that stands for it in the log: the value itself or its
	// hash.
	valueOf map[string]string
	// Several goroutines read lines. nil = all lines have to be parsed.
	lines atomic.Pointer[lineFilter]

	hashed  bool  // and Vault was asked for the hashes of values
	hashErr error // why Vault did not return them

	found    map[string][]Signature // by value
	bypasses []Bypass
}

// lineFilter says which lines of the log have to be parsed.
type lineFilter struct {
	texts [][]byte // a line has to be parsed if it contains one of them
	// anyHashed also selects all lines with a hashed input or reference. It is true until the first of them was parsed,
	// because then the search asks Vault for the hashes of its values.
	anyHashed bool
}

func newLogSearch(values []string, hasher vaultlog.Hasher) *logSearch {
	s := &logSearch{hasher: hasher, values: values, valueOf: map[string]string{}, found: map[string][]Signature{}}
	s.searchFor(values)
	return s
}

// matters is the [vaultlog.Interest.Matters] of the search. Looking for texts in the bytes of a line is much faster than
// parsing it.
func (s *logSearch) matters(line []byte) bool {
	filter := s.lines.Load()
	if filter == nil {
		return true
	}
	if containsAny(line, filter.texts) || mayBeBypass(line) {
		return true
	}
	return filter.anyHashed && hasHashedValue(line)
}

func containsAny(line []byte, texts [][]byte) bool {
	return slices.ContainsFunc(texts, func(text []byte) bool { return bytes.Contains(line, text) })
}

// The beginnings of a hashed input and of a hashed reference, as Vault and log shippers write them.
var (
	hashedInput     = [][]byte{[]byte(`"input":"hmac-`), []byte(`"input": "hmac-`)}
	hashedReference = [][]byte{[]byte(`"reference":"hmac-`), []byte(`"reference": "hmac-`)}
)

// hasHashedValue looks at the request only: Vault always hashes the references in its answer.
func hasHashedValue(line []byte) bool {
	beforeAnswer, _, _ := bytes.Cut(line, []byte(`"response":`))
	return containsAny(line, hashedInput) || containsAny(beforeAnswer, hashedReference)
}

// searchFor adds the texts that stand for the values in the log: inLog[i] stands for values[i]. If a text has a character
// that JSON may write as an escape, looking for the bytes could miss it, so all lines are parsed.
func (s *logSearch) searchFor(inLog []string) {
	for i, text := range inLog {
		s.valueOf[text] = s.values[i]
	}
	filter := &lineFilter{anyHashed: !s.hashed}
	for text := range s.valueOf {
		if strings.ContainsFunc(text, mayBeEscaped) {
			s.lines.Store(nil)
			return
		}
		filter.texts = append(filter.texts, []byte(text))
	}
	s.lines.Store(filter)
}

// mayBeEscaped reports whether a JSON encoder may write a character as an escape, such as \u003c for "<".
func mayBeEscaped(r rune) bool {
	isPrintableASCII := r > ' ' && r <= '~'
	return !isPrintableASCII || strings.ContainsRune(`"\<>&`, r)
}

// searchForHashes asks Vault for the hashes of the values, and adds them to the search. Without them, the search
// continues: other lines may have the values unhashed. searchForHashes returns an error only if ctx has ended.
func (s *logSearch) searchForHashes(ctx context.Context) error {
	s.hashed = true
	hashes, err := s.hasher.All(ctx, s.values)
	if err != nil {
		s.hashErr = fmt.Errorf("values in Vault's log are hashed: %w", err)
	}
	s.searchFor(hashes) // even if there are none: this ends the parsing of every line with a hashed value
	return ctx.Err()
}

// entry keeps the request's signatures whose input or reference is one of the values, and the request itself if it is a
// [Bypass].
func (s *logSearch) entry(ctx context.Context, e *vaultlog.Entry) error {
	s.keepBypass(e)
	for i := range e.Items {
		it := &e.Items[i]
		isHashed := vaultlog.Hashed(it.Input) || vaultlog.Hashed(it.Reference)
		if isHashed && !s.hashed {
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
	return nil
}

// add keeps a signature for a value, unless another audit device has logged the same one.
func (s *logSearch) add(value string, sig Signature) {
	isCopy := func(other Signature) bool {
		return other.RequestID == sig.RequestID && other.Item == sig.Item && other.Result == sig.Result
	}
	if !slices.ContainsFunc(s.found[value], isCopy) {
		s.found[value] = append(s.found[value], sig)
	}
}

// signatureOf returns the i-th item of a request as a [Signature] of the report. foundBy is
// ByInput, ByReference or ByBoth.
func (s *logSearch) signatureOf(e *vaultlog.Entry, i int, foundBy string) Signature {
	it := &e.Items[i]
	result := ResultRefused
	switch {
	case !e.Answered:
		result = ResultNoAnswer
	case it.Signed && e.Error == "":
		result = ResultSigned
	}
	return Signature{
		Time: e.Time, RequestID: e.ID, Path: e.Path, Key: e.Key, KeyVersion: it.KeyVersion, Result: result,
		Error: strings.Join(strings.Fields(e.Error), " "), // on one line
		Item:  i + 1, Items: len(e.Items), By: foundBy, Outside: s.outside(e),
		Role: e.Name(), Accessor: e.Accessor, EntityID: e.EntityID, DisplayName: e.DisplayName, Policies: e.Policies,
		RemoteAddr: e.RemoteAddress, RemotePort: e.RemotePort, Place: e.Place,
	}
}

// outside says why Signet cannot have made a request; "" if it can. Each line of Vault's log has the policies
// of the token that made the request.
func (s *logSearch) outside(e *vaultlog.Entry) string {
	isSignets := e.HasRights
	if !s.isNamed { // it may be any deployment, and the names of their policies end alike
		isSignets = slices.ContainsFunc(e.Policies, func(policy string) bool {
			return strings.HasSuffix(policy, deployment.Name("").Issuer()) || strings.HasSuffix(policy, deployment.Name("").Keeper())
		})
	}
	if isSignets {
		return ""
	}
	return "its login has none of Signet's policies"
}
