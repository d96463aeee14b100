//go:build cluster

package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4"
)

const (
	requestInterval = 150 * time.Millisecond
	requestTimeout  = 10 * time.Second
	jwksMaxAge      = 2 * time.Second // matches keys.jwks_max_age in the upgrade test
)

// traffic requests tokens without retries, on a new and a persistent connection in turn. For
// each request, it prints "ok KID" or "failed TIME REASON".
func traffic(ctx context.Context, credentials, baseURL string) {
	clients := []*http.Client{
		{Timeout: requestTimeout, Transport: &http.Transport{DisableKeepAlives: true}},
		{Timeout: requestTimeout, Transport: &http.Transport{}},
	}
	v := &verifier{client: clients[0], url: baseURL + "/.well-known/jwks.json"}
	ticks := time.Tick(requestInterval)
	for i := 0; ; i++ {
		<-ticks
		if kid, err := v.requestAndVerify(ctx, clients[i%len(clients)], credentials, baseURL); err != nil {
			fmt.Printf("failed %s %q\n", time.Now().UTC().Format(time.TimeOnly), err)
		} else {
			fmt.Println("ok", kid)
		}
	}
}

// A verifier caches the JWKS and does not refresh it for an unknown kid, so it rejects a key
// version that signs before it has been published.
type verifier struct {
	client  *http.Client
	url     string
	keys    jose.JSONWebKeySet
	fetched time.Time
}

func (v *verifier) requestAndVerify(ctx context.Context, client *http.Client, credentials, baseURL string) (kid string, err error) {
	if err := v.refresh(ctx); err != nil {
		return "", err
	}
	status, body, err := requestToken(ctx, client, credentials, baseURL)
	if err != nil {
		return "", err
	}
	var response struct {
		Token string `json:"access_token"`
	}
	if status != http.StatusOK || json.Unmarshal(body, &response) != nil {
		return "", fmt.Errorf("requesting a token: status %d: %s", status, body)
	}
	token, err := jose.ParseSignedCompact(response.Token, []jose.SignatureAlgorithm{jose.ES384})
	if err != nil {
		return "", err
	}
	_, err = token.Verify(v.keys)
	return token.Signatures[0].Header.KeyID, err
}

func (v *verifier) refresh(ctx context.Context) error {
	if time.Since(v.fetched) < jwksMaxAge {
		return nil
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, v.url, nil)
	if err != nil {
		return err
	}
	status, body, err := send(v.client, req)
	if err != nil {
		return err
	}
	var keys jose.JSONWebKeySet
	if status != http.StatusOK || json.Unmarshal(body, &keys) != nil {
		return fmt.Errorf("fetching the JWKS: status %d: %s", status, body)
	}
	v.keys, v.fetched = keys, time.Now()
	return nil
}

func requestToken(ctx context.Context, client *http.Client, credentials, baseURL string) (status int, body []byte, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, baseURL+"/oauth2/token", strings.NewReader("grant_type=client_credentials"))
	if err != nil {
		return 0, nil, err
	}
	id, secret, _ := strings.Cut(credentials, ":")
	req.SetBasicAuth(id, secret)
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	return send(client, req)
}

func send(client *http.Client, req *http.Request) (status int, body []byte, err error) {
	resp, err := client.Do(req)
	if err != nil {
		return 0, nil, err
	}
	defer func() { _ = resp.Body.Close() }()
	body, err = io.ReadAll(resp.Body)
	return resp.StatusCode, body, err
}
