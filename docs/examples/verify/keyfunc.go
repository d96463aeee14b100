//go:build ignore

package main

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/MicahParks/keyfunc/v3"
	"github.com/golang-jwt/jwt/v5"
)

// newVerifier returns a function that verifies an access token with golang-jwt and keyfunc. It
// checks no scope. See docs/integrate/verifying.md.
func newVerifier(ctx context.Context) (func(token string) (jwt.MapClaims, error), error) {
	client := &http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{DisableKeepAlives: true, Proxy: http.ProxyFromEnvironment}}
	keys, err := keyfunc.NewDefaultOverrideCtx(ctx, []string{"https://tokens.example.com/.well-known/jwks.json"},
		keyfunc.Override{Client: client, RefreshInterval: 15 * time.Second, RateLimitWaitMax: 5 * time.Second, NoErrorReturnFirstHTTPReq: new(bool)})
	if err != nil {
		return nil, err
	}
	parser := jwt.NewParser(jwt.WithValidMethods([]string{"ES256"}), jwt.WithIssuer("https://tokens.example.com"),
		jwt.WithAudience("https://billing.example.com"), jwt.WithExpirationRequired(), jwt.WithLeeway(5*time.Second))
	return func(token string) (jwt.MapClaims, error) {
		claims := jwt.MapClaims{}
		parsed, err := parser.ParseWithClaims(token, claims, keys.Keyfunc)
		if err == nil && parsed.Header["typ"] != "at+jwt" {
			err = errors.New("not an access token")
		}
		return claims, err
	}, nil
}
