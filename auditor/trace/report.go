package trace

import (
	"crypto"
	"fmt"
	"strings"
	"time"

	"signet/audit"
	"signet/auditor/logmerge"
	"signet/auditor/logscan"
	"signet/auditor/reconcile"
	"signet/auditor/records"
	"signet/auditor/vaultlog"
	"signet/internal/finding"
	"signet/internal/logsafe"
)

// A Report is the result of tracing a [Subject], which is a token or a jti.
//
// In this package, a token's "input" is the string or digest that Vault signs. The input
// appears both in the issuance record and in Vault's audit log.
type Report struct {
	Subject Subject `json:"subject"`
	Verdict Verdict `json:"verdict"`
	// Caveat describes missing or modified records that could explain an [Unrecorded]
	// verdict. It is empty for all other verdicts. It is also empty if every signature is
	// known to have been requested outside Signet (see [Signature.OutsideReason]).
	Caveat string `json:"doubt,omitempty"`
	// Found is set if the audit log shows that Vault either signed the subject or received
	// a signing request for it and may have signed it.
	Found      bool        `json:"found"`
	Signatures []Signature `json:"signatures"`        // signatures matching the input or jti, oldest first
	Records    []*Record   `json:"records"`           // intent records matching the input or jti
	Lineage    []Step      `json:"lineage,omitempty"` // the session's tokens, starting at login
	Claims     []Claim     `json:"claims,omitempty"`  // the token's claims, paired with the recorded values
	// Events holds the other records that concern this jti or its session, such as
	// revocations.
	Events []*Record `json:"events,omitempty"`
	// Bypasses lists the requests that could have allowed the token to be signed without an
	// audit log entry.
	Bypasses []Bypass `json:"ways,omitempty"`
	// Replicas lists the replicas whose records were searched, without the CLI commands.
	Replicas []records.Replica `json:"replicas,omitempty"`
	// Check is the result of verifying the token's signature. It is nil if only a jti was
	// traced.
	Check *Check         `json:"signature_check,omitempty"`
	Log   LogSummary     `json:"log"`
	Notes finding.Notes  `json:"notes,omitempty"` // remarks that qualify or explain the verdict
	Rules logmerge.Rules `json:"rules"`           // set by the caller of Run

	Coverage       logmerge.Coverage `json:"-"`
	Recipient      Recipient         `json:"-"`
	OtherNamespace string            `json:"-"` // see [Config.OtherNamespace]; also in Notes

	// MissingPolicy names the policy with which Signet signs, if the subject was signed only for
	// Vault tokens that have none of Signet's policies.
	MissingPolicy string `json:"-"`
	// Altered is set if the head that Vault logged contradicts the subject's record. Notes says which.
	Altered bool `json:"-"`

	recordedKey      crypto.PublicKey // from the records; its thumbprint is the subject's kid
	noteTypes        map[int]noteType // by index in Notes
	chainBroken      bool             // a hash chain is broken, or some records are unreadable
	unreadableLines  int              // number of record lines that could not be read
	lineageTruncated bool             // the session has more than maxRecords tokens
}

// A Verdict states whether Vault signed the subject.
type Verdict string

// Trace verdicts.
const (
	Signed         Verdict = "signed"
	Inconclusive   Verdict = "inconclusive"    // Vault signed, but see [Report.Unchecked]
	ClaimsMismatch Verdict = "not_as_declared" // signed, but the record has different claims, or see [Report.Altered]
	Unrecorded     Verdict = "undeclared"      // signed, but not for Signet, or without a matching record
	NotGenuine     Verdict = "not_genuine"     // header and claims were signed, but this signature is invalid
	PossiblySigned Verdict = "perhaps_signed"  // the log has a signing request but no response
	AnotherToken   Verdict = "another_token"   // a different token with the same jti was signed
	NotFound       Verdict = "not_found"
)

// Headlines holds, for every verdict, the words with which `signet audit trace` begins its
// output.
var Headlines = map[Verdict]string{
	Signed:         "SIGNED",
	Inconclusive:   "INCONCLUSIVE",
	ClaimsMismatch: "SIGNED, NOT AS RECORDED",
	Unrecorded:     "SIGNED, POSSIBLY OUTSIDE SIGNET",
	NotGenuine:     "NOT GENUINE",
	PossiblySigned: "POSSIBLY SIGNED",
	AnotherToken:   "NOT SIGNED",
	NotFound:       "NOT FOUND",
}

// A Claim pairs the value of one of the token's claims with the value in its issuance
// record.
type Claim struct {
	Name   string `json:"name"`
	Token  string `json:"token"` // empty if the token does not have the claim
	Record string `json:"record"`

	// isOptional is set if the token may omit the claim. For example, a JWT for a third-party
	// service does not name the requesting client, but its record does.
	isOptional bool
}

// Differs reports whether the token's value for the claim contradicts the recorded value.
func (c Claim) Differs() bool {
	omitted := c.Token == "" && c.isOptional
	return c.Token != c.Record && !omitted
}

// LogSummary describes the part of Vault's audit log that was read.
type LogSummary struct {
	First         time.Time          `json:"first,omitzero"`
	Last          time.Time          `json:"last,omitzero"`
	Lines         int                `json:"lines"`
	Hashed        bool               `json:"hashed"`
	Problems      int                `json:"problems"` // number of unreadable lines
	FirstProblems []vaultlog.Problem `json:"problem_lines,omitempty"`
}

// IsEmpty reports whether the log has no audit entries. It may still have other lines.
func (s *LogSummary) IsEmpty() bool { return s.First.IsZero() }

// Values of [Signature.FoundBy], which indicates how a signature was matched to the
// subject.
const (
	ByInput     = "input"     // matched by the input that Vault signed
	ByReference = "reference" // matched by the jti, which Signet sends to Vault with each input
	ByBoth      = "input and reference"
)

// Result is the outcome of a signing request.
type Result string

// Signing results.
const (
	ResultSigned     Result = "signed"
	ResultRejected   Result = "refused"
	ResultNoResponse Result = "no answer in the log" // Vault may or may not have signed
)

// A Signature is one item of a signing request in Vault's audit log.
type Signature struct {
	Time       time.Time `json:"time"`
	RequestID  string    `json:"request_id"`
	Path       string    `json:"path"`
	Key        string    `json:"key"`
	KeyVersion int       `json:"key_version,omitempty"` // zero if not logged
	Result     Result    `json:"result"`
	Error      string    `json:"error,omitempty"` // the error for the whole request; may be hashed
	Item       int       `json:"item"`            // position in the request, starting at 1
	Items      int       `json:"items"`           // number of items in the request
	FoundBy    string    `json:"found_by"`
	// OutsideReason explains why the signature must have been requested outside Signet. It
	// is empty if Signet may have requested the signature.
	OutsideReason string     `json:"outside,omitempty"`
	lacksPolicy   bool       // the requester has none of Signet's policies
	head          audit.Hash // zero if the request has none

	Role        string   `json:"role"` // see [vaultlog.Principal.Name]
	Accessor    string   `json:"accessor"`
	EntityID    string   `json:"entity_id"`
	DisplayName string   `json:"display_name"`
	Policies    []string `json:"policies"`
	RemoteAddr  string   `json:"remote_address"`
	RemotePort  int      `json:"remote_port,omitempty"`
	logscan.Location
}

// A Record is an issuance record and its location.
type Record struct {
	audit.Record
	logscan.Location
	// BatchOutcome is set for an intent record, and holds the outcome of signing its token.
	// It is empty if no outcome was recorded.
	BatchOutcome audit.Outcome `json:"batch_outcome,omitempty"`
	// BatchRequestID is Vault's request ID, taken from the record of the batch's outcome.
	BatchRequestID string `json:"batch_request_id,omitempty"`
	// OtherToken is set in [Report.Records] if the record shares only the jti with the traced token.
	OtherToken bool `json:"-"`

	chain int                    // see [records.Record.Chain]
	check *reconcile.RecordCheck // set in [Report.Records]
}

// A Step is one of the tokens issued in a session, together with its signatures in Vault's
// audit log.
type Step struct {
	*Record
	Signatures []Signature `json:"signatures"`
}

// A Recipient is the client that received a token, and the token's subject.
type Recipient struct {
	Client, Subject string
	Recorded        bool // taken from the token's own issuance record, not from its claims
}

// recipient ignores a record that only shares the token's jti, which a forger can copy.
func (r *Report) recipient() Recipient {
	if own := r.OwnRecords(); len(own) > 0 {
		return Recipient{Client: own[0].ClientID, Subject: own[0].Subject, Recorded: true}
	}
	return Recipient{Client: r.Subject.claims.Client, Subject: r.Subject.claims.Sub}
}

// compareClaims pairs the token's claims with those in r.
func (s *Subject) compareClaims(r *Record) []Claim {
	if !s.IsToken {
		return nil
	}

	c := &s.claims
	issuedInRecord, expiryInRecord := parseNumericDate(float64(r.IssuedAt)), parseNumericDate(float64(r.Expiry))
	all := []Claim{
		{Name: "subject", Token: c.Sub, Record: r.Subject},
		{Name: "client", Token: c.Client, Record: r.ClientID},
		{Name: "audience", Token: formatAudience(c.Aud), Record: strings.Join(r.Audience, " ")},
		{Name: "scope", Token: c.Scope, Record: r.Scope},
		{Name: "jti", Token: c.JTI, Record: r.JTI},
		{Name: "session", Token: c.SID, Record: r.SID},
		{Name: "issued", Token: rfc3339(s.Iat), Record: rfc3339(issuedInRecord)},
		{Name: "expires", Token: rfc3339(s.Exp), Record: rfc3339(expiryInRecord)},
	}

	for i := range all {
		// Values are sanitized before they are written to a record, so compare both sides
		// in sanitized form.
		all[i].Token, all[i].Record = logsafe.Text(all[i].Token), logsafe.Text(all[i].Record)
		all[i].isOptional = r.Profile != "" // only JWTs for third-party services have a profile
	}
	return all
}

func formatAudience(aud any) string {
	if aud == nil {
		return ""
	}
	list, ok := aud.([]any)
	if !ok {
		return fmt.Sprint(aud)
	}
	texts := make([]string, len(list))
	for i, audience := range list {
		texts[i] = fmt.Sprint(audience)
	}
	return strings.Join(texts, " ")
}
