// Package trace finds out where one token comes from: who had Vault sign it, when, with which version of which key, and
// in which request; what the issuance records say of the token; and from which login the token's session came.
//
// The token is found in both logs by its input, not by its claims, which anybody can copy. The claims are compared with
// those in the token's record. The token may have expired. The report never repeats the token.
package trace

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"signet/admin/auditor/logmerge"
	"signet/admin/auditor/logscan"
	"signet/admin/auditor/vaultlog"
)

// Config says where [Run] looks.
type Config struct {
	Log logscan.Source
	// Interest says which mount, namespace and deployment are Signet's. Its Keys must be empty, because the token may
	// have been signed with a key that is not Signet's. Run replaces its Matters.
	Interest vaultlog.Interest
	// Records are the issuance records of all replicas, if any. Run may read them twice, so TempDir must be set if one of
	// the files is a pipe or the standard input.
	Records logscan.Source
	// Hasher is used only if Vault's log has hashed values.
	Hasher vaultlog.Hasher
	// Keys has the keys by which the token's signature is checked. nil = no key is known.
	Keys KeySource
}

// Run looks for a token or a jti in the logs. If neither has it, the report says so, and there is no error.
func Run(ctx context.Context, cfg Config, s *Subject) (*Report, error) {
	r := &Report{Subject: *s, Signatures: []Signature{}, Records: []*Record{}}
	if err := r.searchRecords(ctx, cfg.Records); err != nil {
		return nil, err
	}
	search := newLogSearch(r.values(), cfg.Hasher)
	search.isNamed = cfg.Interest.Name != ""
	cfg.Interest.Matters = search.matters
	stats, err := vaultlog.Scan(ctx, cfg.Log, cfg.Interest, func(e *vaultlog.Entry) error { return search.entry(ctx, e) })
	if err != nil {
		return nil, err
	}
	r.Log = LogSummary{First: stats.From, Last: stats.To, Lines: stats.Lines, Hashed: search.hashed, Problems: stats.Problems, FirstProblems: stats.FirstProblems}
	r.Covered = logmerge.NewCoverage(stats.Span, r.replicas)
	r.addSignatures(search)
	r.Verdict = r.verdictOfLog()
	r.Found = r.Verdict == Signed || r.Verdict == PerhapsSigned
	if search.hashErr != nil && !r.Found {
		return nil, search.hashErr // a hashed line may have the signature, so "not found" would be a guess
	}
	if r.Verdict == Signed && r.hasRecords() {
		r.Verdict = r.verdictOfRecords()
	}
	if !r.Found {
		r.Bypasses = search.bypassesOf(s.Iat)
	}
	if s.Token {
		r.Check = s.check(ctx, cfg.Keys)
		seemsGenuine := r.Verdict == Signed || r.Verdict == PerhapsSigned
		if seemsGenuine && r.Check.Result == SignatureInvalid {
			r.Verdict = NotGenuine
		}
	}
	r.addNotes(search)
	r.removeInputs()
	return r, nil
}

// hasRecords reports whether records of any replica were given.
func (r *Report) hasRecords() bool { return len(r.replicas) > 0 }

// removeInputs keeps the token out of the report: under EdDSA and HS256, an input is the token without its signature.
func (r *Report) removeInputs() {
	for _, record := range r.Records {
		record.Input = ""
	}
	for _, step := range r.Lineage {
		step.Input = ""
	}
}

// values returns the texts to look for in Vault's log.
func (r *Report) values() []string {
	all := []string{r.Subject.input, r.Subject.text, r.Subject.JTI}
	for _, record := range r.Records {
		all = append(all, record.Input)
	}
	for _, step := range r.Lineage {
		all = append(all, step.Input)
	}
	slices.Sort(all)
	return slices.DeleteFunc(slices.Compact(all), func(s string) bool { return s == "" })
}

func (r *Report) addSignatures(search *logSearch) {
	for _, input := range r.ownInputs() {
		r.Signatures = append(r.Signatures, search.found[input]...)
	}
	for _, sig := range search.found[r.Subject.text] {
		sig.Outside = cmp.Or(sig.Outside, "the token's text was signed, and Signet has only digests signed")
		r.Signatures = append(r.Signatures, sig)
	}
	for _, sig := range search.found[r.Subject.JTI] {
		isListed := func(other Signature) bool { return other.Place == sig.Place && other.Item == sig.Item }
		if slices.ContainsFunc(r.Signatures, isListed) {
			continue
		}
		// The signature has the subject's jti, but not its input. It may still say ByBoth, because the search also looked
		// for the inputs of all records with this jti. Such an input proves nothing for the subject, which may be a
		// forged token with a copied jti.
		sig.By = ByReference
		r.Signatures = append(r.Signatures, sig)
	}
	slices.SortStableFunc(r.Signatures, func(a, b Signature) int { return a.Time.Compare(b.Time) })
	for i := range r.Lineage {
		r.Lineage[i].Signatures = append([]Signature{}, search.found[r.Lineage[i].Input]...)
	}
}

// ownInputs returns the inputs of Signet's requests to sign the subject. For a token, that is only
// its own input: the jti may be copied from another token. For a jti, they are the inputs in its
// records.
func (r *Report) ownInputs() []string {
	if r.Subject.Token {
		return []string{r.Subject.input}
	}
	var inputs []string
	for _, record := range r.Records {
		inputs = append(inputs, record.Input)
	}
	slices.Sort(inputs)
	return slices.Compact(inputs) // a repeated request has a second record with the same input
}

func (r *Report) isOfAnotherToken(sig Signature) bool {
	return r.Subject.Token && sig.By == ByReference
}

// OwnSignatures returns the Signatures with a result, without those of other tokens that have the same jti.
func (r *Report) OwnSignatures(result Result) []Signature {
	return slices.DeleteFunc(slices.Clone(r.Signatures), func(sig Signature) bool {
		return sig.Result != result || r.isOfAnotherToken(sig)
	})
}

// verdictOfLog returns the verdict by Vault's log alone. The signature that proves most decides.
func (r *Report) verdictOfLog() Verdict {
	mayBeSigned := func(sig Signature) bool { return sig.Result != ResultRefused }
	switch {
	case len(r.OwnSignatures(ResultSigned)) > 0:
		return Signed
	case len(r.OwnSignatures(ResultNoAnswer)) > 0:
		return PerhapsSigned
	case slices.ContainsFunc(r.Signatures, mayBeSigned):
		return AnotherToken
	}
	return NotFound
}

// ownRecords returns the Records that declare the subject itself, without those of other tokens that have the same jti.
func (r *Report) ownRecords() []*Record {
	return slices.DeleteFunc(slices.Clone(r.Records), func(record *Record) bool {
		return r.Subject.Token && record.Input != r.Subject.input
	})
}

// mayBeSignets reports whether Signet may have asked for a signature of the subject.
func (r *Report) mayBeSignets(sig Signature) bool {
	return sig.Result == ResultSigned && sig.Outside == "" && !r.isOfAnotherToken(sig)
}

// verdictOfRecords returns the verdict on a token that Vault signed: Signed, or NotAsDeclared if the
// token's record has other claims, or Undeclared if no record explains the signature. It also sets Claims
// and Doubt, which explain the verdict.
func (r *Report) verdictOfRecords() Verdict {
	own := r.ownRecords()
	if len(own) > 0 {
		r.Claims = r.Subject.compareClaims(own[0])
	}
	// Whoever can write records can declare what another login had signed.
	if !slices.ContainsFunc(r.Signatures, r.mayBeSignets) {
		return Undeclared
	}
	if slices.ContainsFunc(r.Claims, Claim.Differs) {
		return NotAsDeclared
	}
	if len(own) > 0 {
		return Signed
	}
	signedAt, isCovered := r.lastCoveredSignature()
	if !isCovered {
		return Signed // without records of that time, a missing declaration means nothing
	}
	r.Doubt = r.doubtOfRecords(signedAt)
	return Undeclared
}

// doubtOfRecords says which records may declare a token that was signed at a time, although the given records do not.
// Whoever had the token signed may have removed them, so they do not change the verdict.
func (r *Report) doubtOfRecords(signedAt time.Time) string {
	if r.broken {
		return "the chain of records is broken: signet audit reconcile says where"
	}
	var given []string
	for _, replica := range r.replicas {
		if signedAt.Before(replica.From) && replica.Older != "" {
			return replica.Older
		}
		if !signedAt.Before(replica.From) && !signedAt.After(replica.To) {
			given = append(given, replica.Name)
		}
	}
	// Nothing in the records says how many replicas there are, so another one may have issued the token.
	return "records of that time were given of " + cmp.Or(strings.Join(given, ", "), "no replica") + ": give those of all other replicas before you accuse anybody"
}

// lastCoveredSignature returns the time of the subject's last signature in the time of the given records. The last one
// gives the least doubt: only older records can be missing.
func (r *Report) lastCoveredSignature() (at time.Time, ok bool) {
	for _, sig := range slices.Backward(r.OwnSignatures(ResultSigned)) {
		if len(r.missingAt(sig.Time, 0)) == 0 {
			return sig.Time, true
		}
	}
	return time.Time{}, false
}

// missingAt returns a sentence for each log that does not reach a moment, by more than the tolerance.
func (r *Report) missingAt(moment time.Time, tolerance time.Duration) []string {
	return r.Covered.Missing(logscan.Span{From: moment}, tolerance) // without an end, only the beginning is checked
}

// slack is how far the times of the same signature in the two logs may differ: the clocks of Signet and Vault are not the
// same, and lines may be out of order.
const slack = 10 * time.Second

func (r *Report) addNotes(search *logSearch) {
	r.noteSignatures()
	r.noteForeignKeys()
	r.noteOtherAddress()
	r.noteCoverage()
	if search.hashErr != nil {
		r.note("%v; only what is clear in the log was compared", search.hashErr)
	} else if search.hashed && len(r.Signatures) == 0 {
		r.note("values in this log are hashed, and only those of the audit device that --audit-device names can be found. If the device was disabled and enabled again, those from before cannot be found either")
	}
	if r.Log.Problems > 0 {
		r.note("%d lines of Vault's log could not be read, the first: %v", r.Log.Problems, r.Log.FirstProblems[0])
	}
	if r.unread > 0 {
		r.note("%d lines of the issuance records could not be read; signet audit reconcile says which", r.unread)
	}
	if r.isCut {
		r.note("the session has more than %d records; the others are not shown", maxRecords)
	}
	if r.hasRecords() {
		r.noteLineage()
	}
}

func (r *Report) note(format string, args ...any) {
	r.Notes = append(r.Notes, fmt.Sprintf(format, args...))
}

func (r *Report) noteSignatures() {
	for _, sig := range r.OwnSignatures(ResultNoAnswer) {
		r.note("Vault's log has request %s without its answer: Vault may or may not have signed", sig.RequestID)
	}
	if signed := len(r.OwnSignatures(ResultSigned)); signed > 1 {
		r.noteRepetition(signed)
	}
	switch {
	case !slices.ContainsFunc(r.Signatures, r.isOfAnotherToken):
	case r.Found:
		r.note("its jti is also in Vault's log with another input: if Vault refuses a key version, Signet makes another token with the same jti for another version")
	default:
		r.note("its jti is in Vault's log, but with another input: this token is not what Vault signed there")
	}
}

// noteRepetition explains why Vault signed the subject several times. Signet repeats a request if the answer is late,
// lost or faulty, and declares the token anew each time.
func (r *Report) noteRepetition(signed int) {
	declared := len(r.ownRecords())
	switch {
	case !r.hasRecords():
		r.note("it was signed %d times: Signet may have repeated a request whose answer was lost, or another program had Vault sign it too: give the issuance records to find out", signed)
	case signed > declared:
		r.note("it was signed %d times, and the records declare %d: another program may have had Vault sign it too, or records are missing: run signet audit reconcile", signed, declared)
	default:
		r.note("it was signed %d times, and the records declare each signature: Signet repeated a request whose answer was late, lost or faulty", signed)
	}
}

func (r *Report) noteForeignKeys() {
	if len(r.Records) == 0 {
		return
	}
	for _, sig := range r.Signatures {
		namesKey := func(record *Record) bool {
			return record.Ring == sig.Key && (sig.KeyVersion == 0 || record.KeyVersion == sig.KeyVersion)
		}
		if sig.Result == ResultSigned && sig.Key != "" && !slices.ContainsFunc(r.Records, namesKey) {
			r.note("request %s signed with %s, version %d, which no record of this token declares: run signet audit reconcile", sig.RequestID, sig.Key, sig.KeyVersion)
		}
	}
}

// noteOtherAddress adds a note for each signature that was asked for from another address than those of the
// session's other tokens by the same replica. That changes no verdict: a replica can move, and Vault may see the
// addresses of several proxies.
func (r *Report) noteOtherAddress() {
	own := r.ownRecords()
	if len(own) == 0 {
		return
	}
	replica := own[0].Replica
	var known []string
	for _, step := range r.Lineage {
		if step.Replica != replica || step.JTI == own[0].JTI {
			continue
		}
		for _, sig := range step.Signatures {
			known = append(known, sig.RemoteAddr)
		}
	}
	for _, sig := range r.Signatures {
		if r.mayBeSignets(sig) && len(known) > 0 && !slices.Contains(known, sig.RemoteAddr) {
			r.note("request %s came from %s, and those of %s for the other tokens of this session from %s: unless %s has moved, a thief may have used its login", sig.RequestID, sig.RemoteAddr, replica, known[len(known)-1], replica)
		}
	}
}

// noteCoverage adds a note if Vault's log does not have the subject's signature. The note says whether
// the given logs cover the time when the token was made, because the signature may be in another file.
func (r *Report) noteCoverage() {
	at := r.Subject.Iat // zero for a jti
	if len(r.Records) > 0 {
		at = r.Records[0].Time
	}
	missing := r.missingAt(at, slack)
	switch {
	case r.Log.First.IsZero():
		r.note("Vault's log, as it was given, has no line of an audit device")
	case r.Found || at.IsZero():
	case len(missing) > 0:
		r.note("the token was made at %s, and %s", rfc3339(at), missing[0])
	case len(r.Bypasses) > 0: // which are printed above the notes
		r.note("Vault's log has the time of this token (%s), and not its signature: it can have been signed in one of the ways above", rfc3339(at))
	default:
		r.note("Vault's log has the time of this token (%s): it was not signed by this Vault, or a node's log or a file in the middle is missing", rfc3339(at))
	}
}

func (r *Report) noteLineage() {
	switch {
	case len(r.Records) == 0 && !r.Found:
		r.note("neither the records nor Vault's log have it: compare the jti, and give the logs of its time, the records of all replicas")
	case len(r.Records) == 0:
		r.note("no issuance record declares it: give the records of all replicas, or it was signed outside Signet")
	case len(r.ownRecords()) == 0:
		r.note("the records with its jti declare another input: they are of another token, whose jti this one has, or this one was changed")
	}
	if len(r.Lineage) == 0 {
		return
	}
	oldest := r.Lineage[0]
	if oldest.Generation != 0 { // the login's token has generation 0
		r.note("the records do not reach back to the login of this session: the oldest is of generation %d (%s); give the older files too", oldest.Generation, oldest.Place)
	}
	if missing := r.missingAt(oldest.Time, slack); len(missing) > 0 {
		r.note("the oldest token of this session was made at %s, and %s", rfc3339(oldest.Time), missing[0])
	}
}

// rfc3339 returns "" for the zero time.
func rfc3339(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return t.UTC().Format(time.RFC3339)
}
