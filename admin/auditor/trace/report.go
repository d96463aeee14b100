package trace

import (
	"fmt"
	"strings"
	"time"

	"signet/admin/auditor/logmerge"
	"signet/admin/auditor/logscan"
	"signet/admin/auditor/records"
	"signet/admin/auditor/vaultlog"
	"signet/audit"
	"signet/internal/logsafe"
)

// Report is what a trace found about its subject: a token, or a jti. The input of a token is the text or the digest that
// Vault signs. Both the token's record and Vault's log have it.
type Report struct {
	Subject Subject `json:"subject"`
	Verdict Verdict `json:"verdict"`
	// Doubt says which issuance records may be missing or changed, if the verdict is [Undeclared]: one of
	// them may declare the token. It is empty for the other verdicts, and if Signet asked for none of the
	// signatures, as [Signature.Outside] says: no record explains these.
	Doubt string `json:"doubt,omitempty"`
	// Found says that Vault's log has a signature of the subject, or a request for one.
	Found      bool        `json:"found"`
	Signatures []Signature `json:"signatures"`        // with the subject's input or jti, in the order of time
	Records    []*Record   `json:"records"`           // declare a token with the subject's jti or input
	Lineage    []Step      `json:"lineage,omitempty"` // the tokens of the session, from the login on
	Claims     []Claim     `json:"claims,omitempty"`  // compared with the token's record
	// Events are the other records of this jti and session, such as its revocation.
	Events []*Record `json:"events,omitempty"`
	// Bypasses say how the token could be signed although Vault's log does not have its signature.
	Bypasses []Bypass `json:"ways,omitempty"`
	// Check is nil for a jti.
	Check *Check         `json:"signature_check,omitempty"`
	Log   LogSummary     `json:"log"`
	Notes []string       `json:"notes,omitempty"` // limit or explain the verdict
	Rules logmerge.Rules `json:"rules"`           // set by the caller of Run

	Covered logmerge.Coverage `json:"-"`

	replicas []records.Replica // whose records were given, without Signet's commands
	broken   bool              // the chain of records is broken, or records could not be read
	unread   int               // lines of the records that could not be read
	isCut    bool              // the session has more than maxRecords tokens
}

// Verdict says whether Vault signed the subject.
type Verdict string

// The verdicts.
const (
	Signed        Verdict = "signed"
	NotAsDeclared Verdict = "not_as_declared" // signed, but its record has other claims
	Undeclared    Verdict = "undeclared"      // signed, but the given records do not explain the signature
	NotGenuine    Verdict = "not_genuine"     // the log has its header and claims, but its signature is not valid
	PerhapsSigned Verdict = "perhaps_signed"  // the log has a request for the signature, and no answer
	AnotherToken  Verdict = "another_token"   // the log has a signature with its jti, of another token
	NotFound      Verdict = "not_found"
)

// Claim is a claim of the token, and what the token's record says instead.
type Claim struct {
	Name   string `json:"name"`
	Token  string `json:"token"` // empty if the token does not have the claim
	Record string `json:"record"`

	// isOptional says that the token need not have the claim. For example, a JWT for another server does not
	// name the client that asked for the JWT, but its record does.
	isOptional bool
}

// Differs reports whether the token says something else than its record.
func (c Claim) Differs() bool {
	isLeftOut := c.Token == "" && c.isOptional
	return c.Token != c.Record && !isLeftOut
}

// LogSummary says what was read of Vault's log.
type LogSummary struct {
	First         time.Time          `json:"first,omitzero"`
	Last          time.Time          `json:"last,omitzero"`
	Lines         int                `json:"lines"`
	Hashed        bool               `json:"hashed"`
	Problems      int                `json:"problems"` // lines that could not be read
	FirstProblems []vaultlog.Problem `json:"problem_lines,omitempty"`
}

// Values of [Signature.By].
const (
	ByInput     = "input"     // what was signed
	ByReference = "reference" // the jti, which Signet sends to Vault with each input
	ByBoth      = "input and reference"
)

// Result says whether Vault made a signature.
type Result string

// The results.
const (
	ResultSigned   Result = "signed"
	ResultRefused  Result = "refused"
	ResultNoAnswer Result = "no answer in the log" // Vault may or may not have signed
)

// Signature is an item of a request to sign in Vault's log.
type Signature struct {
	Time       time.Time `json:"time"`
	RequestID  string    `json:"request_id"`
	Path       string    `json:"path"`
	Key        string    `json:"key"`
	KeyVersion int       `json:"key_version,omitempty"` // 0 if the log does not have it
	Result     Result    `json:"result"`
	Error      string    `json:"error,omitempty"` // of the request; may be hashed
	Item       int       `json:"item"`            // from 1
	Items      int       `json:"items"`           // of the request
	By         string    `json:"found_by"`
	// Outside says why Signet cannot have asked for the signature; empty if it can.
	Outside string `json:"outside,omitempty"`

	Role        string   `json:"role"` // or another name of the login: see [vaultlog.Who.Name]
	Accessor    string   `json:"accessor"`
	EntityID    string   `json:"entity_id"`
	DisplayName string   `json:"display_name"`
	Policies    []string `json:"policies"`
	RemoteAddr  string   `json:"remote_address"`
	RemotePort  int      `json:"remote_port,omitempty"`
	logscan.Place
}

// Record is an issuance record and its place.
type Record struct {
	audit.Record
	logscan.Place
	// BatchOutcome is the outcome of a declaration; empty if no record has it.
	BatchOutcome audit.Outcome `json:"batch_outcome,omitempty"`
	// BatchRequestID is Vault's request id, from the record of the outcome.
	BatchRequestID string `json:"batch_request_id,omitempty"`

	chain int // see [records.Record.Chain]
}

// Step is a token of a session and its signatures in Vault's log.
type Step struct {
	*Record
	Signatures []Signature `json:"signatures"`
}

// compareClaims returns the claims of a token, each with what its record says.
func (s *Subject) compareClaims(r *Record) []Claim {
	if !s.Token {
		return nil
	}
	c := &s.claims
	issuedInRecord, expiryInRecord := seconds(float64(r.IssuedAt)), seconds(float64(r.Expiry))
	all := []Claim{
		{Name: "subject", Token: c.Sub, Record: r.Subject},
		{Name: "client", Token: c.Client, Record: r.ClientID},
		{Name: "audience", Token: audienceText(c.Aud), Record: strings.Join(r.Audience, " ")},
		{Name: "scope", Token: c.Scope, Record: r.Scope},
		{Name: "jti", Token: c.JTI, Record: r.JTI},
		{Name: "session", Token: c.SID, Record: r.SID},
		{Name: "issued", Token: rfc3339(s.Iat), Record: rfc3339(issuedInRecord)},
		{Name: "expires", Token: rfc3339(s.Exp), Record: rfc3339(expiryInRecord)},
	}
	for i := range all {
		// The journal sanitizes records, so compare both sides in that form.
		all[i].Token, all[i].Record = logsafe.Text(all[i].Token), logsafe.Text(all[i].Record)
		all[i].isOptional = r.Profile != "" // only a JWT for another server has a profile
	}
	return all
}

func audienceText(aud any) string {
	if aud == nil {
		return ""
	}
	list, isList := aud.([]any)
	if !isList {
		return fmt.Sprint(aud)
	}
	texts := make([]string, len(list))
	for i, audience := range list {
		texts[i] = fmt.Sprint(audience)
	}
	return strings.Join(texts, " ")
}
