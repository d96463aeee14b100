package interop

import (
	"context"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"strings"
	"testing"
	"time"

	"golang.org/x/oauth2"
	"golang.org/x/oauth2/clientcredentials"

	"signet/integration/harness"
	"signet/testutil"
	"signet/testutil/doctest"
)

// TestOAuth2WithMutualTLS checks that x/oauth2 obtains tokens with a certificate in each of
// its authentication styles, without opening a second connection.
func TestOAuth2WithMutualTLS(t *testing.T) {
	t.Parallel()
	s := harness.NewMTLSStack(t)
	for _, style := range []oauth2.AuthStyle{oauth2.AuthStyleAutoDetect, oauth2.AuthStyleInHeader, oauth2.AuthStyleInParams} {
		c := s.NewClient(t, "orders", s.CA.Issue(t, harness.SPIFFEID("orders")), true)
		config := clientcredentials.Config{ClientID: c.ID, TokenURL: c.TokenURL, AuthStyle: style}
		for range 2 {
			token, err := config.Token(context.WithValue(t.Context(), oauth2.HTTPClient, &http.Client{Transport: c.Transport}))
			if err != nil {
				t.Fatalf("style %d: %v", style, err)
			}
			if !s.Signet(0).Active(t, s.Demo, token.AccessToken) {
				t.Errorf("style %d: token is not active", style)
			}
		}
		if n := c.Handshakes.Load(); n != 1 {
			t.Errorf("style %d: got %d handshakes, want 1", style, n)
		}
	}
}

// startSignetDev runs signet-dev as a process with the given clients file.
func startSignetDev(t *testing.T, clients string) *harness.Signet {
	t.Helper()
	harness.Build(t, "dev/signet", "./cmd/signet") // signet-dev runs the signet in its own directory
	program := harness.Build(t, "dev/signet-dev", "./cmd/signet-dev")
	issuer := "http://" + harness.FreeAddr(t)
	child := harness.StartChild(t, "signet-dev", "env",
		"SIGNET_DEV_ISSUER="+issuer, "SIGNET_DEV_CLIENTS="+testutil.TempFile(t, "clients.yaml", clients), program)
	t.Cleanup(func() { child.Stop(t) }) // lets signet-dev stop its own child
	harness.Eventually(t, time.Minute, "signet-dev is ready", func() bool { return strings.Contains(child.Log(), "signet-dev is ready") })
	return &harness.Signet{URL: issuer}
}

// logIn starts a session. To call your APIs, pass the token source to oauth2.NewClient.
func logIn(ctx context.Context, idToken string) (oauth2.TokenSource, error) {
	signet := oauth2.Endpoint{TokenURL: "https://tokens.example.com/oauth2/token", AuthStyle: oauth2.AuthStyleInHeader}
	secret := os.Getenv("SIGNET_CLIENT_SECRET")
	exchange := clientcredentials.Config{
		ClientID: "portal", ClientSecret: secret, TokenURL: signet.TokenURL, AuthStyle: signet.AuthStyle,
		EndpointParams: url.Values{
			"grant_type":           {"urn:ietf:params:oauth:grant-type:token-exchange"},
			"subject_token":        {idToken},
			"subject_token_type":   {"urn:ietf:params:oauth:token-type:id_token"},
			"requested_token_type": {"urn:ietf:params:oauth:token-type:refresh_token"},
		},
	}
	token, err := exchange.Token(ctx)
	if err != nil {
		return nil, err
	}
	portal := oauth2.Config{ClientID: "portal", ClientSecret: secret, Endpoint: signet}
	return portal.TokenSource(context.WithoutCancel(ctx), token), nil
}

// hostRewriter is a RoundTripper that sends requests to test servers. It maps each hostname
// to a test server's URL.
type hostRewriter map[string]string

func (r hostRewriter) RoundTrip(req *http.Request) (*http.Response, error) {
	target, err := url.Parse(r[req.URL.Host])
	if err != nil {
		return nil, err
	}
	clone := req.Clone(req.Context())
	clone.URL.Scheme, clone.URL.Host = target.Scheme, target.Host
	return http.DefaultTransport.RoundTrip(clone)
}

// TestPortal runs the example from docs/integrate/identity-providers.md, in which the users of a web portal log in
// with Okta.
func TestPortal(t *testing.T) {
	page := doctest.Read(t, "docs/integrate/identity-providers.md")
	// The token TTL is so short that the portal refreshes its token before every request.
	signet := startSignetDev(t, page.BlockWith(t, "- id: portal")+"    ttl: 5s\n")
	idToken := func(issuer string) string {
		request := map[string]any{"claims": map[string]string{"iss": issuer, "sub": "00u1"}}
		return signet.PostJSON(t, "/dev/jwt", harness.Client{}, request).Want(t, http.StatusOK).String(t, "jwt")
	}
	code := string(testutil.ReadFile(t, "oauth2_test.go"))
	documentedCode := doctest.Read(t, "docs/examples/portal.go").Text
	if _, function, _ := strings.Cut(documentedCode, "\n)\n\n"); function == "" || !strings.Contains(code, function) {
		t.Errorf("the function in docs/examples/portal.go differs from logIn in this file:\n%s", function)
	}

	var tokens []string
	api := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		tokens = append(tokens, strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer "))
	}))
	defer api.Close()
	t.Setenv("SIGNET_CLIENT_SECRET", "portal")
	ctx := context.WithValue(t.Context(), oauth2.HTTPClient, &http.Client{Transport: hostRewriter{"tokens.example.com": signet.URL, "api.example.com": api.URL}})
	if _, err := logIn(ctx, idToken("https://kubernetes.example.com")); err == nil {
		t.Error("login succeeded with an issuer that has no user rule")
	}
	source, err := logIn(ctx, idToken("https://acme.okta.com"))
	if err != nil {
		t.Fatal(err)
	}
	client := oauth2.NewClient(ctx, source)
	for range 2 {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "https://api.example.com/invoices", http.NoBody)
		if err != nil {
			t.Fatal(err)
		}
		resp, err := client.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		_ = resp.Body.Close()
	}
	if len(tokens) != 2 || tokens[0] == tokens[1] {
		t.Fatalf("the API received %q, want two different tokens", tokens)
	}
	if subject := harness.Claims(t, tokens[1])["sub"]; subject != "okta:00u1" {
		t.Errorf("got subject %v, want okta:00u1", subject)
	}
}
