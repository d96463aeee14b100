package reconcile

import (
	"cmp"
	"slices"
	"strings"

	"signet/auditor/vaultlog"
	"signet/internal/humanize"
)

// identities checks who holds Signet's permissions. It looks at the token policies in each
// audit log entry, so it does not matter how a token was obtained. Signet's own roles may
// authenticate from any address, because every signature that they request must still have
// an issuance record.
type identities struct {
	cfg      *Config
	replicas *replicas
	findings *findings

	// issuerLogins holds the first login that received Signet's issuer policy, for each
	// combination of address and identity. It is used only for notes.
	issuerLogins map[origin]*Finding
}

// evaluateTokens checks the Vault token that authenticated a request, and any token in the
// response.
func (ids *identities) evaluateTokens(e *vaultlog.Entry, path string) {
	if e.Duplicate {
		return
	}

	// If Signet is configured with a Vault token instead of a role (OwnRoles is nil), an
	// operator has to create that token, so creating one is not a finding.
	createsToken := strings.HasPrefix(path, "auth/token/create") && ids.cfg.OwnRoles != nil
	switch {
	case slices.Contains(e.Granted, "root"):
		return // handled in change_vault.go
	case e.Granted != nil && createsToken:
		ids.findings.aggregateRequest(OtherLogin, requestOf(e), 1, foreignIdentity)
	case e.Granted != nil || e.HasSignetPolicy:
		ids.evaluateHolder(requestOf(e), 1, foreignIdentity)
	}

	from := origin{address: e.RemoteAddress, identity: e.Name()}
	// For a login, Vault logs the new token as the requester, even if the response is wrapped.
	login := strings.Contains(path, "/login") && slices.Contains(e.Policies, ids.cfg.Filter.Name.Issuer()) && ids.cfg.inPeriod(e.Time)
	if login && ids.issuerLogins[from] == nil && len(ids.issuerLogins) < maxFindings {
		ids.issuerLogins[from] = &Finding{Time: e.Time, Principal: e.Principal}
	}
}

const foreignIdentity = "a Vault token with Signet's permissions was obtained without using Signet's roles"

// evaluateHolder reports a finding that covers n signatures or requests, unless the Vault
// token in r belongs to one of Signet's identities.
func (ids *identities) evaluateHolder(r *loggedRequest, n int, description string) {
	if ids.cfg.isOwn(&r.Principal) {
		return
	}
	if role := r.RoleOrID(); role != "" && !ids.cfg.hasOwnName(role) {
		description += "; if the role is yours, pass --role " + role + " or add it to auditor.roles"
	}
	ids.findings.aggregateRequest(OtherLogin, r, n, description)
}

// finish adds a note about the issuerLogins whose address no replica used for signing.
func (ids *identities) finish(notes *notes) {
	var unexpectedLogins []string
	for from, login := range ids.issuerLogins {
		if !ids.replicas.signers.addresses[from.address] {
			ids.replicas.dropSpoofedHost(&login.Principal)
			unexpectedLogins = append(unexpectedLogins, login.Principal.Name()+" from "+cmp.Or(from.address, "an unknown address")+" at "+humanize.Time(login.Time))
		}
	}
	slices.Sort(unexpectedLogins)
	notes.addList("Signet's Vault role was used from an address with no known replica: %s; the cause may be `signet vault check`, a replica whose records are missing, or a stolen SecretID", unexpectedLogins)
}
