package floor

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"testing"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	_ "signet/testutil/testenv"
)

// TestMain runs the server when Start re-executes the test binary.
func TestMain(m *testing.M) {
	if len(os.Args) == 2 && os.Args[1] == Subcommand {
		if err := Run(context.Background(), os.Stdin, os.Stdout); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		os.Exit(0)
	}
	os.Exit(m.Run())
}

// fetch sends a request with no body and returns the response body. It fails the test
// unless the status is 200.
func fetch(t *testing.T, method, addr, path string) string {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, "http://"+addr+path, http.NoBody)
	if err != nil {
		t.Fatal(err)
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	if resp.StatusCode != http.StatusOK {
		t.Fatalf("%s %s: got %s: %s", method, path, resp.Status, body)
	}
	return string(body)
}

func TestRun(t *testing.T) {
	t.Parallel()
	stdin, stdinWriter := io.Pipe()
	stdoutReader, stdout := io.Pipe()
	done := make(chan error)
	go func() { done <- Run(t.Context(), stdin, stdout) }()

	const document = `{"keys":[]}`
	addr, err := handshake(stdinWriter, stdoutReader, []byte(document))
	if err != nil {
		t.Fatal(err)
	}
	if got := fetch(t, http.MethodGet, addr, "/.well-known/jwks.json"); got != document {
		t.Errorf("got JWKS %s, want %s", got, document)
	}
	checkToken(t, fetch(t, http.MethodPost, addr, "/oauth2/token"))

	if err := stdinWriter.Close(); err != nil {
		t.Fatal(err)
	}
	if err := <-done; err != nil {
		t.Errorf("Run returned %v after stdin was closed", err)
	}
}

// checkToken checks that body contains an ES256 token that is about as long as one of
// Signet's tokens.
func checkToken(t *testing.T, body string) {
	t.Helper()
	var got struct {
		AccessToken string `json:"access_token"`
	}
	if err := json.Unmarshal([]byte(body), &got); err != nil {
		t.Fatal(err)
	}
	token, err := jwt.ParseSigned(got.AccessToken, []jose.SignatureAlgorithm{jose.ES256})
	if err != nil {
		t.Fatalf("%v: %s", err, body)
	}

	const shortestSignetToken = 400 // characters
	if len(got.AccessToken) < shortestSignetToken {
		t.Errorf("got a %d-character token, want at least %d to match Signet's", len(got.AccessToken), shortestSignetToken)
	}

	var claims jwt.Claims
	if err := token.UnsafeClaimsWithoutVerification(&claims); err != nil {
		t.Fatal(err)
	}

	if claims.ID == "" || claims.Expiry == nil {
		t.Errorf("the token is missing the jti or exp claim: %+v", claims)
	}
	if token.Headers[0].KeyID == "" {
		t.Error("the token's header has no kid")
	}
}

func TestStart(t *testing.T) {
	t.Parallel()
	const document = `{"keys":[1]}`
	p, err := Start([]byte(document))
	if err != nil {
		t.Fatal(err)
	}
	if p.PID() == os.Getpid() {
		t.Error("the server is running in the test's process, want a separate process")
	}
	if got := fetch(t, http.MethodGet, p.Addr, "/.well-known/jwks.json"); got != document {
		t.Errorf("got JWKS %s, want %s", got, document)
	}
	p.Stop()
	if !p.cmd.ProcessState.Success() {
		t.Errorf("the server exited with %s", p.cmd.ProcessState)
	}
}

// Start must reject a multiline JWKS, because the server would publish only its first line.
func TestStartRejectsMultilineJWKS(t *testing.T) {
	t.Parallel()
	p, err := Start([]byte("{\n}"))
	if err == nil {
		p.Stop()
		t.Error("Start accepted a multiline JWKS")
	}
}
