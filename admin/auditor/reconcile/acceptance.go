package reconcile

import (
	"regexp"
	"strings"
)

// These prefixes begin the IDs of findings that are not about one request, except for lasting
// conditions; see [exposureID]. Accept files hold the IDs, so the prefixes must not change.
const (
	anchorsPrefix = "anchors:"
	saltPrefix    = "salt:"
	jtiPrefix     = "jti:"
	tokenPrefix   = "token:"
)

var requestIDForm = regexp.MustCompile(`^[[:xdigit:]]{8}(-[[:xdigit:]]{4}){3}-[[:xdigit:]]{12}$`)

// IsRequestID reports whether id has the form of a Vault request's ID, unlike log_raw or jti:X.
func IsRequestID(id string) bool { return requestIDForm.MatchString(id) }

// CanBeAccepted reports whether [Config.Accepted] applies to f. It does not if f is based only on
// a record, because anyone who can write records can choose its request ID.
func (f *Finding) CanBeAccepted() bool { return f.RequestID != "" && (f.Record == "" || f.Log != "") }

// CanBeAcceptedEarly reports whether f may be accepted before its day has ended. That needs an ID
// that covers one finished request in every later run, and a finding that no late line can explain:
// a change in Vault, or a signature that no replica can have requested.
//
// A replica's signature does not qualify, because a forgery looks the same until the records arrive.
// That includes a replica that runs with a person's Vault token.
func (f *Finding) CanBeAcceptedEarly() bool {
	oneRequest := IsRequestID(f.RequestID) && !f.noResponse && !f.held && !f.addsKey
	byPerson := f.Signer() == OtherSigner && !f.likeReplica
	return oneRequest && f.Kind.IndicatesMisuse() && (f.ConcernsConfiguration() || byPerson)
}

// Reach returns a statement of what a finding's ID accepts beyond that finding, or "" if it accepts
// nothing else. A day's result keeps little more than the kind and the ID, so a statement names its
// own condition.
func Reach(kind Kind, id string) string {
	switch {
	case id == "" || strings.HasPrefix(id, tokenPrefix):
		return ""
	case strings.HasPrefix(id, jtiPrefix):
		return "An ID that starts with jti: accepts every token with that jti, which a forger can choose. " +
			"Delete its line once you have written that month's report."
	case strings.HasPrefix(id, anchorsPrefix):
		return "An ID that starts with anchors: accepts every check that a run skips because it cannot use Vault. " +
			"It also applies to a longer period with the same start, such as the month's report."
	case id == logRawID || strings.HasPrefix(id, exposureID(kind, "")):
		return "The ID of a lasting condition accepts that condition in every later run, whatever causes it. " +
			"Each logged request that causes it is still a finding."
	case strings.HasPrefix(id, saltPrefix) || kind == AuditDeviceChanged:
		return "Accepting a change of an audit device also accepts whatever Vault did not log during the change."
	case kind == Import || kind == Restore:
		return "If a request imported or restored a key under another name or mount, its ID also accepts every signature with that key, " +
			"by anyone, until the next import or restore. If the request named no key, that applies to every key in its mount except Signet's."
	case kind.IndicatesMismatch() || kind == OtherLogin || kind == NotEvaluated:
		return "A request's ID also accepts whatever later runs find about that request. " +
			"For a signature that was requested in the way that replicas do, that includes a missing, edited or forged record."
	}
	return ""
}
