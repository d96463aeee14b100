package clientmatch

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"signet/clients/assertion"
	"signet/internal/cause"
	"signet/internal/jws"
	"signet/internal/logsafe"
	"signet/internal/strictjson"
)

// maxRejections limits the rejections that are shown if no client is named.
const maxRejections = 3

// A Rejection has the words of the service's response or log.
type Rejection struct {
	// Client is empty if the token is rejected before it is compared with any client's rules.
	Client Optional `json:"client"`
	// Cause is a [cause.Kind], or empty if none fits.
	Cause  Optional `json:"cause"`
	Reason string   `json:"reason"`
}

func (r Rejection) is(kinds ...cause.Kind) bool { return slices.Contains(kinds, cause.Kind(r.Cause)) }

func newRejection(client string, err error) Rejection {
	rejected := asValidationError(err)
	reason := strings.TrimSuffix(rejected.Reason+"; "+rejected.Detail, "; ")
	return Rejection{Optional(client), Optional(rejected.Cause.Kind), excerpt(reason)}
}

// workloadRejection is like newRejection, but adds what the response keeps from a workload: the
// closest rule, and the audience that the token has.
func (t *trial) workloadRejection(client string, err error) Rejection {
	r, rejected := newRejection(client, err), asValidationError(err)
	switch {
	case client != "" && rejected.Mismatch.Reason != "" && rejected.Mismatch.ClientID == "":
		// The log blames the request's client_id, but here there is no request.
		r.Reason = "none of its `assertions` rules names an issuer that has the token's iss, aud and signing keys"
	case rejected.Mismatch.Reason != "":
		r.Client, r.Reason = Optional(cmp.Or(client, rejected.Mismatch.ClientID)), logsafe.Text(rejected.Mismatch.Reason)
	case hasOtherAudience(r):
		aud := json.RawMessage("[]")
		jws.Decode(t.token.Claims, map[string]any{"aud": &aud})
		r.Reason = excerpt(fmt.Sprintf("%s, got %.200s", rejected.Reason, strictjson.Compact(aud))) + t.audienceDifference()
	}
	return r
}

// audienceDifference compares the token's audiences with those that its issuers require.
func (t *trial) audienceDifference() string {
	var want []string
	for _, issuer := range t.registry.Issuers(t.iss) {
		want = append(want, cmp.Or(issuer.Audience, t.issuerURL))
	}
	_, got := assertion.UserClaims(t.token)
	return logsafe.ListDifference(got, want)
}

func asValidationError(err error) *assertion.ValidationError {
	if rejected, ok := errors.AsType[*assertion.ValidationError](err); ok {
		return rejected
	}
	return &assertion.ValidationError{Reason: err.Error()}
}

// keepClosestRejections leaves the few rejections that come closest to a match. Most of an identity
// provider's clients are other applications, so a wrong audience is the last resort.
func (r *Result) keepClosestRejections() {
	if len(r.Matches) > 0 {
		r.Rejections = slices.DeleteFunc(r.Rejections, hasOtherAudience)
	}
	near := preferRightAudience(r.Rejections)
	r.Rejections = near[:min(len(near), maxRejections)]
}

// preferRightAudience removes the rejections for a wrong audience, unless that would leave none.
func preferRightAudience(all []Rejection) []Rejection {
	if near := slices.DeleteFunc(slices.Clone(all), hasOtherAudience); len(near) > 0 {
		return near
	}
	return all
}

func hasOtherAudience(r Rejection) bool { return r.is(cause.OtherAudience) }
