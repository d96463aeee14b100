package clients

import (
	"slices"
	"strings"

	"signet/internal/strictjson"
)

// An EmailStatus is what a token says about its email claim. At many providers, users can enter
// any address.
type EmailStatus int

// The statuses of an address.
const (
	// EmailUnflagged means that email_verified is missing. That is enough for a workload, whose
	// platform assigns the address, and for a copy. It names or admits a user only with
	// [Issuer.VerifiesEmail].
	EmailUnflagged EmailStatus = iota
	// EmailVerified means that email_verified is true or "true".
	EmailVerified
	// EmailUnverified means that it has any other value. The address then counts for nothing.
	EmailUnverified
)

const (
	needsVerifiedEmail = "email_verified: true"
	needsVerifiedPhone = "phone_number_verified: true"
)

// EmailStatusOf returns the status of a token's address.
func EmailStatusOf(token []strictjson.Member) EmailStatus { return statusOf(token, "email_verified") }

// hasUnverifiedPhone reports whether a token says that its phone number is unverified. Unlike an
// address, a number without a flag counts.
func hasUnverifiedPhone(token []strictjson.Member) bool {
	return statusOf(token, "phone_number_verified") == EmailUnverified
}

func statusOf(token []strictjson.Member, flag string) EmailStatus {
	i := slices.IndexFunc(token, func(m strictjson.Member) bool { return m.Name == flag })
	switch {
	case i < 0:
		return EmailUnflagged
	case string(token[i].Value) == "true" || string(token[i].Value) == `"true"`:
		return EmailVerified
	}
	return EmailUnverified
}

func (c claim) isEmail() bool { return c.name == "email" }

// uses reports whether the rule names or admits users by a claim.
func (u UserRule) uses(name string) bool {
	return u.claim == name || slices.ContainsFunc(u.token.claims, func(c claim) bool { return c.name == name })
}

// needsEmailFlag reports whether the rule rejects a token that lacks email_verified.
func (u UserRule) needsEmailFlag() bool { return u.uses("email") && !u.Issuer().VerifiesEmail }

// unverified returns the flag that a token needs before the rule can use its address or phone
// number, or "" if it needs none.
func (u UserRule) unverified(token []strictjson.Member) string {
	switch email := EmailStatusOf(token); {
	case email == EmailUnflagged && u.needsEmailFlag(), email == EmailUnverified && u.uses("email"):
		return needsVerifiedEmail
	case u.uses("phone_number") && hasUnverifiedPhone(token):
		return needsVerifiedPhone
	}
	return ""
}

// uses is like [UserRule.uses], and false for an `assertions` rule.
func (r Rule) uses(name string) bool {
	isNamed := func(c RequiredClaim) bool { return c.claim().name == name }
	return strings.HasSuffix(r.Subject, "{"+name+"}") || (r.Subject != "" && slices.ContainsFunc(r.Claims, isNamed))
}

// TrustsEmail reports whether a `users` rule uses an address that has no email_verified.
func (r Rule) TrustsEmail() bool { return r.uses("email") && r.Issuer.VerifiesEmail }

// Implies reports whether a `users` rule would require c even without listing it. That is nearly so
// for a phone number's flag, which then needs to be true only if it is present.
func (r Rule) Implies(c RequiredClaim) bool {
	switch c.claim() {
	case claim{"email_verified", "true"}:
		return r.uses("email") && !r.Issuer.VerifiesEmail
	case claim{"phone_number_verified", "true"}:
		return r.uses("phone_number")
	}
	return false
}
