//go:build ignore

package main

import (
	"context"
	"net/http"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
)

// newVerifier returns a function that verifies an access token with go-oidc. It checks neither
// scope nor typ, and refreshes the JWKS only for an unknown kid. See docs/integrate/verifying.md.
func newVerifier(ctx context.Context) (func(token string) (*oidc.IDToken, error), error) {
	client := &http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{DisableKeepAlives: true, Proxy: http.ProxyFromEnvironment}}
	ctx = oidc.ClientContext(ctx, client)
	provider, err := oidc.NewProvider(ctx, "https://tokens.example.com")
	if err != nil {
		return nil, err
	}
	verifier := provider.VerifierContext(ctx, &oidc.Config{ClientID: "https://billing.example.com", SupportedSigningAlgs: []string{"ES256"}})
	return func(token string) (*oidc.IDToken, error) { return verifier.Verify(ctx, token) }, nil
}
