// Package tokencheck explains why Signet accepts or rejects an access token, using only
// public endpoints. It implements `signet token check`.
//
// Only /v1/verify can accept a token. The local checks supply the cause of a rejection, which
// that endpoint does not reveal, so they must never be used to grant access.
package tokencheck

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"signet/internal/logsafe"
	"signet/internal/textfile"
)

// Config describes what an API expects of a token.
type Config struct {
	Issuer   string // if empty, the token is only decoded
	URL      string // where Signet is reached; the default is Issuer
	Audience string // if empty, the audience is not checked
	Scopes   []string
	Client   *http.Client // from tlsutil.NewClient, so that it follows no redirect
	Now      time.Time
}

// A Verdict is the overall result.
type Verdict string

// The verdicts.
const (
	Accepted Verdict = "accepted"
	Rejected Verdict = "rejected"
	Unknown  Verdict = "unknown"
)

// A Result is the result of one check.
type Result string

// The results of a check.
const (
	Passed     Result = "passed"
	Failed     Result = "failed"
	NotChecked Result = "not_checked"
)

// A Check describes one aspect of a token.
type Check struct {
	Name   string `json:"name"`
	Result Result `json:"result"`
	Detail string `json:"detail,omitempty"`
	Remedy string `json:"remedy,omitempty"`
}

func newCheck(result Result, format string, args ...any) Check {
	return Check{Result: result, Detail: logsafe.Text(fmt.Sprintf(format, args...))}
}

func (c Check) withRemedy(remedy string) Check {
	c.Remedy = remedy
	return c
}

// A Report describes a token. It omits the signature, so it cannot be used as the token.
type Report struct {
	Verdict Verdict `json:"verdict"`
	Summary string  `json:"summary"`
	// Header, Claims and Checks are empty if the input is not a JWT.
	Header json.RawMessage `json:"header,omitempty"`
	Claims json.RawMessage `json:"claims,omitempty"`
	Checks []Check         `json:"checks"`
	// RequestID identifies the request to /v1/verify in Signet's log.
	RequestID string `json:"request_id,omitempty"`
	// CauseInLog reports whether that log has a cause that the checks could not establish.
	CauseInLog bool `json:"-"`
	// Repaired reports whether line breaks or stray characters were removed from the token.
	Repaired bool `json:"repaired,omitempty"`
}

type checks struct {
	issuer, key, signature, time, audience, scope, binding, revocation Check

	request Check // zero unless the input shows how the token was sent
}

func (c *checks) list() []Check {
	named := func(name string, check Check) Check {
		check.Name, check.Result = name, cmp.Or(check.Result, NotChecked)
		return check
	}
	list := []Check{
		named("issuer", c.issuer), named("key", c.key), named("signature", c.signature), named("time", c.time),
		named("audience", c.audience), named("scope", c.scope), named("binding", c.binding), named("revocation", c.revocation),
	}
	if c.request != (Check{}) {
		list = append(list, named("request", c.request))
	}
	return list
}

// failures describes the failed checks, or returns "" if there are none.
func (c *checks) failures() string {
	var causes []string
	for _, check := range c.list() {
		if check.Result == Failed {
			causes = append(causes, check.Name+": "+check.Detail)
		}
	}
	return strings.Join(causes, "; ")
}

// Run checks the token in input, which may be surrounded by other text. It returns an error
// if the input is empty, is too large or has several tokens.
func Run(ctx context.Context, cfg Config, input []byte) (*Report, error) {
	compact, repaired, err := extract(input)
	var t *token
	if err == nil {
		t, err = decode(compact)
	}
	if reason, ok := errors.AsType[notTokenError](err); ok {
		return &Report{Verdict: Rejected, Summary: string(reason), Checks: []Check{}}, nil
	}
	if err != nil {
		return nil, err
	}

	r := &Report{Header: logsafe.JSON(t.header), Claims: logsafe.JSON(t.payload), Repaired: repaired}
	text, _ := textfile.Decode(input) // as in extract
	request := t.checkRequest(string(text))
	if cfg.Issuer == "" {
		c := checks{request: request}
		r.Verdict, r.Summary = c.verdict(verification{err: errors.New("the token was only decoded; add --issuer URL to check it")})
		r.Checks = c.list()
		return r, nil
	}

	c := checks{
		issuer:   t.checkIssuer(cfg.Issuer),
		time:     t.checkTime(cfg.Now),
		audience: t.checkAudience(cfg.Audience),
		scope:    t.checkScope(cfg.Scopes),
		binding:  t.checkBinding(),
	}
	keys := cfg.fetchKeys(ctx)
	c.key, c.signature = t.checkKey(keys), t.checkSignature(keys)

	response := cfg.verify(ctx, t)
	c.addResponse(t, response)
	c.request = request // after addResponse, because /v1/verify received a well-formed header

	// A revocation is only inferred. For a bound token that is otherwise valid, the log has
	// nothing but this command's own missing proof or certificate.
	unexplained := c.failures() == "" && (response.verdict == Rejected || response.err != nil)
	r.CauseInLog = response.requestID != "" && (unexplained || c.revocation.Result == Failed)
	r.Verdict, r.Summary = c.verdict(response)
	r.Checks, r.RequestID = c.list(), response.requestID
	return r, ctx.Err()
}

// addResponse completes the checks with what the response of /v1/verify proves.
func (c *checks) addResponse(t *token, r verification) {
	switch {
	case r.err != nil:
		c.revocation = newCheck(NotChecked, "%v", r.err)
	case r.active:
		c.revocation = newCheck(Passed, "not revoked")
		for _, check := range []*Check{&c.key, &c.signature} {
			if check.Result != Passed && check.Result != Failed {
				*check = newCheck(Passed, "confirmed by /v1/verify")
			}
		}
	case c.failures() != "":
		c.revocation = newCheck(NotChecked, "another check failed")
	case t.hasCertificate():
		c.revocation = newCheck(NotChecked, "/v1/verify rejects every certificate-bound token that comes without its certificate")
	case c.signature.Result != Passed:
		c.revocation = newCheck(NotChecked, "the signature was not checked")
	default:
		c.revocation = newCheck(Failed, "every local check passed but /v1/verify rejects the token, so it was probably revoked, or its client was disabled or removed").
			withRemedy("request a new token, or log in again")
	}
}

func (c *checks) verdict(r verification) (Verdict, string) {
	switch failures := c.failures(); {
	case c.request.Result == Failed:
		return Rejected, failures
	case r.verdict == Accepted && failures != "":
		return Accepted, "/v1/verify accepts the token, but an API that validates it locally may not: " + failures
	case r.verdict == Accepted:
		return Accepted, "/v1/verify accepts the token"
	case failures != "":
		return Rejected, failures
	case r.verdict == Rejected:
		return Rejected, "/v1/verify rejects the token, and only Signet's log shows why"
	case r.err != nil:
		return Unknown, logsafe.Text(r.err.Error())
	}
	return Unknown, "the token is bound, so only the holder of its key can use it"
}
