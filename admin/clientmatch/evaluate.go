package clientmatch

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"signet/clients"
	"signet/clients/assertion"
	"signet/internal/jws"
	"signet/internal/logsafe"
	"signet/internal/strictjson"
)

// A trial sends one token to clients.
type trial struct {
	Matcher

	token      *jws.Token
	iss        string
	keys       clients.KeySource // the keys that signed the token
	simulation assertion.Simulation
	// workloads has the IDs of the clients with an `assertions` rule for those keys whose claims the
	// token has. The token may still have the wrong audience.
	workloads []string
	// isService is set if the token has the claims of any `assertions` rule for its iss, whatever the
	// keys. Such a token is never a user's.
	isService bool
}

// newTrial prepares a token that was signed with the keys of the issuer named signedBy, or of any
// issuer if signedBy is empty.
func (m Matcher) newTrial(token *jws.Token, signedBy string) (*trial, error) {
	iss := strictjson.LookupString(token.Claims, "iss")
	keys, err := m.signingKeys(iss, signedBy)
	if err != nil {
		return nil, err
	}

	t := &trial{Matcher: m, token: token, iss: iss, keys: keys, simulation: assertion.NewSimulation(m.registry, m.issuerURL, token, keys)}
	for _, issuer := range m.registry.Issuers(iss) {
		for _, client := range m.registry.MatchAssertions(issuer, token.Claims) {
			t.isService = true
			if issuer.Keys == keys {
				t.workloads = append(t.workloads, client.ID)
			}
		}
	}
	return t, nil
}

// signingKeys fails rather than choose between different keys.
func (m Matcher) signingKeys(iss, signedBy string) (keys clients.KeySource, err error) {
	if client, ok := m.registry.Lookup(iss); ok && client.Keys != (clients.KeySource{}) {
		return keys, errors.New("this is a client's own assertion (private_key_jwt), which depends on its signature and on no rule")
	}
	if iss == m.issuerURL {
		return keys, errors.New("this token is from Signet itself; check it with `signet token check`")
	}

	var names []string
	sources := map[clients.KeySource]bool{}
	for _, issuer := range m.registry.Issuers(iss) {
		names = append(names, issuer.Name)
		if signedBy == "" || signedBy == issuer.Name {
			keys, sources[issuer.Keys] = issuer.Keys, true
		}
	}

	choice := strings.Join(names, " or ")
	switch {
	case len(sources) > 1 && signedBy != "":
		err = fmt.Errorf("several clients files define an issuer named %s with different keys; give the entries different names", signedBy)
	case len(sources) > 1:
		err = fmt.Errorf("cannot tell whether %s signed the token, because they have the same iss and the signature is not checked; name the signer with --signed-by, or with signed_by in a test", choice)
	case len(sources) == 0 && len(names) > 0:
		err = fmt.Errorf("no issuer named %s has the token's iss; use %s", logsafe.Quote(signedBy), choice)
	}
	return keys, err
}

// evaluate sends the token to the given clients, once each. The rejections are in their order.
func (t *trial) evaluate(ctx context.Context, ids []string) Result {
	r := Result{Matches: []Match{}, Rejections: []Rejection{}} // not null in JSON
	sent := map[string]bool{}
	for _, id := range ids {
		if sent[id] {
			continue
		}
		sent[id] = true
		if match, rejections := t.send(ctx, id); rejections == nil {
			r.Matches = append(r.Matches, match)
		} else {
			r.Rejections = append(r.Rejections, rejections...)
		}
	}
	slices.SortFunc(r.Matches, func(a, b Match) int { return strings.Compare(a.Client, b.Client) })

	contested := slices.ContainsFunc(t.workloads, func(id string) bool { return id != t.workloads[0] })
	if contested && slices.ContainsFunc(r.Matches, func(match Match) bool { return match.User == "" }) {
		_, err := t.simulation.AsWorkload(ctx, "")
		r.NeedsClientID = err != nil
	}
	return r
}

// evaluateAll finds every match, and the rejections that come closest to one.
func (t *trial) evaluateAll(ctx context.Context) Result {
	ids := slices.Clone(t.workloads)
	for _, issuer := range t.registry.Issuers(t.iss) {
		if len(t.workloads) > 0 && issuer.Keys == t.keys { // the workload may have named another client
			ids = append(ids, t.registry.NearMisses(issuer, t.token.Claims, t.workloads, maxRejections)...)
		}
	}
	for _, r := range t.userRules {
		if clients.IsSameIssuer(r.Issuer.URL, t.iss) {
			ids = append(ids, r.at.Client)
		}
	}

	r := t.evaluate(ctx, ids)
	if _, err := t.simulation.AsWorkload(ctx, ""); err != nil && len(r.Matches) == 0 {
		if own := t.workloadRejection("", err); len(r.Rejections) == 0 || (own.Client != "" && !slices.Contains(r.Rejections, own)) {
			r.Rejections = slices.Insert(r.Rejections, 0, own)
		}
	}
	r.keepClosestRejections()
	return r
}

// evaluateFor finds every match, and the rejections by one client. It is much faster than
// evaluateAll if an identity provider has thousands of clients. The token must have no typ.
func (t *trial) evaluateFor(ctx context.Context, expected string) Result {
	ids := slices.Clone(t.workloads)
	if t.hasClient(expected) {
		ids = append(ids, expected)
	}

	claims, audiences := assertion.UserClaims(t.token)
	hasClaimsOf := clients.RuleMatcher(claims)
	for _, audience := range audiences {
		for _, r := range t.byAudience[audienceKey(audience)] {
			if clients.HasAudience(audiences, r.Issuer.Audience) && hasClaimsOf(r.Rule) {
				ids = append(ids, r.at.Client)
			}
		}
	}

	r := t.evaluate(ctx, ids)
	r.Rejections = slices.DeleteFunc(r.Rejections, func(one Rejection) bool { return string(one.Client) != expected })
	return r
}

// send presents the token as a client's own, and then as one of its users'. It returns a match, or
// at least one rejection.
func (t *trial) send(ctx context.Context, id string) (match Match, rejections []Rejection) {
	client, _ := t.registry.Lookup(id)
	hasUsers := len(client.UserRules(t.iss)) > 0
	hasWorkloads := slices.ContainsFunc(t.byClient[id], func(r rule) bool { return !r.isForUsers() && r.Issuer.URL == t.iss })

	if hasWorkloads || !hasUsers {
		// A workload that authenticates may use any of the grants, so they do not matter.
		auth, err := t.simulation.AsWorkload(ctx, id)
		if err == nil {
			return t.newMatch(client, client.FindAssertion(auth.Issuer, t.token.Claims), identity{}), nil
		}
		rejections = append(rejections, t.workloadRejection(id, err))
	}

	if hasUsers {
		match, err := t.exchangeAt(ctx, client)
		if err == nil {
			return match, nil
		}
		rejections = append(rejections, newRejection(id, err))
	}

	// If the client has both kinds of rule, the audience tells which kind the token is for.
	return Match{}, preferRightAudience(rejections)
}

// exchangeAt has a client exchange the token as a user's.
func (t *trial) exchangeAt(ctx context.Context, client *clients.Client) (Match, error) {
	user, err := t.simulation.AsUser(ctx, client)
	if err != nil {
		return Match{}, err
	}
	subject, scope, err := t.exchange(ctx, t.registry, client, user)
	if err != nil {
		return Match{}, err
	}
	return t.newMatch(client, t.simulation.FindUserRule(client, user.Issuer), identity{subject, sortScope(scope)}), nil
}

func (t *trial) newMatch(client *clients.Client, ruleName string, who identity) Match {
	r := t.findRule(client.ID, ruleName)
	return Match{
		RuleLocation: r.at,
		Disabled:     client.Disabled,
		Issuer:       r.Issuer.Name,
		User:         Optional(excerpt(who.user)),
		identity:     who,
	}
}
