package assertion

import (
	"encoding/json"

	"github.com/go-jose/go-jose/v4/jwt"

	"signet/clients"
	"signet/internal/cause"
	"signet/internal/jws"
	"signet/internal/strictjson"
)

// This file reads the claims by which an identity provider restricts a user's token. A claim that is
// empty or malformed causes a rejection, because it must not pass for the absence of a restriction.

// A UserGrant limits what an ID-JAG can be exchanged for. An empty field imposes no limit
// beyond the client's policy.
type UserGrant struct {
	Resources []string
	// BoundKey and BoundCertificate are the thumbprints of the DPoP key (cnf.jkt) and the
	// certificate (cnf.x5t#S256) that the client must prove to hold.
	BoundKey, BoundCertificate string
}

// idJAGType is the typ header of an Identity Assertion JWT Authorization Grant (ID-JAG),
// which lets one specific client obtain an access token
// (draft-ietf-oauth-identity-assertion-authz-grant).
const idJAGType = "oauth-id-jag+jwt"

// maxActorSize limits a provider's act claim, in bytes, because sessions and records keep it.
const maxActorSize = 2 << 10

// decodeGrant returns the limits of an ID-JAG, or nil for any other token.
func decodeGrant(token *jws.Token, c *claims, client *clients.Client) (*UserGrant, error) {
	if typeOf(token) != idJAGType {
		return nil, nil //nolint:nilnil // most tokens have no limits
	}
	if len(c.audience) != 1 { // another server could redeem the grant too, or replay it here
		return nil, reject(cause.OtherAudience, "an ID-JAG must have exactly one audience, got %.200q", c.audience)
	}

	grant, clientID := &UserGrant{}, ""
	var cnf json.RawMessage
	_, malformed := jws.Decode(token.Claims, map[string]any{
		"client_id":             &clientID,
		"resource":              (*jwt.Audience)(&grant.Resources),
		"authorization_details": new([]json.RawMessage),
		"cnf":                   &cnf,
	})
	switch {
	case malformed != "":
		return nil, reject(cause.Malformed, "malformed %s claim", malformed)
	case hasClaim(token.Claims, "resource") && len(grant.Resources) == 0:
		return nil, reject(cause.Malformed, "the resource claim is empty")
	case cnf != nil && !grant.decodeBinding(cnf):
		return nil, reject(cause.Binding, "the cnf claim cannot be checked: it must have a thumbprint in jkt or x5t#S256, and no other member")
	case clientID != client.ID:
		return nil, reject(cause.OtherAudience, "client_id is %.200q, which is not the authenticated client", clientID)
	}
	return grant, nil
}

// decodeBinding sets g's thumbprints, and reports whether they are all that the cnf claim demands.
func (g *UserGrant) decodeBinding(cnf json.RawMessage) bool {
	members, _ := strictjson.Split(cnf) // nil unless cnf is an object
	others, malformed := jws.Decode(strictjson.WithoutNulls(members), map[string]any{"jkt": &g.BoundKey, "x5t#S256": &g.BoundCertificate})
	return malformed == "" && len(others) == 0 && g.BoundKey+g.BoundCertificate != ""
}

// limitScope sets u.Scope to the scopes in the named claim.
func (u *User) limitScope(claim string) error {
	u.Scope = u.claimedScope(claim)
	if u.Scope != "" {
		return nil
	}

	remedy := "request a scope from the identity provider"
	if u.Grant == nil {
		remedy += ", and send its access token"
	}
	return reject(cause.MissingScope, "the %s claim is missing or names no scope: %s", claim, remedy)
}

func (u *User) claimedScope(claim string) string {
	return clients.ClaimedScope([]strictjson.Member{{Name: claim, Value: u.Claims[claim]}}, claim)
}

// LimitAsGrant lets the token's scope claim, if it has one, limit the new token, as an authorization
// grant demands (RFC 7521 section 4.1). A rule's scope_claim takes precedence. Any error is a
// [*ValidationError].
func (u *User) LimitAsGrant() error {
	if u.Scope != "" || u.Claims["scope"] == nil {
		return nil
	}
	return u.limitScope("scope")
}

// setScope decides which of the token's claims, if any, limits the scope of the new token.
func (u *User) setScope(client *clients.Client, rule clients.UserRule, forSignet bool) error {
	onlyLoginScopes := client.IsLoginScope(u.claimedScope("scope"))
	switch {
	case u.Grant != nil && (rule.ScopeClaim != "" || client.HasScopes()):
		// The draft fixes the claim's name. Without the claim, an agent would escape the provider's policy.
		return u.limitScope("scope")
	case rule.ScopeClaim != "":
		return u.limitScope(rule.ScopeClaim)
	case forSignet && (u.Claims["scope"] == nil || onlyLoginScopes) && client.ListsAPIScopeOf(u.claimedScope("scp")):
		// Okta and Entra ID always send scp, often with scopes that are only the provider's.
		return u.limitScope("scp")
	case u.Grant != nil, forSignet && !onlyLoginScopes:
		// The second kind is a grant too, and must not escape its scope by being sent as a subject
		// token. Any other token's scopes belong to the provider or to another application.
		return u.LimitAsGrant()
	}
	return nil
}

// setActor sets u.Actor to the token's act claim. It adds an iss if the claim has none, because that
// tells a provider's actors from Signet's clients.
func (u *User) setActor(issuerURL string) error {
	act := u.Claims["act"]
	if act == nil {
		return nil
	}

	var members map[string]json.RawMessage
	if json.Unmarshal(act, &members) != nil || len(act) > maxActorSize {
		return reject(cause.Malformed, "the act claim must be an object of at most %d bytes", maxActorSize)
	}
	iss := ""
	if members["iss"] != nil && json.Unmarshal(members["iss"], &iss) != nil {
		return reject(cause.Malformed, "the iss in the act claim must be a string")
	}
	if iss == "" {
		members["iss"] = strictjson.AppendString(nil, issuerURL)
	}

	text, err := json.Marshal(members)
	u.Actor = strictjson.Compact(text) // json.Marshal escapes more than it must
	return err
}
