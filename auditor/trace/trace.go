// Package trace establishes the provenance of a single token. It reports who requested the
// token's signature, when it was signed and with which key version, what its issuance
// record contains, and which login started its session.
//
// Tokens are matched by their signing input rather than their claims, because anyone can
// copy claims. The claims are then compared with the issuance record, and the record with the
// head that Vault logged, by the reconciler's rule. Expired tokens can be traced too. Reports
// never include the token itself.
package trace

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"signet/auditor/logmerge"
	"signet/auditor/logscan"
	"signet/auditor/vaultlog"
	"signet/internal/deployment"
)

// Config holds the inputs to [Run].
type Config struct {
	Log logscan.Source
	// Filter identifies Signet's mount, namespace and deployment. Filter.Keys must be
	// empty, because the token may have been signed with a key that does not belong to
	// Signet. Run overwrites Filter.Prefilter.
	Filter vaultlog.Filter
	// Records holds the issuance records of all replicas, if they are available. Run may
	// read them twice, so Records.TempDir must be set if they come from a pipe or standard
	// input.
	Records logscan.Source
	// Hasher is used only if the audit log has hashed values.
	Hasher vaultlog.Hasher
	// Keys, if not nil, supplies the keys that verify the token's signature.
	Keys KeySource
	// Issuer and Now, if set, are compared with the token's iss and expiry. They affect only
	// the notes.
	Issuer string
	Now    time.Time
	// Replicas is the auditor.replicas setting. It affects only the notes.
	Replicas []string
	// OtherNamespace, if set, explains that Filter.Namespace is not the deployment's
	// namespace. A missing signature is then no sign of a forgery.
	OtherNamespace string
}

// Run traces the subject s, which is a token or a jti. A token that is missing from the
// logs is not an error; the report's verdict says that it was not found.
func Run(ctx context.Context, cfg Config, s *Subject) (*Report, error) {
	r := &Report{Subject: *s, Signatures: []Signature{}, Records: []*Record{}, OtherNamespace: cfg.OtherNamespace}
	if err := r.searchRecords(ctx, cfg.Records); err != nil {
		return nil, err
	}

	search := newLogSearch(r.searchValues(), cfg.Hasher)
	search.nameKnown = cfg.Filter.Name != ""
	cfg.Filter.Prefilter = search.prefilter
	stats, err := vaultlog.Scan(ctx, cfg.Log, cfg.Filter, func(e *vaultlog.Entry) error { return search.processEntry(ctx, e) })
	if err != nil {
		return nil, err
	}
	if !search.sawEntry.Load() {
		// The span includes the time of every skipped line. Clear it, or a different JSON
		// log passed by mistake, such as the issuance records, would appear to cover the
		// token.
		stats.Span = logscan.Span{}
	}

	r.Log = LogSummary{First: stats.From, Last: stats.To, Lines: stats.Lines, Hashed: search.hashesRequested, Problems: stats.Problems, FirstProblems: stats.FirstProblems}
	r.Coverage = logmerge.NewCoverage(stats.Span, r.Replicas)
	r.addSignatures(search)
	r.Verdict = r.logVerdict()
	r.Found = r.Verdict == Signed || r.Verdict == PossiblySigned

	if search.otherSalt && !search.ownSalt {
		search.hashErr = errOtherSalt
	}
	if search.hashErr != nil && !r.Found {
		// The signature may be on a hashed line, so a "not found" verdict would be
		// unreliable.
		return nil, search.hashErr
	}

	if r.Verdict == Signed {
		r.Verdict = r.recordsVerdict()
		r.MissingPolicy = r.missingPolicy(cfg.Filter.Name)
	}
	if !r.Found && r.OtherNamespace == "" {
		r.Bypasses = search.bypassesUntil(s.Iat)
		if note := stats.WrongNamespaceNote(); note != "" {
			r.warnf("%s", note)
		}
	}

	if s.IsToken {
		r.Check = r.checkSignature(ctx, cfg.Keys)
		seemsGenuine := r.Verdict == Signed || r.Verdict == PossiblySigned
		if seemsGenuine && r.HasInvalidSignature() {
			r.Verdict = NotGenuine
		}
	}

	if r.Verdict == Signed && len(r.Unchecked()) > 0 {
		r.Verdict = Inconclusive
	}

	r.noteValidity(cfg.Issuer, cfg.Now)
	r.addNotes(search)
	r.noteMissingReplicas(cfg.Replicas)
	r.Recipient = r.recipient()
	r.removeInputs()
	return r, nil
}

// Unchecked describes what is missing for the verdict [Signed], apart from Vault's signature.
func (r *Report) Unchecked() (missing []string) {
	switch {
	case !r.hasRecords():
		missing = append(missing, "no issuance records were checked")
	case len(r.OwnRecords()) == 0:
		missing = append(missing, "the records do not cover the time of signing")
	}
	if r.Check != nil && r.Check.Result == SignatureNotChecked && !r.Check.secretKey {
		missing = append(missing, "its signature was not checked")
	}
	return missing
}

// hasRecords reports whether the records of at least one replica were provided.
func (r *Report) hasRecords() bool { return len(r.Replicas) > 0 }

// removeInputs redacts the signing inputs, because for EdDSA and HS256 the input is the whole
// token except for its signature.
func (r *Report) removeInputs() {
	for _, record := range r.Records {
		record.Input = ""
	}
	for _, step := range r.Lineage {
		step.Input = ""
	}
}

// searchValues returns the strings to search for in the audit log.
func (r *Report) searchValues() []string {
	all := []string{r.Subject.input, r.Subject.rawInput, r.Subject.JTI}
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
	for _, sig := range search.found[r.Subject.rawInput] {
		sig.OutsideReason = cmp.Or(sig.OutsideReason, "the raw signing input was signed, but Signet sends only digests")
		r.Signatures = append(r.Signatures, sig)
	}

	for _, sig := range search.found[r.Subject.JTI] {
		isListed := func(other Signature) bool { return other.Location == sig.Location && other.Item == sig.Item }
		if slices.ContainsFunc(r.Signatures, isListed) {
			continue
		}
		// Only the jti matches the subject. The search may have reported ByBoth, because it
		// also looked for the inputs of all records with this jti. Those inputs are not the
		// subject's, and the subject could be a forgery with a copied jti.
		sig.FoundBy = ByReference
		r.Signatures = append(r.Signatures, sig)
	}
	slices.SortStableFunc(r.Signatures, func(a, b Signature) int { return a.Time.Compare(b.Time) })

	for i := range r.Lineage {
		r.Lineage[i].Signatures = append([]Signature{}, search.found[r.Lineage[i].Input]...)
	}
}

// ownInputs returns the subject's signing inputs. If the subject is a token, that is only
// the token's own input, because its jti may have been copied from another token. If the
// subject is a jti, the inputs come from the records with that jti.
func (r *Report) ownInputs() []string {
	if r.Subject.IsToken {
		return []string{r.Subject.input}
	}
	var inputs []string
	for _, record := range r.Records {
		inputs = append(inputs, record.Input)
	}
	slices.Sort(inputs)
	return slices.Compact(inputs) // a retry records the same input again
}

// IsOtherToken reports whether sig is that of another token with the subject's jti.
func (r *Report) IsOtherToken(sig Signature) bool {
	return r.Subject.IsToken && sig.FoundBy == ByReference
}

// OwnSignatures returns the subject's signatures that have the given result. It excludes
// the signatures of other tokens with the same jti.
func (r *Report) OwnSignatures(result Result) []Signature {
	return slices.DeleteFunc(slices.Clone(r.Signatures), func(sig Signature) bool {
		return sig.Result != result || r.IsOtherToken(sig)
	})
}

// logVerdict returns a verdict based on Vault's audit log alone. If several signatures
// match, the strongest evidence determines the verdict.
func (r *Report) logVerdict() Verdict {
	mayBeSigned := func(sig Signature) bool { return sig.Result != ResultRejected }
	switch {
	case len(r.OwnSignatures(ResultSigned)) > 0:
		return Signed
	case len(r.OwnSignatures(ResultNoResponse)) > 0:
		return PossiblySigned
	case slices.ContainsFunc(r.Signatures, mayBeSigned):
		return AnotherToken
	}
	return NotFound
}

// OwnRecords returns the subject's records. It excludes the records of other tokens with
// the same jti.
func (r *Report) OwnRecords() []*Record {
	return slices.DeleteFunc(slices.Clone(r.Records), func(record *Record) bool { return record.OtherToken })
}

// mayBeFromSignet reports whether sig is a successful signature of the subject and could
// have been requested by Signet.
func (r *Report) mayBeFromSignet(sig Signature) bool {
	return sig.Result == ResultSigned && sig.OutsideReason == "" && !r.IsOtherToken(sig)
}

// missingPolicy returns the value for [Report.MissingPolicy]. The name is empty if it is unknown.
func (r *Report) missingPolicy(name deployment.Name) string {
	hasPolicy := func(sig Signature) bool { return !sig.lacksPolicy }
	switch {
	case slices.ContainsFunc(r.OwnSignatures(ResultSigned), hasPolicy):
		return ""
	case name == "":
		return "signet-issuer (or NAME-issuer)"
	}
	return name.Issuer()
}

// recordsVerdict checks a Signed verdict against the requester, and against the issuance records
// if there are any. It returns ClaimsMismatch if the token's record has different claims or
// contradicts its head, Unrecorded if Signet did not request the signature or no record accounts
// for it, and Signed otherwise. It also sets r.Claims, r.Altered and r.Caveat.
func (r *Report) recordsVerdict() Verdict {
	subjectRecords := r.OwnRecords()
	if len(subjectRecords) > 0 {
		r.Claims = r.Subject.compareClaims(subjectRecords[0])
	}

	// If Signet did not request the signature, a matching record proves nothing, because
	// anyone with write access to the records could have forged it.
	if !slices.ContainsFunc(r.Signatures, r.mayBeFromSignet) {
		return Unrecorded
	}

	r.checkHeads()
	if r.Altered || slices.ContainsFunc(r.Claims, Claim.Differs) {
		return ClaimsMismatch
	}
	if len(subjectRecords) > 0 || !r.hasRecords() {
		return Signed
	}

	signedAt, isCovered := r.lastCoveredSignature()
	if !isCovered {
		// The records do not cover the time of signing, so a missing record proves nothing.
		return Signed
	}
	r.Caveat = r.recordsCaveat(signedAt)
	return Unrecorded
}

// recordsCaveat describes the missing records that could account for a signature made at
// signedAt. The caveat does not change the verdict, because an attacker may have removed
// those records.
func (r *Report) recordsCaveat(signedAt time.Time) string {
	if r.chainBroken {
		return "the hash chain of the records is broken; for details, run signet audit reconcile for the same days"
	}
	var provided []string
	for _, replica := range r.Replicas {
		if signedAt.Before(replica.From) && replica.OlderRecordsNote != "" {
			return replica.OlderRecordsNote
		}
		if !signedAt.Before(replica.From) && !signedAt.After(replica.To) {
			provided = append(provided, replica.Name)
		}
	}
	// The records do not include a list of all replicas, so the token may have been issued
	// by a replica whose records were not provided.
	return "the time of signing is covered by the records of " + cmp.Or(strings.Join(provided, ", "), "none of the replicas") + "; provide the records of all replicas before drawing conclusions"
}

// lastCoveredSignature returns the time of the subject's last signature within the period
// that the records cover. The last signature is the most conclusive, because only older
// records can be missing.
func (r *Report) lastCoveredSignature() (at time.Time, ok bool) {
	for _, sig := range slices.Backward(r.OwnSignatures(ResultSigned)) {
		if len(r.Coverage.MissingAt(sig.Time, 0)) == 0 {
			return sig.Time, true
		}
	}
	return time.Time{}, false
}
