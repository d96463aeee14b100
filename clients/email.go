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
	// platform assigns the address, and for a copy. It neither names nor admits a user.
	EmailUnflagged EmailStatus = iota
	// EmailVerified means that email_verified is true or "true".
	EmailVerified
	// EmailUnverified means that it has any other value. The address then counts for nothing.
	EmailUnverified
)

const needsVerifiedEmail = "email_verified: true"

// EmailStatusOf returns the status of a token's address.
func EmailStatusOf(token []strictjson.Member) EmailStatus {
	i := slices.IndexFunc(token, func(m strictjson.Member) bool { return m.Name == "email_verified" })
	switch {
	case i < 0:
		return EmailUnflagged
	case string(token[i].Value) == "true" || string(token[i].Value) == `"true"`:
		return EmailVerified
	}
	return EmailUnverified
}

func (c claim) isEmail() bool { return c.name == "email" }

// usesEmail reports whether the rule names or admits users by their address.
func (u UserRule) usesEmail() bool {
	return u.claim == "email" || slices.ContainsFunc(u.token.claims, claim.isEmail)
}

// Implies reports whether a `users` rule would require c even without listing it.
func (r Rule) Implies(c RequiredClaim) bool {
	isEmail := func(other RequiredClaim) bool { return other.claim().isEmail() }
	usesEmail := strings.HasSuffix(r.Subject, "{email}") || (r.Subject != "" && slices.ContainsFunc(r.Claims, isEmail))
	return usesEmail && c.claim() == claim{"email_verified", "true"}
}
