package httpapi_test

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"signet/clients"
	"signet/internal/dpop/dpoptest"
	"signet/testutil"
	"signet/testutil/realtest"
)

// TestTokenIsNeverWider sends random requests with every grant, each to a random entry of the client
// "app". A request may fail, but a token must be within the request, the entry and its source.
func TestTokenIsNeverWider(t *testing.T) {
	t.Parallel()
	s := newFederationServer(t)
	key, set := newTypedSigningKey(t, "oauth-id-jag+jwt")
	s.partner.signer = key
	s.partner.jwks.Store(&set)

	grants := map[string]func(*widthTrial) (token map[string]any){
		"client credentials": (*widthTrial).clientCredentials,
		"issue":              (*widthTrial).issue,
		"refresh":            (*widthTrial).refresh,
		"exchange":           (*widthTrial).exchange,
		"provider's token":   (*widthTrial).exchangeProviderToken,
		"provider's session": (*widthTrial).refreshProviderSession,
		"jwt-bearer":         (*widthTrial).redeemGrant,
		"ID-JAG":             (*widthTrial).redeemIDJAG,
	}
	issued, seeds := map[string]int{}, realtest.Cases(1500)
	for seed := range seeds {
		for name, grant := range grants {
			trial := &widthTrial{federationServer: s, random: rand.New(rand.NewPCG(uint64(seed), 1)), key: dpoptest.NewKey(t)}
			token := grant(trial)
			if token == nil {
				continue
			}
			issued[name]++
			for _, limit := range trial.limits {
				if excess := limit.exceededBy(token); excess != "" {
					t.Fatalf("%s, seed %d: the token exceeds %s in %s\ntoken: %v\nlimit: %+v", name, seed, limit.name, excess, token, limit)
				}
			}
		}
	}

	for name := range grants {
		if issued[name] < seeds/20 {
			t.Errorf("%s: only %d of %d requests gave a token", name, issued[name], seeds)
		}
	}
}

// A tokenLimit is what a request, an entry or a source allows. A nil list or a zero value is no limit.
type tokenLimit struct {
	name               string
	scopes, audiences  []string
	details            []string // the types of the elements
	lifetime, expiry   float64  // in seconds
	boundKey           string
	actors             []string // must all be named, in this order
	bound, allowsNoOne bool
}

// exceededBy names a respect in which the token allows more than l, or returns "".
func (l tokenLimit) exceededBy(token map[string]any) string {
	exceeds := func(got, allowed []string) bool {
		return allowed != nil && slices.ContainsFunc(got, func(s string) bool { return !slices.Contains(allowed, s) })
	}
	got := limitOf("the token", token)
	issuedAt, _ := token["iat"].(float64)

	switch {
	case l.allowsNoOne:
		return "being issued"
	case exceeds(got.scopes, l.scopes):
		return "scopes"
	case exceeds(got.audiences, l.audiences):
		return "audiences"
	case exceeds(got.details, l.details), l.details != nil && got.details == nil:
		return "details"
	case l.lifetime > 0 && got.expiry-issuedAt > l.lifetime, l.expiry > 0 && got.expiry > l.expiry:
		return "lifetime"
	case l.bound && !got.bound, l.boundKey != "" && got.boundKey != l.boundKey:
		return "binding"
	case !slices.Equal(got.actors[max(0, len(got.actors)-len(l.actors)):], l.actors):
		return "actors"
	}
	return ""
}

// limitOf returns all that a token's claims allow.
func limitOf(name string, claims map[string]any) tokenLimit {
	type actor struct {
		Sub string
		Act *actor
	}
	var token struct {
		Scope   string
		Aud     any
		Exp     float64
		Cnf     *struct{ JKT string }
		Act     *actor
		Details []struct{ Type string } `json:"authorization_details"`
	}
	text, _ := json.Marshal(claims) // the claims are JSON values
	_ = json.Unmarshal(text, &token)

	l := tokenLimit{
		name:      name,
		scopes:    append([]string{}, strings.Fields(token.Scope)...),
		audiences: strings.Fields(strings.Trim(fmt.Sprint(token.Aud), "[]")),
		expiry:    token.Exp,
	}
	if token.Cnf != nil {
		l.bound, l.boundKey = true, token.Cnf.JKT
	}
	for a := token.Act; a != nil; a = a.Act {
		l.actors = append(l.actors, a.Sub)
	}
	if token.Details != nil {
		l.details = []string{}
	}
	for _, element := range token.Details {
		l.details = append(l.details, element.Type)
	}
	return l
}

// A widthTrial obtains one token. Each step adds its limits, and a rejected step ends the trial.
type widthTrial struct {
	*federationServer

	random *rand.Rand
	key    *dpoptest.Key
	limits []tokenLimit
}

var (
	trialScopes    = []string{"read", "write", "admin"}
	trialAudiences = []string{api, "https://logs.example.com"}
	trialDetails   = []string{"pay", "view"}
)

func (w *widthTrial) oneIn(n int) bool { return w.random.IntN(n) == 0 }

// some returns most of the names, and sometimes none, but never nil.
func (w *widthTrial) some(names []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(string) bool { return w.oneIn(4) })
}

func detailsOfTypes(types []string) []map[string]string {
	details := []map[string]string{}
	for _, name := range types {
		details = append(details, map[string]string{"type": name})
	}
	return details
}

func toJSON(value any) string {
	text, _ := json.Marshal(value) // callers pass only JSON values
	return string(text)
}

// setEntry gives "app" a random entry. Limits from its earlier entry stay only in source tokens.
func (w *widthTrial) setEntry() {
	limit := tokenLimit{name: "the entry", scopes: w.some(trialScopes), audiences: trialAudiences[w.random.IntN(2):], lifetime: 300, bound: w.oneIn(3)}
	rules := []map[string]any{{"issuer": "okta"}, {"issuer": "okta", "audience": "portal", "claims": map[string]any{"may_act": map[string]string{"sub": "app"}}}}
	secret, hash := clients.NewSecret()
	entry := map[string]any{
		"id": "app", "secrets": []string{hash}, "grants": clients.GrantNames(), "subjects": []string{"user:*"}, "users": rules,
		"scopes": limit.scopes, "audiences": limit.audiences, "exchanges": trialAudiences, "dpop": limit.bound,
	}
	if w.oneIn(2) {
		limit.lifetime = float64(60 + w.random.IntN(1000))
		entry["ttl"] = fmt.Sprint(limit.lifetime, "s")
	}
	if !w.oneIn(3) {
		entry["claims"] = []string{detailsParam}
		entry["own_claims"] = map[string]any{detailsParam: detailsOfTypes(trialDetails)}
	}

	w.secrets["app"], w.limits = secret, append(w.limits, limit)
	issuers := []map[string]any{{"name": "okta", "issuer": w.okta.url, "jwks": map[string]any{"keys": w.providerKeys()}}}
	testutil.WriteFile(w.t, w.clientsPath, toJSON(map[string]any{"issuers": issuers, "clients": []any{entry}}))
	if err := w.clients.Reload(); err != nil {
		w.t.Fatal(err)
	}
}

// providerKeys returns okta's key, and the partner's, which signs okta's ID-JAGs.
func (w *widthTrial) providerKeys() (keys []any) {
	for _, p := range []*identityProvider{w.okta, w.partner} {
		var set struct{ Keys []any }
		_ = json.Unmarshal([]byte(*p.jwks.Load()), &set) // newTypedSigningKey encoded it
		keys = append(keys, set.Keys...)
	}
	return keys
}

// submit returns the claims of the access token and the response, or nil after a rejection.
func (w *widthTrial) submit(r *http.Request) (token, response map[string]any) {
	r.Header.Set("DPoP", w.key.Proof(w.t, http.MethodPost, issuerURL+r.URL.Path, "", nil))
	got := w.send(r)
	if got.Code >= http.StatusInternalServerError {
		w.t.Fatalf("got status %d: %s", got.Code, got.Body)
	}
	response = jsonBody(w.t, got)
	compact, ok := response["access_token"].(string)
	if !ok {
		return nil, nil
	}
	return testutil.TokenJSON[map[string]any](w.t, compact, 1), response
}

// sendForm adds random restrictions to a request for /oauth2/token, some of them as axios spells them.
func (w *widthTrial) sendForm(form ...string) (token, response map[string]any) {
	limit := tokenLimit{name: "the form"}
	add := func(name, value string) {
		if w.oneIn(10) {
			name += "[]"
		}
		form = append(form, name, value)
	}
	if w.oneIn(2) {
		limit.scopes = w.some(trialScopes[:2])
		add("scope", strings.Join(limit.scopes, " ")+" ") // never empty, which would count as omitted
	}
	if w.oneIn(3) {
		limit.audiences = trialAudiences[1:]
		add([]string{"audience", "resource"}[w.random.IntN(2)], limit.audiences[0])
	}
	if w.oneIn(5) {
		limit.details = w.some(trialDetails)
		add(detailsParam, toJSON(detailsOfTypes(limit.details)))
	}

	w.limits = append(w.limits, limit)
	return w.submit(w.as("app", request(http.MethodPost, "/oauth2/token", encodeForm(form...))))
}

// sendJSON adds random restrictions to a request for /v1/tokens.
func (w *widthTrial) sendJSON(members map[string]any) (token, response map[string]any) {
	limit := tokenLimit{name: "the JSON request"}
	if w.oneIn(2) {
		limit.scopes = w.some(trialScopes[:2])
		members["scope"] = strings.Join(limit.scopes, " ")
	}
	if w.oneIn(3) {
		limit.audiences = w.some(trialAudiences[1:])
		members["audience"] = limit.audiences
	}
	if w.oneIn(3) {
		limit.details = w.some(trialDetails[:1])
		members["claims"] = map[string]any{detailsParam: detailsOfTypes(limit.details)}
	}
	if members["subject"] != nil && w.oneIn(2) {
		limit.lifetime = float64(30 + w.random.IntN(400))
		members["ttl"] = fmt.Sprint(limit.lifetime, "s")
	}

	w.limits = append(w.limits, limit)
	return w.submit(w.tokensRequest("app", toJSON(members)))
}

// providerToken returns a user's token with random restrictions.
func (w *widthTrial) providerToken(isIDJAG bool) string {
	claims := map[string]any{"iss": w.okta.url, "aud": issuerURL, "client_id": "app", "exp": time.Now().Unix() + int64(30+w.random.IntN(400))}
	if w.oneIn(4) {
		claims[detailsParam] = detailsOfTypes(w.some(trialDetails))
	}
	if w.oneIn(3) {
		claims["act"] = map[string]any{"sub": "helpdesk", "act": map[string]string{"sub": "intern"}}
	}
	if w.oneIn(4) {
		claims["cnf"] = map[string]string{"jkt": []string{"another key", w.key.Thumbprint(w.t)}[w.random.IntN(2)]}
	}
	hasScope := w.oneIn(2)
	if hasScope {
		claims["scope"] = strings.Join(w.some(trialScopes[:2]), " ")
	}

	limit := limitOf("the provider's token", claims)
	limit.audiences = nil
	if !hasScope {
		limit.scopes = nil
	}
	if !isIDJAG { // the client is the recipient of any other token, and lacks its key
		limit.boundKey = ""
	}
	if w.oneIn(4) {
		party := []string{"app", "another"}[w.random.IntN(2)]
		claims["may_act"], limit.allowsNoOne = map[string]string{"sub": party}, party != "app"
		if !isIDJAG && w.oneIn(2) {
			claims["aud"], limit.scopes = "portal", nil // the scopes may now be another application's
		}
	}

	w.limits = append(w.limits, limit)
	if isIDJAG {
		return w.partner.idToken("alice", 0, claims)
	}
	return w.okta.idToken("alice", 0, claims)
}

func (w *widthTrial) clientCredentials() map[string]any {
	w.setEntry()
	token, _ := w.sendForm("grant_type", "client_credentials")
	return token
}

func (w *widthTrial) issue() map[string]any {
	w.setEntry()
	token, _ := w.sendJSON(map[string]any{"subject": "user:alice"})
	return token
}

func (w *widthTrial) refresh() map[string]any {
	w.setEntry()
	first, login := w.sendJSON(map[string]any{"subject": "user:alice", "refresh": true})
	if first == nil {
		return nil
	}
	session := limitOf("the session", first)
	session.expiry, session.lifetime = 0, w.limits[1].lifetime
	session.bound, session.boundKey = false, "" // the entry decides
	if session.details != nil {
		session.details = trialDetails // the login service states them again, and may change them
	}

	w.limits = []tokenLimit{session}
	w.setEntry()
	if w.oneIn(2) {
		token, _ := w.sendJSON(map[string]any{"refresh_token": login["refresh_token"]})
		return token
	}
	token, _ := w.sendForm("grant_type", "refresh_token", "refresh_token", fmt.Sprint(login["refresh_token"]))
	return token
}

func (w *widthTrial) exchange() map[string]any {
	w.setEntry()
	source, response := w.sendJSON(map[string]any{"subject": "user:alice"})
	if w.oneIn(2) {
		source, response = w.sendExchange(w.providerToken(false))
	}
	if source == nil {
		return nil
	}
	limit := limitOf("the subject token", source)
	limit.audiences = nil // changing the audience is the purpose of an exchange

	w.limits = []tokenLimit{limit}
	w.setEntry()
	token, _ := w.sendExchange(fmt.Sprint(response["access_token"]))
	return token
}

func (w *widthTrial) sendExchange(subjectToken string, more ...string) (token, response map[string]any) {
	return w.sendForm(append(more, "grant_type", exchangeGrant, "subject_token_type", typePrefix+"jwt", "subject_token", subjectToken)...)
}

func (w *widthTrial) exchangeProviderToken() map[string]any {
	w.setEntry()
	token, _ := w.sendExchange(w.providerToken(false))
	return token
}

func (w *widthTrial) refreshProviderSession() map[string]any {
	w.setEntry()
	first, login := w.sendExchange(w.providerToken(false), "requested_token_type", typePrefix+"refresh_token")
	w.limits[1].expiry = 0 // a session outlasts the token that started it
	if first == nil || w.oneIn(3) {
		return first
	}
	token, _ := w.sendForm("grant_type", "refresh_token", "refresh_token", fmt.Sprint(login["refresh_token"]))
	return token
}

func (w *widthTrial) redeemGrant() map[string]any {
	w.setEntry()
	token, _ := w.sendForm("grant_type", jwtGrant, "assertion", w.providerToken(false))
	return token
}

func (w *widthTrial) redeemIDJAG() map[string]any {
	w.setEntry()
	token, _ := w.sendForm("grant_type", jwtGrant, "assertion", w.providerToken(true))
	return token
}
