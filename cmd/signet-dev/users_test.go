package main

import (
	"bytes"
	"context"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
	"golang.org/x/oauth2"
	"golang.org/x/oauth2/clientcredentials"

	"signet/integration"
	"signet/testutil"
)

// These tests run the example from docs/users.md, in which the users of a web portal log in
// with Okta.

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

func usersPageBlock(t *testing.T, language string) string {
	t.Helper()
	page := string(testutil.ReadFile(t, "../../docs/users.md"))
	block := regexp.MustCompile("(?s)```" + language + "\n(.*?)```").FindStringSubmatch(page)
	if block == nil {
		t.Fatalf("docs/users.md has no %s code block", language)
	}
	return block[1]
}

// startPortal starts signet-dev with the portal's client configuration from docs/users.md.
// The token TTL is so short that the portal refreshes its token before every request.
func startPortal(t *testing.T) *instance {
	t.Helper()
	clients := usersPageBlock(t, "yaml")
	return start(t, map[string]string{"SIGNET_DEV_CLIENTS": testutil.TempFile(t, "clients.yaml", clients+"    ttl: 5s\n")})
}

func (i *instance) idToken(issuer string) string {
	i.t.Helper()
	status, members := i.post("", "/dev/jwt", "", `{"claims": {"iss": "`+issuer+`", "sub": "00u1"}}`)
	return i.requireString(status, members, "jwt")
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

func TestPortal(t *testing.T) {
	i := startPortal(t)
	code := string(testutil.ReadFile(t, "users_test.go"))
	documentedCode := usersPageBlock(t, "go")
	if _, function, _ := strings.Cut(documentedCode, "\n)\n\n"); function == "" || !strings.Contains(code, function) {
		t.Errorf("the function in docs/users.md differs from logIn in this file:\n%s", function)
	}

	var tokens []string
	api := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		tokens = append(tokens, strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer "))
	}))
	defer api.Close()
	t.Setenv("SIGNET_CLIENT_SECRET", "portal")
	ctx := context.WithValue(t.Context(), oauth2.HTTPClient, &http.Client{Transport: hostRewriter{"tokens.example.com": i.issuer, "api.example.com": api.URL}})
	if _, err := logIn(ctx, i.idToken("https://kubernetes.example.com")); err == nil {
		t.Error("login succeeded with an issuer that has no user rule")
	}
	source, err := logIn(ctx, i.idToken("https://acme.okta.com"))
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
	token, err := jwt.ParseSigned(tokens[1], []jose.SignatureAlgorithm{jose.ES256})
	if err != nil {
		t.Fatal(err)
	}
	var claims jwt.Claims
	if err := token.UnsafeClaimsWithoutVerification(&claims); err != nil || claims.Subject != "okta:00u1" {
		t.Errorf("got claims %+v and error %v, want subject okta:00u1", claims, err)
	}
}

func TestDocumentedUserCommands(t *testing.T) {
	t.Parallel()
	integration.NeedProgram(t, "curl", "curl")
	i := startPortal(t)
	commands := usersPageBlock(t, "sh")
	cmd := exec.CommandContext(t.Context(), "sh", "-ec", strings.ReplaceAll(commands, "http://localhost:8080", i.issuer))
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil || !strings.Contains(string(out), `"refresh_token":"sgr_`) {
		t.Errorf("%v: %s%s", err, out, &stderr)
	}
}
