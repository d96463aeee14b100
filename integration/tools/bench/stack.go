package main

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/redis/go-redis/v9"

	"signet/internal/subprocess"
)

// A stack is a running instance of bin/devstack, which provides Vault, Redis and Signet.
type stack struct {
	cmd  *exec.Cmd
	dir  string
	done chan struct{}     // closed when the devstack exits
	env  map[string]string // from the devstack's env file

	vaultToken string // obtained with Signet's AppRole, so it has Signet's permissions
}

// startStack starts bin/devstack on free ports and waits until it is ready. The caller must
// call stop.
func startStack(ctx context.Context, progress io.Writer) (*stack, error) {
	publicPort, opsPort, err := twoFreePorts()
	if err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp("", "signet-bench-")
	if err != nil {
		return nil, fmt.Errorf("creating a temporary directory: %w", err)
	}
	s := &stack{dir: dir, done: make(chan struct{})}
	// The watch belongs on another host. Here it would take CPU time, and findChild could take it for the replica.
	s.cmd = exec.Command("bin/devstack", "run", "-no-watch", "-algorithms", "ES256,EdDSA,ES384,RS256", "-rsa-bits", strconv.Itoa(rsaBits)) //nolint:noctx // terminated by stop, with SIGTERM first
	s.cmd.Env = append(os.Environ(), "SIGNET_DEVSTACK_DIR="+dir, "SIGNET_PORT="+publicPort, "SIGNET_OPS_PORT="+opsPort)
	var output bytes.Buffer
	s.cmd.Stdout, s.cmd.Stderr = &output, &output
	_, _ = fmt.Fprintln(progress, "starting Vault, Redis and Signet ...")
	wait, err := subprocess.Start(s.cmd)
	if err != nil {
		_ = os.RemoveAll(dir)
		return nil, fmt.Errorf("starting bin/devstack (run `make bench`, which builds it): %w", err)
	}
	go func() {
		_ = wait() // the devstack's output is more useful than this error
		close(s.done)
	}()
	if err := s.connect(ctx); err != nil {
		s.stop()
		return nil, fmt.Errorf("%w\n%s", err, output.Bytes())
	}
	return s, nil
}

// connect waits until the devstack is ready and authenticates to its Vault.
func (s *stack) connect(ctx context.Context) error {
	if err := s.awaitEnv(ctx); err != nil {
		return err
	}
	// The targets are for a Redis without an append-only file, whose rewrites would disturb
	// the measurements. The embedded Redis has no such file and rejects the command.
	client := redis.NewClient(&redis.Options{Addr: strings.TrimPrefix(s.env["REDIS_URL"], "redis://")})
	_ = client.ConfigSet(ctx, "appendonly", "no").Err()
	_ = client.Close()
	return s.login(ctx)
}

// awaitEnv waits for the env file, which the devstack writes once it is ready, and parses
// it into s.env. The lines that matter have the form export NAME='VALUE'.
func (s *stack) awaitEnv(ctx context.Context) error {
	ctx, cancel := context.WithTimeoutCause(ctx, 2*time.Minute, errors.New("the devstack was not ready within two minutes"))
	defer cancel()
	for {
		raw, err := os.ReadFile(filepath.Join(s.dir, "env"))
		if err == nil {
			s.env = map[string]string{}
			for line := range strings.Lines(string(raw)) {
				name, value, _ := strings.Cut(strings.TrimPrefix(strings.TrimSpace(line), "export "), "=")
				s.env[name] = strings.Trim(value, "'")
			}
			return nil
		}
		select {
		case <-s.done:
			return errors.New("the devstack exited during startup")
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-time.After(100 * time.Millisecond):
		}
	}
}

// stop terminates the devstack and removes its files.
func (s *stack) stop() {
	_ = s.cmd.Process.Signal(syscall.SIGTERM)
	select {
	case <-s.done:
	case <-time.After(20 * time.Second):
		_ = s.cmd.Process.Kill()
		<-s.done
	}
	_ = os.RemoveAll(s.dir)
}

// twoFreePorts returns two distinct unused ports.
func twoFreePorts() (first, second string, err error) {
	var ports [2]string
	for i := range ports {
		l, err := net.Listen("tcp", "127.0.0.1:0") //nolint:noctx // closed immediately
		if err != nil {
			return "", "", fmt.Errorf("finding a free port: %w", err)
		}
		// Both listeners stay open until this function returns, so that the ports differ.
		defer l.Close() //nolint:errcheck // nothing was sent
		_, ports[i], _ = net.SplitHostPort(l.Addr().String())
	}
	return ports[0], ports[1], nil
}

// host returns the host:port of the URL in the named variable of the env file.
func (s *stack) host(variable string) string {
	_, host, _ := strings.Cut(s.env[variable], "://")
	return host
}

// login authenticates to Vault with Signet's AppRole.
func (s *stack) login(ctx context.Context) error {
	credentials := map[string]string{}
	for _, name := range []string{"role_id", "secret_id"} {
		raw, err := os.ReadFile(filepath.Join(s.dir, "credentials", name))
		if err != nil {
			return fmt.Errorf("reading the Vault credentials: %w", err)
		}
		credentials[name] = strings.TrimSpace(string(raw))
	}
	resp, err := s.postAsRoot(ctx, "auth/approle/login", credentials)
	if err != nil {
		return err
	}
	token, err := findString(resp, "client_token")
	if err != nil {
		return err
	}
	s.vaultToken = string(token)
	return nil
}

// postAsRoot sends a setup request to Vault with the root token. Requests that are part of
// a measurement are built with vaultRequest instead.
func (s *stack) postAsRoot(ctx context.Context, path string, body any) ([]byte, error) {
	endpoint := s.env["VAULT_ADDR"] + "/v1/" + path
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, endpoint, strings.NewReader(encodeJSON(body)))
	if err != nil {
		return nil, fmt.Errorf("creating a Vault request: %w", err)
	}
	req.Header.Set("X-Vault-Token", s.env["VAULT_TOKEN"])
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, fmt.Errorf("calling Vault: %w", err)
	}
	defer resp.Body.Close() //nolint:errcheck // read-only
	respBody, err := io.ReadAll(resp.Body)
	if err != nil {
		return nil, fmt.Errorf("calling Vault at %s: %w", path, err)
	}
	if resp.StatusCode/100 != 2 {
		return nil, fmt.Errorf("calling Vault at %s: %s: %s", path, resp.Status, respBody)
	}
	return respBody, nil
}

// signetRequest encodes a POST request to Signet, authenticated as the demo client. A body
// of type url.Values is encoded as a form, and any other body is encoded as JSON.
func (s *stack) signetRequest(path string, body any) []byte {
	var contentType, content string
	if form, ok := body.(url.Values); ok {
		contentType = "application/x-www-form-urlencoded"
		content = form.Encode()
	} else {
		contentType = "application/json"
		content = encodeJSON(body)
	}
	credentials := url.QueryEscape(s.env["SIGNET_CLIENT_ID"]) + ":" + url.QueryEscape(s.env["SIGNET_CLIENT_SECRET"])
	headers := "Authorization: Basic " + base64.StdEncoding.EncodeToString([]byte(credentials)) + "\r\nContent-Type: " + contentType
	return rawRequest("POST "+path, s.host("SIGNET_URL"), headers, content)
}

// vaultRequest encodes a request to Vault, authenticated with Signet's Vault token.
func (s *stack) vaultRequest(path string, body any) []byte {
	return rawRequest("POST /v1/"+path, s.host("VAULT_ADDR"), "X-Vault-Token: "+s.vaultToken, encodeJSON(body))
}

// rawRequest encodes an HTTP/1.1 request. The lines in headers must be separated by CRLF,
// with no trailing CRLF.
func rawRequest(methodAndPath, host, headers, body string) []byte {
	return fmt.Appendf(nil, "%s HTTP/1.1\r\nHost: %s\r\nUser-Agent: bench\r\nContent-Length: %d\r\n%s\r\n\r\n%s", methodAndPath, host, len(body), headers, body)
}

func encodeJSON(body any) string {
	raw, err := json.Marshal(body)
	if err != nil {
		panic(err) // bodies hold only maps, slices and strings
	}
	return string(raw)
}

// errBadResponse indicates a 200 response with unexpected content.
var errBadResponse = errors.New("unexpected response")

// findString returns the value of the named JSON member, which must be a string without
// escapes. It searches the bytes instead of decoding them, because it runs for every
// measured response.
func findString(resp []byte, name string) ([]byte, error) {
	_, rest, found := bytes.Cut(resp, []byte(`"`+name+`":"`))
	value, _, closed := bytes.Cut(rest, []byte(`"`))
	if !found || !closed {
		return nil, fmt.Errorf("%w: missing JSON member %s in %.300s", errBadResponse, name, resp)
	}
	return value, nil
}
