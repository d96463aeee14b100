//go:build ignore

package main

import (
	"context"
	"net/http"
	"os"

	"golang.org/x/oauth2"
	"golang.org/x/oauth2/clientcredentials"
)

// newClient returns an HTTP client that adds a token to each request. See docs/integrate/getting-tokens.md.
func newClient(ctx context.Context) *http.Client {
	signet := clientcredentials.Config{
		ClientID: "orders", ClientSecret: os.Getenv("SIGNET_CLIENT_SECRET"),
		TokenURL: "https://tokens.example.com/oauth2/token", AuthStyle: oauth2.AuthStyleInHeader,
	}
	return signet.Client(ctx)
}
