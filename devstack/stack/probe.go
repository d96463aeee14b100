package stack

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"
)

// awaitReady calls probe repeatedly until it succeeds or the child exits. On timeout, it
// returns the last error from probe.
func (c *child) awaitReady(ctx context.Context, timeout time.Duration, probe func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	for {
		err := probe(ctx)
		if err == nil {
			return nil
		}
		select {
		case <-c.done:
			return c.exitError()
		case <-ctx.Done():
			if errors.Is(ctx.Err(), context.DeadlineExceeded) {
				return fmt.Errorf("%s was not ready after %s: %w; last lines of %s:\n%s", c.name, timeout, err, c.log, c.logTail())
			}
			return context.Cause(ctx)
		case <-tick.C:
		}
	}
}

// pingRedis sends a PING in raw RESP, which avoids the need for a client library.
func pingRedis(ctx context.Context, addr string) error {
	conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", addr)
	if err != nil {
		return fmt.Errorf("connecting to Redis: %w", err)
	}
	defer func() { _ = conn.Close() }()
	if err := conn.SetDeadline(time.Now().Add(2 * time.Second)); err != nil {
		return fmt.Errorf("setting a deadline: %w", err)
	}
	if _, err := io.WriteString(conn, "*1\r\n$4\r\nPING\r\n"); err != nil {
		return fmt.Errorf("writing to Redis: %w", err)
	}
	resp := make([]byte, 7)
	if _, err := io.ReadFull(conn, resp); err != nil {
		return fmt.Errorf("reading from Redis: %w", err)
	}
	if string(resp) != "+PONG\r\n" {
		return fmt.Errorf("unexpected PING response from Redis: %q", resp) // e.g. -LOADING during startup
	}
	return nil
}

// getOK sends a GET request. Any status other than 200 is an error.
func getOK(ctx context.Context, client *http.Client, target string) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, target, http.NoBody)
	if err != nil {
		return fmt.Errorf("building the request: %w", err)
	}
	_, err = send(client, req)
	return err
}

// getToken requests an access token from Signet as an end-to-end check of the stack.
func getToken(ctx context.Context, client *http.Client, signetURL, clientID, secret string) error {
	form := url.Values{"grant_type": {"client_credentials"}}.Encode()
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, signetURL+"/oauth2/token", strings.NewReader(form))
	if err != nil {
		return fmt.Errorf("building the request: %w", err)
	}
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	req.SetBasicAuth(clientID, secret)
	raw, err := send(client, req)
	if err != nil {
		return err
	}
	var resp struct {
		AccessToken string `json:"access_token"`
	}
	if err := json.Unmarshal(raw, &resp); err != nil {
		return fmt.Errorf("decoding the token response: %w", err)
	}
	if resp.AccessToken == "" {
		return errors.New("the token endpoint returned 200 without a token")
	}
	return nil
}

// send sends req and returns the response body. Any status other than 200 is an error.
func send(client *http.Client, req *http.Request) ([]byte, error) {
	resp, err := client.Do(req)
	if err != nil {
		return nil, fmt.Errorf("sending a request to %s: %w", req.URL.Host, err)
	}
	defer func() { _ = resp.Body.Close() }()
	raw, err := io.ReadAll(io.LimitReader(resp.Body, 1<<20))
	if err != nil {
		return nil, fmt.Errorf("reading the response from %s: %w", req.URL.Host, err)
	}
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s returned %s: %s", req.URL.Path, resp.Status, strings.TrimSpace(string(raw)))
	}
	return raw, nil
}
