//go:build ignore

// Package example starts a session for a federated user. See docs/integrate/identity-providers.md#3-start-a-session.
package example

import (
	"context"
	"net/url"
	"os"

	"golang.org/x/oauth2"
	"golang.org/x/oauth2/clientcredentials"
)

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
