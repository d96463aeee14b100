package trace

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"signet/auditor/logscan"
	"signet/auditor/reconcile"
	"signet/auditor/records"
	"signet/internal/finding"
	"signet/internal/humanize"
	"signet/internal/logsafe"
)

// timeTolerance allows for clock skew and reordered lines when times from the two logs are
// compared.
const timeTolerance = 10 * time.Second

func (r *Report) addNotes(search *logSearch) {
	if r.OtherNamespace != "" {
		r.notef("%s", r.OtherNamespace)
	}
	r.noteSignatures()
	r.noteUnrecordedKeys()
	r.noteOtherAddress()
	r.noteCoverage()

	if search.hashErr != nil {
		r.warnf("%v; only unhashed values were compared", search.hashErr)
	} else if search.hashesRequested && len(r.Signatures) == 0 {
		r.notef("values in Vault's audit log are hashed, so the search covers only entries from the audit device named by --audit-device. If that device was disabled and re-enabled, the search also misses the entries from before it was re-enabled")
	}

	if r.Log.Problems > 0 {
		r.warnf("%s of Vault's audit log could not be read, starting at %v", humanize.Plural(r.Log.Problems, "line", "lines"), r.Log.FirstProblems[0])
	}
	if r.unreadableLines > 0 {
		r.warnf("%s of the issuance records could not be read; for details, run signet audit reconcile for the same days", humanize.Plural(r.unreadableLines, "line", "lines"))
	}
	if r.lineageTruncated {
		r.notef("the session has more than %d records; the rest are not shown", maxRecords)
	}

	if r.hasRecords() {
		r.noteLineage()
	}
}

// notef adds a note that needs no action. Unlike [finding.Notes.Addf], it does not search for an
// equal note, because each signature can have its own, and a log can hold any number of them.
func (r *Report) notef(format string, args ...any) {
	r.Notes = append(r.Notes, finding.Note{Text: fmt.Sprintf(format, args...)})
}

// warnf is like notef, for a note that needs action.
func (r *Report) warnf(format string, args ...any) {
	r.Notes = append(r.Notes, finding.Note{Text: fmt.Sprintf(format, args...), NeedsAction: true})
}

// A noteType marks a warning that other evidence can make unnecessary.
type noteType int

const (
	unloggedSigning    noteType = iota + 1 // the token may have been signed without a log entry
	otherRecordedInput                     // the records with the jti are those of another token
)

// warnAs is like warnf, for a warning that has a type.
func (r *Report) warnAs(t noteType, format string, args ...any) {
	if r.noteTypes == nil {
		r.noteTypes = map[int]noteType{}
	}
	r.noteTypes[len(r.Notes)] = t
	r.warnf(format, args...)
}

// HasInvalidSignature reports whether the token's signature was checked, and is invalid.
func (r *Report) HasInvalidSignature() bool {
	return r.Check != nil && r.Check.Result == SignatureInvalid
}

// Condensed returns a copy of r that warns only once of an altered token. If the signature is
// invalid, no one has used the key for it, so the copy does not suggest unlogged signing either.
func (r *Report) Condensed() *Report {
	unnecessary := map[noteType]bool{unloggedSigning: r.HasInvalidSignature(), otherRecordedInput: r.Verdict == AnotherToken}
	c := *r
	c.Notes, c.noteTypes = nil, nil
	for i, note := range r.Notes {
		if !unnecessary[r.noteTypes[i]] {
			c.Notes = append(c.Notes, note)
		}
	}
	if unnecessary[unloggedSigning] {
		c.Bypasses = nil
	}
	return &c
}

// noteValidity notes two reasons why an API rejects a token although Vault signed it.
func (r *Report) noteValidity(issuer string, now time.Time) {
	expiry, thirdParty := r.Subject.Exp, false
	for _, record := range r.OwnRecords() {
		thirdParty = record.Profile != "" // a profile sets its own iss
		if !r.Subject.IsToken {
			expiry = parseNumericDate(float64(record.Expiry))
		}
	}
	if !expiry.IsZero() && !now.Before(expiry) {
		r.notef("the token expired at %s", humanize.TimeWithZone(expiry))
	}
	if iss, _ := r.Subject.claims.Iss.(string); r.Subject.IsToken && issuer != "" && iss != issuer && !thirdParty {
		r.notef("the token's iss is %.200q, but the configured issuer is %q%s; it may come from another deployment", iss, issuer, logsafe.Difference(iss, issuer))
	}
}

func (r *Report) noteSignatures() {
	for _, sig := range r.OwnSignatures(ResultNoResponse) {
		r.warnf("request %s has no response in Vault's audit log, so Vault may or may not have signed the token", sig.RequestID)
	}
	if signedCount := len(r.OwnSignatures(ResultSigned)); signedCount > 1 {
		r.noteMultipleSignatures(signedCount)
	}
	switch {
	case !slices.ContainsFunc(r.Signatures, r.IsOtherToken):
	case r.Found:
		r.notef("the jti also appears in Vault's audit log with a different signing input; this can be normal, because Signet retries with the same jti and another key version when Vault rejects a version")
	default:
		r.warnf("the jti appears in Vault's audit log with a different signing input, so this token is not what Vault signed")
	}
}

// noteMultipleSignatures adds a note that explains why the token was signed more than once.
// Signet retries if a response is late, lost or invalid, and writes a new intent record
// each time.
func (r *Report) noteMultipleSignatures(signedCount int) {
	recordCount := len(r.OwnRecords())
	switch {
	case !r.hasRecords():
		r.warnf("the token was signed %d times, either because Signet retried after a lost response or because another program also requested a signature; provide the issuance records to find out which", signedCount)
	case signedCount > recordCount:
		r.warnf("the token was signed %d times, but the records account for %d; either another program requested a signature or some records are missing; for details, run signet audit reconcile for the same days", signedCount, recordCount)
	default:
		r.notef("the token was signed %d times and each signature has a record; Signet retried after a late, lost or invalid response", signedCount)
	}
}

func (r *Report) noteUnrecordedKeys() {
	if len(r.Records) == 0 {
		return
	}
	for _, sig := range r.Signatures {
		hasSameKey := func(record *Record) bool {
			return record.Ring == sig.Key && (sig.KeyVersion == 0 || record.KeyVersion == sig.KeyVersion)
		}
		if sig.Result == ResultSigned && sig.Key != "" && !slices.ContainsFunc(r.Records, hasSameKey) {
			r.warnf("request %s used key %s version %d, which does not appear in any record of this token; for details, run signet audit reconcile for the same days", sig.RequestID, sig.Key, sig.KeyVersion)
		}
	}
}

// noteOtherAddress adds a note if a signature was requested from an address that the
// replica did not use for the session's other tokens. This does not affect the verdict,
// because a replica's address can change and requests may reach Vault through several
// proxies.
func (r *Report) noteOtherAddress() {
	subjectRecords := r.OwnRecords()
	if len(subjectRecords) == 0 {
		return
	}

	replica := subjectRecords[0].Replica
	var knownAddrs []string
	for _, step := range r.Lineage {
		if step.Replica != replica || step.JTI == subjectRecords[0].JTI {
			continue
		}
		for _, sig := range step.Signatures {
			knownAddrs = append(knownAddrs, sig.RemoteAddr)
		}
	}

	for _, sig := range r.Signatures {
		if r.mayBeFromSignet(sig) && len(knownAddrs) > 0 && !slices.Contains(knownAddrs, sig.RemoteAddr) {
			r.warnf("request %s came from %s, but the requests that replica %s made for the session's other tokens came from %s; unless the address of %s has changed, an attacker may have used its Vault credentials", sig.RequestID, sig.RemoteAddr, replica, knownAddrs[len(knownAddrs)-1], replica)
		}
	}
}

// issuedAt returns when the token was issued, which is zero for a jti without a record.
func (r *Report) issuedAt() time.Time {
	if len(r.Records) > 0 {
		return r.Records[0].Time
	}
	return r.Subject.Iat
}

// noteMissingReplicas names the expected replicas whose records do not reach the time of issuance.
// That does not affect the verdict, because today's replicas need not have run then.
func (r *Report) noteMissingReplicas(expected []string) {
	since := r.issuedAt().Add(-logscan.MaxSilence) // an idle replica writes only now and then
	missing := slices.DeleteFunc(slices.Clone(expected), func(name string) bool {
		return slices.ContainsFunc(r.Replicas, func(replica records.Replica) bool {
			return replica.Name == name && !replica.To.Before(since)
		})
	})
	if len(missing) > 0 {
		r.warnf("a revocation or other tokens of the session may be missing, because auditor.replicas lists %s, "+
			"whose records are absent or end before the token was issued; provide the records of each replica that has run since then", strings.Join(missing, ", "))
	}
}

// noteCoverage adds a note if no signature was found. The note states whether the logs
// cover the time at which the token was issued, because the signature may be in a file that
// was not provided.
func (r *Report) noteCoverage() {
	issuedAt := r.issuedAt()
	missing := r.Coverage.MissingAt(issuedAt, timeTolerance)
	switch {
	case r.Log.IsEmpty():
		r.warnf("the provided Vault audit log contains no audit entries")
	case r.Found || issuedAt.IsZero() || r.OtherNamespace != "":
	case len(missing) > 0:
		r.warnf("the token was issued at %s, but %s", humanize.TimeWithZone(issuedAt), missing[0])
	case len(r.Bypasses) > 0:
		r.warnAs(unloggedSigning, "Vault's audit log covers the time of issuance (%s) but does not contain the signature; the requests listed in this report could have allowed signing without an audit log entry", humanize.TimeWithZone(issuedAt))
	default:
		r.warnAs(unloggedSigning, "Vault's audit log covers the time of issuance (%s) but does not contain the signature, so either the token was not signed by this Vault, or the provided logs omit a Vault node or one of the rotated files", humanize.TimeWithZone(issuedAt))
	}
}

func (r *Report) noteLineage() {
	switch {
	case len(r.Records) == 0 && !r.Found && !r.Subject.IsToken && reconcile.IsRequestID(strings.TrimSuffix(r.Subject.JTI, ":")):
		r.warnf("this is not a jti from Signet; if it is a finding's ID, `signet audit reconcile --all` shows its request")
	case len(r.Records) == 0 && !r.Found:
		r.warnf("the token appears in neither the records nor Vault's audit log; check the jti, and provide the logs from when it was issued, including the records of all replicas")
	case len(r.Records) == 0 && r.MissingPolicy != "":
		r.warnf("the token has no issuance record, and its signer is none of Signet's identities; unless the signature was planned, or a replica uses a policy with another name, follow docs/incidents/vault-credentials.md#stolen-credentials-or-compromised-host")
	case len(r.Records) == 0:
		r.warnf("the token has no issuance record; either it was signed outside Signet, or you need to provide the records of all replicas")
	case len(r.OwnRecords()) == 0:
		r.warnAs(otherRecordedInput, "the records with this jti have a different signing input than the token; either this token reuses another token's jti, or it was modified")
	}

	if len(r.Lineage) == 0 {
		return
	}
	oldest := r.Lineage[0]
	if oldest.Generation != 0 { // the token issued at login has generation 0
		r.warnf("the records do not go back to the login that started this session; the oldest token found has generation %d (%s); provide the older record files too", oldest.Generation, oldest.Location)
	}
	if missing := r.Coverage.MissingAt(oldest.Time, timeTolerance); len(missing) > 0 {
		r.warnf("the oldest token of this session was issued at %s, but %s", humanize.TimeWithZone(oldest.Time), missing[0])
	}
}

// rfc3339 formats t in UTC, or returns "" for the zero time.
func rfc3339(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return t.UTC().Format(time.RFC3339)
}
