//go:build ignore

package main

import (
	"context"
	"net/http"
	"time"

	"github.com/lestrrat-go/httprc/v3"
	"github.com/lestrrat-go/jwx/v3/jwk"
	"github.com/lestrrat-go/jwx/v3/jwt"
)

// newVerifier returns a function that verifies an access token with jwx. It checks neither scope
// nor typ, and blocks until it has read the JWKS. See docs/integrate/verifying.md.
func newVerifier(ctx context.Context) (func(token string) (jwt.Token, error), error) {
	const address = "https://tokens.example.com/.well-known/jwks.json"
	cache, err := jwk.NewCache(ctx, httprc.NewClient())
	if err != nil {
		return nil, err
	}
	client := &http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{DisableKeepAlives: true, Proxy: http.ProxyFromEnvironment}}
	const interval = 15 * time.Second // without WithMinInterval, a failed connection is retried after 15 minutes
	if err := cache.Register(ctx, address, jwk.WithHTTPClient(client), jwk.WithConstantInterval(interval), jwk.WithMinInterval(interval)); err != nil {
		return nil, err
	}
	keys, err := cache.CachedSet(address)
	if err != nil {
		return nil, err
	}
	return func(token string) (jwt.Token, error) {
		return jwt.ParseString(token, jwt.WithKeySet(keys), jwt.WithIssuer("https://tokens.example.com"),
			jwt.WithAudience("https://billing.example.com"), jwt.WithRequiredClaim("exp"), jwt.WithAcceptableSkew(5*time.Second))
	}, nil
}
