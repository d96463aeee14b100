package vaultlog

import (
	"cmp"
	"fmt"
	"strings"
)

// Describe returns the principal's [Principal.Name], followed by the details that tell apart
// the operators who share that name.
func (p *Principal) Describe() string {
	name := p.Name()
	if p.title != "" { // one of Signet's roles, whose tokens change all the time
		return name
	}

	// The identifiers come first, so that a long display name cannot push them out of view.
	var details []string
	if p.EntityID != "" && p.EntityID != name {
		details = append(details, "entity "+abbreviate(p.EntityID))
	}
	// A manually created token inherits the entity of its creator, so the entity does not
	// identify the token's holder.
	if p.Accessor != "" && p.Accessor != name && (p.EntityID == "" || p.isManual()) {
		details = append(details, "accessor "+abbreviate(p.Accessor))
	}
	if p.policies != "" && !p.isRoot {
		details = append(details, "policies "+p.policies)
	}
	if p.DisplayName != "" && p.DisplayName != "token" && p.DisplayName != cmp.Or(p.Role, name) {
		details = append(details, fmt.Sprintf("display name %q", p.DisplayName))
	}

	if len(details) == 0 {
		return name
	}
	return name + " (" + strings.Join(details, ", ") + ")"
}

// DescribeToken returns what the log says about the principal's Vault token. Nothing is
// abbreviated, because an operator needs the whole accessor to find and revoke the token.
func (p *Principal) DescribeToken() string {
	var details []string
	if p.DisplayName != "" {
		details = append(details, fmt.Sprintf("display name %q", p.DisplayName))
	}
	for _, d := range []struct{ label, value string }{
		{"policies", p.policies},
		{"issued", p.token.Issued},
		{"entity", p.EntityID},
		{"accessor", p.Accessor},
	} {
		if d.value != "" {
			details = append(details, d.label+" "+d.value)
		}
	}
	return strings.Join(details, ", ")
}

// abbreviate returns enough of an ID or its hash to search Vault's audit log for it.
func abbreviate(id string) string {
	return fmt.Sprintf("%.8s", strings.TrimPrefix(id, "hmac-sha256:"))
}
