package issuer_test

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"strings"
	"testing"

	"signet/clients"
	"signet/clients/assertion"
	"signet/issuer"
	"signet/testutil/expect"
)

const everyScope = "read write send view bin:7 bin:8"

// A grantFunc requests a token for "app" in one particular way.
type grantFunc func(audience []string, scope string) (*issuer.Response, error)

// everyGrant gives "app" the audiences and scopes, and returns each way in which it can obtain a
// token. Its session and subject token date from a time when it was allowed everything.
func everyGrant(h *harness, audiences []any, scopes ...string) map[string]grantFunc {
	h.t.Helper()
	all := []string{"stock", billing, "mail", "wiki"}
	entry := map[string]any{
		"grants":    clients.GrantNames(),
		"subjects":  []string{"user:*"},
		"exchanges": []string{"stock"},
		"users":     []any{map[string]string{"issuer": "okta"}},
		"audiences": all,
		"scopes":    strings.Fields(everyScope),
	}
	h.setOnlyClient(entry)
	wide := h.openSession("app", issuer.IssueRequest{Subject: "user:alice", Audience: all})
	entry["audiences"], entry["scopes"] = audiences, scopes
	h.setOnlyClient(entry)

	ctx, caller := h.t.Context(), h.caller("app")
	token := func(grant clients.Grant, token string) grantFunc {
		return func(audience []string, scope string) (*issuer.Response, error) {
			return h.Token(ctx, caller, grant, issuer.TokenRequest{Token: token, Audience: audience, Scope: scope})
		}
	}
	federated := func(change func(*issuer.TokenRequest)) grantFunc {
		return func(audience []string, scope string) (*issuer.Response, error) {
			r := issuer.TokenRequest{User: h.alice(), Audience: audience, Scope: scope}
			r.User.Digest = rand.Text()
			change(&r)
			return h.Token(ctx, caller, clients.GrantTokenExchange, r)
		}
	}
	return map[string]grantFunc{
		"client_credentials": token(clients.GrantClientCredentials, ""),
		"refresh":            token(clients.GrantRefreshToken, wide.RefreshToken), // reusable within the grace period
		"exchange":           token(clients.GrantTokenExchange, wide.AccessToken),
		"federated user":     federated(func(*issuer.TokenRequest) {}),
		"federated session":  federated(func(r *issuer.TokenRequest) { r.WithRefreshToken = true }),
		"bare ID-JAG":        federated(func(r *issuer.TokenRequest) { r.User.Grant = &assertion.UserGrant{} }),
		"ID-JAG": federated(func(r *issuer.TokenRequest) {
			r.User.Scope, r.User.Grant, r.Audience = everyScope, &assertion.UserGrant{Resources: r.Audience}, nil
		}),
		"issue": func(audience []string, scope string) (*issuer.Response, error) {
			return h.Issue(ctx, caller, issuer.IssueRequest{Subject: "user:alice", Audience: audience, Scope: scope})
		},
	}
}

func TestEveryGrantFollowsAudienceScopes(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	own := func(audience string, scopes ...string) any {
		return map[string]any{"audience": audience, "scopes": scopes}
	}
	grants := everyGrant(h, []any{own("stock", "read", "write", "bin:*"), own(billing, "read", "bin:7"), own("mail", "send"), "wiki"}, "view")
	const writeHint = `may have "write" at the audience stock, but not at ` + billing

	for _, test := range []struct {
		audiences, scope  string
		want              string // the token's scope, or a part of the error's description
		code, refreshCode issuer.Code
	}{
		{audiences: "stock", scope: "write", want: "write"},
		{audiences: billing, want: "read bin:7"},
		{audiences: "mail", want: "send"},
		{audiences: "wiki", want: "view"},
		{audiences: "stock " + billing, want: "read bin:7"},
		{audiences: billing, scope: "openid read", want: "read"},
		{audiences: billing, scope: "write", code: issuer.InvalidScope, want: writeHint},
		{audiences: billing + "/", scope: "write", code: issuer.InvalidScope, want: writeHint},
		{audiences: "stock " + billing, scope: "write", code: issuer.InvalidScope, want: "choose from: read, bin:7; this client " + writeHint},
		{audiences: billing + " stock", scope: "bin:8", code: issuer.InvalidScope},
		{audiences: billing, scope: "view", code: issuer.InvalidScope, want: "at the audience wiki"},
		{audiences: "wiki", scope: "read", code: issuer.InvalidScope},
		{audiences: "stock", scope: "bin:7,send", code: issuer.InvalidScope, want: "separated by spaces"},
		{audiences: "other", scope: "read", code: issuer.InvalidTarget},
		{audiences: "stock mail", code: issuer.InvalidScope, refreshCode: issuer.InvalidGrant},
		// The audience is the first, or all of a session's, and never follows from the scope.
		{scope: "send", code: issuer.InvalidScope, refreshCode: issuer.InvalidGrant, want: "at the audience mail, but not at stock"},
	} {
		for name, request := range grants {
			t.Run(fmt.Sprint(name, " ", test.scope, " at ", test.audiences), func(t *testing.T) {
				response, err := request(strings.Fields(test.audiences), test.scope)

				switch {
				case name == "refresh" && test.refreshCode != "":
					if e := h.wantError(t, err, test.refreshCode); strings.Contains(e.ClientDescription, "audience") {
						t.Errorf("the response reveals why the refresh token was rejected: %s", e.ClientDescription)
					}
				case test.code != "":
					e := h.wantError(t, err, test.code)
					if got := cmp.Or(e.ClientDescription, e.Description); !strings.Contains(got, test.want) {
						t.Errorf("got %q, want it to contain %q", got, test.want)
					}
				case err != nil:
					t.Fatal(err)
				case h.claims(response.AccessToken).Scope != test.want:
					t.Errorf("got scope %q, want %q", response.Scope, test.want)
				}
			})
		}
	}

	_, err := grants["client_credentials"]([]string{"stock", "mail"}, "")
	h.wantDescription(t, err, issuer.InvalidScope, "no default scope in common; request one token for each audience")
}

// Callers may depend on the error that a request with two mistakes receives.
func TestPlainEntryKeepsOrderOfErrors(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	for name, request := range everyGrant(h, []any{"stock"}, "read") {
		t.Run(name, func(t *testing.T) {
			want := issuer.InvalidTarget
			if name == "refresh" || name == "exchange" || name == "ID-JAG" {
				want = issuer.InvalidScope
			}
			_, err := request([]string{"other"}, "write")
			h.wantCode(t, err, want)
		})
	}
}

func TestNoGrantExceedsScopes(t *testing.T) {
	t.Parallel()
	for kind, c := range map[string]struct {
		audience any
		scope    string
	}{
		"client's scopes":   {audience: "stock", scope: "read"},
		"audience's scopes": {audience: map[string]any{"audience": "stock", "scopes": []string{"read"}}, scope: "write"},
	} {
		h := newHarness(t)
		for name, request := range everyGrant(h, []any{c.audience, "wiki"}, c.scope) {
			t.Run(kind+", "+name, func(t *testing.T) {
				response, err := request([]string{"stock"}, "")
				if err != nil {
					t.Fatal(err)
				}
				expect.Equal(t, "default scope", h.claims(response.AccessToken).Scope, "read")

				_, err = request([]string{"stock"}, "write")
				h.wantCode(t, err, issuer.InvalidScope)
			})
		}
	}
}

func TestNoGrantExceedsAudiences(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	for name, request := range everyGrant(h, []any{"stock"}, "read") {
		t.Run(name, func(t *testing.T) {
			response, err := request(nil, "read")
			if err != nil {
				t.Fatal(err)
			}
			expect.Equal(t, "default audience", h.claims(response.AccessToken).Audience, []string{"stock"})

			_, err = request([]string{billing}, "read")
			h.wantCode(t, err, issuer.InvalidTarget)
		})
	}
}
