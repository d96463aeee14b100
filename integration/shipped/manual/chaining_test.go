package manual

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"signet/integration/harness"
	"signet/testutil"
	"signet/testutil/doctest"
	"signet/testutil/expect"
)

// TestGrantFromAnotherDomain follows docs/integrate/token-exchange.md between two Signets. The partner's
// service gets its grant with the page's first example.
func TestGrantFromAnotherDomain(t *testing.T) {
	t.Parallel()
	page := doctest.Read(t, "docs/integrate/token-exchange.md")
	partner := harness.New(t, &harness.Options{RetryOn503: true})
	caller := harness.NewClient(t, "partner-shop")
	file := page.BlockWith(t, "- id: partner-shop", "https://tokens.partner.example", partner.Signet(0).URL, "sha256:...", caller.Hash)
	issuers, entry, _ := strings.Cut(file, "clients:\n")
	home := harness.New(t, &harness.Options{RetryOn503: true, ShareServersWith: partner, Name: "home", Clients: entry + issuers}).Signet(0)

	login, shop, wiki := harness.NewClient(t, "login"), harness.NewClient(t, "shop"), harness.NewClient(t, "wiki")
	entries := fmt.Sprintf(`  - {id: login, secrets: [%q], grants: [issue], subjects: ["user:*"], audiences: [https://api.example.com], scopes: ["billing:read"]}`+"\n", login.Hash)
	for _, service := range []harness.Client{shop, wiki} {
		example := page.BlockWith(t, "- id: shop", "id: shop", "id: "+service.ID, "sha256:...", service.Hash, "audiences: [", "audiences: ["+home.URL+", ")
		_, entry, _ := strings.Cut(example, "clients:\n")
		entries += entry
	}
	path := filepath.Join(filepath.Dir(partner.Config(0)), "clients.yaml")
	testutil.WriteFile(t, path, append(testutil.ReadFile(t, path), entries...))
	var user harness.Response
	harness.Eventually(t, time.Minute, "the partner has loaded its clients", func() bool {
		user = partner.Signet(0).PostJSON(t, "/v1/tokens", login, map[string]string{"subject": "user:bob"})
		return user.Status == http.StatusOK
	})

	grantFor := func(service harness.Client, audience string) string {
		return partner.Signet(0).Post(t, "/oauth2/token", service, url.Values{
			"grant_type":         {"urn:ietf:params:oauth:grant-type:token-exchange"},
			"subject_token_type": {"urn:ietf:params:oauth:token-type:access_token"},
			"subject_token":      {user.String(t, "access_token")},
			"audience":           {audience},
		}).Want(t, http.StatusOK).String(t, "access_token")
	}
	redeem := func(t *testing.T, grant, scope string) harness.Response {
		t.Helper()
		form := url.Values{"grant_type": {"urn:ietf:params:oauth:grant-type:jwt-bearer"}, "assertion": {grant}, "scope": {scope}}
		return home.Post(t, "/oauth2/token", caller, form)
	}
	grant, wikiGrant, apiToken := grantFor(shop, home.URL), grantFor(wiki, home.URL), grantFor(shop, billingAudience)

	t.Run("documented request", func(t *testing.T) {
		term := newTerminal(t, t.TempDir())
		testutil.WriteIn(t, term.dir, "grant.jwt", grant)

		out := term.run(t, page.WithIssuer(home.URL).BlockWith(t, "assertion@grant.jwt", "SECRET", caller.Secret))

		var resp harness.Response
		if err := json.Unmarshal([]byte(out), &resp.JSON); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		claims := harness.Claims(t, resp.String(t, "access_token"))
		for name, want := range map[string]any{"iss": home.URL, "sub": "partner:user:bob", "aud": billingAudience, "scope": "billing:read"} {
			expect.Equal(t, "claim "+name, claims[name], want)
		}
	})
	t.Run("a scope that the grant lacks", func(t *testing.T) {
		redeem(t, grant, "billing:write").WantError(t, http.StatusBadRequest, "invalid_scope")
	})
	t.Run("another client's grant", func(t *testing.T) {
		redeem(t, wikiGrant, "").WantError(t, http.StatusBadRequest, "invalid_grant")
	})
	t.Run("a token for an API", func(t *testing.T) {
		redeem(t, apiToken, "").WantError(t, http.StatusBadRequest, "invalid_grant")
	})
	t.Run("reuse after the partner's revocation", func(t *testing.T) {
		redeem(t, grant, "").Want(t, http.StatusOK)
		partner.Signet(0).Post(t, "/oauth2/revoke", shop, url.Values{"token": {grant}}).Want(t, http.StatusOK)
		if partner.Signet(0).Active(t, partner.Demo, grant) {
			t.Fatal("the partner still reports the grant as active")
		}

		redeem(t, grant, "").Want(t, http.StatusOK)
	})
}
