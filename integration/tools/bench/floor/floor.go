// Package floor implements the benchmark's baseline: a minimal token service built on
// net/http. It signs with an in-memory key and has no authentication or storage. Like
// Signet, it runs in its own process.
package floor

import (
	"bufio"
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"runtime/debug"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
)

// tokenTTL matches Signet's default.
const tokenTTL = 5 * time.Minute

// Run runs the baseline server until stdin is closed. The first line of stdin is the JWKS
// that the server publishes. Run writes the server's address to stdout.
func Run(ctx context.Context, stdin io.Reader, stdout io.Writer) error {
	debug.SetGCPercent(200) // the targets were set with this value
	input := bufio.NewReader(stdin)
	line, err := input.ReadBytes('\n')
	if err != nil {
		return fmt.Errorf("reading the JWKS from stdin: %w", err)
	}
	document := bytes.TrimSuffix(line, []byte("\n"))
	issuer, err := newTokenIssuer()
	if err != nil {
		return err
	}
	mux := http.NewServeMux()
	mux.HandleFunc("POST /oauth2/token", issuer.serveToken)
	mux.HandleFunc("GET /.well-known/jwks.json", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/jwk-set+json")
		_, _ = w.Write(document)
	})
	listener, err := (&net.ListenConfig{}).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return fmt.Errorf("listening: %w", err)
	}
	server := &http.Server{Handler: mux, ReadHeaderTimeout: 10 * time.Second}
	if _, err := fmt.Fprintln(stdout, listener.Addr()); err != nil {
		return fmt.Errorf("writing the address: %w", err)
	}
	go func() {
		// Stdin is closed by Stop, or when the parent exits.
		_, _ = io.Copy(io.Discard, input)
		_ = server.Close()
	}()
	if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("serving: %w", err)
	}
	return nil
}

// A tokenIssuer issues access tokens. It reuses a single signer, as go-jose recommends.
type tokenIssuer struct{ signer jose.Signer }

func newTokenIssuer() (*tokenIssuer, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("generating a key: %w", err)
	}
	signingKey := jose.SigningKey{
		Algorithm: jose.ES256,
		// The kid has the same length as Signet's kids, so that the tokens are the same
		// size.
		Key: jose.JSONWebKey{Key: key, KeyID: "NzbLsXh8uDCcd-6MNwXF4W_7noWXFZAfHkxZsRGC9Xs"},
	}
	signer, err := jose.NewSigner(signingKey, (&jose.SignerOptions{}).WithType("at+jwt"))
	if err != nil {
		return nil, fmt.Errorf("creating a signer: %w", err)
	}
	return &tokenIssuer{signer: signer}, nil
}

// claims holds the claims that Signet puts into its access tokens (RFC 9068).
type claims struct {
	jwt.Claims

	ClientID string `json:"client_id"`
	Scope    string `json:"scope"`
}

// serveToken responds to every request with a new token for the client "demo".
func (t *tokenIssuer) serveToken(w http.ResponseWriter, _ *http.Request) {
	id := make([]byte, 16)
	_, _ = rand.Read(id) // never fails
	now := time.Now()
	token, err := jwt.Signed(t.signer).Claims(claims{
		Claims: jwt.Claims{
			Issuer:    "http://127.0.0.1:8080",
			Subject:   "demo",
			Audience:  jwt.Audience{"https://api.example.com"},
			ID:        base64.RawURLEncoding.EncodeToString(id),
			IssuedAt:  jwt.NewNumericDate(now),
			NotBefore: jwt.NewNumericDate(now),
			Expiry:    jwt.NewNumericDate(now.Add(tokenTTL)),
		},
		ClientID: "demo",
		Scope:    "profile",
	}).Serialize()
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	_ = json.NewEncoder(w).Encode(struct {
		AccessToken string `json:"access_token"`
		TokenType   string `json:"token_type"`
		ExpiresIn   int    `json:"expires_in"`
		Scope       string `json:"scope"`
	}{AccessToken: token, TokenType: "Bearer", ExpiresIn: int(tokenTTL.Seconds()), Scope: "profile"})
}

// Subcommand is the command-line argument that Start passes when it re-executes the program.
// A program that uses Start must call Run when it is invoked with this argument.
const Subcommand = "floor"

// A Process is a server started by Start.
type Process struct {
	// Addr is the server's host:port.
	Addr string

	cmd   *exec.Cmd
	stdin io.Closer // closing it stops the server
}

// Start re-executes the current program to run the baseline server. The document argument
// is the JWKS to publish, and must not contain a newline. The caller must call Stop.
func Start(document []byte) (*Process, error) {
	if bytes.ContainsRune(document, '\n') {
		return nil, errors.New("the JWKS must not contain a newline")
	}
	self, err := os.Executable()
	if err != nil {
		return nil, fmt.Errorf("locating the current executable: %w", err)
	}
	cmd := exec.Command(self, Subcommand) //nolint:noctx // terminated by Stop, or when this process exits
	cmd.Stderr = os.Stderr
	stdin, err := cmd.StdinPipe()
	if err != nil {
		return nil, fmt.Errorf("creating a pipe: %w", err)
	}
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		return nil, fmt.Errorf("creating a pipe: %w", err)
	}
	if err := cmd.Start(); err != nil {
		return nil, fmt.Errorf("starting the baseline server: %w", err)
	}
	p := &Process{cmd: cmd, stdin: stdin}
	p.Addr, err = handshake(stdin, stdout, document)
	if err != nil {
		p.Stop()
		return nil, fmt.Errorf("starting the baseline server: %w", err)
	}
	return p, nil
}

// handshake sends document to Run and returns the server's address.
func handshake(stdin io.Writer, stdout io.Reader, document []byte) (addr string, err error) {
	if _, err := fmt.Fprintf(stdin, "%s\n", document); err != nil {
		return "", err
	}
	line, err := bufio.NewReader(stdout).ReadString('\n')
	if err != nil {
		return "", err
	}
	return strings.TrimSpace(line), nil
}

// PID returns the server's process ID.
func (p *Process) PID() int { return p.cmd.Process.Pid }

// Stop terminates the server and waits for it to exit.
func (p *Process) Stop() {
	_ = p.stdin.Close()
	_ = p.cmd.Wait()
}
