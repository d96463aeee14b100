package tokencmd

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"signet/cmd/signet/internal/clitest"
	"signet/testutil"
)

// podToken is a placeholder for a pod's service account token.
const podToken = "eyJ.ASSERTION.x"

// newTokenEndpoint starts a server that routes /oauth2/token to handler, and returns the
// server's issuer URL.
func newTokenEndpoint(t *testing.T, handler http.HandlerFunc) string {
	t.Helper()
	mux := http.NewServeMux()
	mux.HandleFunc("POST /oauth2/token", handler)
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	return server.URL
}

// A secret is sent in the Authorization header, whereas an assertion is sent in the form
// body. Each case's want field has the format "<user>:<password> <form body>".
func TestTokenClientAuthentication(t *testing.T) {
	t.Parallel()
	dir := clitest.NewDir(t, map[string]string{"jwt": podToken + "\n", "secret": "s%c:ret\n"})
	received := make(chan string, 1)
	issuer := newTokenEndpoint(t, func(w http.ResponseWriter, r *http.Request) {
		user, password, _ := r.BasicAuth()
		if err := r.ParseForm(); err != nil {
			t.Error(err)
		}
		received <- fmt.Sprintf("%s:%s %s", user, password, r.PostForm.Encode())
		clitest.Respond(200, `{"access_token":"eyJ.a.b","token_type":"Bearer","expires_in":300}`)(w, r)
	})

	const assertion = "client_assertion=" + podToken + "&client_assertion_type=urn%3Aietf%3Aparams%3Aoauth%3Aclient-assertion-type%3Ajwt-bearer"

	for _, c := range []struct {
		flags []string
		want  string
	}{
		{
			flags: []string{"--assertion-file", dir + "/jwt", "--audience", "https://a", "--audience", "b", "--scope", "x:read", "--scope", "y"},
			want:  ": audience=https%3A%2F%2Fa&audience=b&" + assertion + "&client_id=&grant_type=client_credentials&scope=x%3Aread+y",
		},
		{
			flags: []string{"--assertion-file", dir + "/jwt", "--client", "orders"},
			want:  ": " + assertion + "&client_id=orders&grant_type=client_credentials&scope=",
		},
		{
			flags: []string{"--client", "a~b/c", "--client-secret-file", dir + "/secret"},
			want:  "a~b%2Fc:s%25c%3Aret grant_type=client_credentials&scope=",
		},
	} {
		stdout, stderr := signet.Run(t, clitest.ExitOK, append([]string{"token", "--issuer", issuer + "/"}, c.flags...)...)
		if stdout != "eyJ.a.b\n" || stderr != "" {
			t.Errorf("%v: got stdout %q and stderr %q, want only the token", c.flags, stdout, stderr)
		}
		if got := <-received; got != c.want {
			t.Errorf("%v: the endpoint received\n%s, want\n%s", c.flags, got, c.want)
		}
	}
}

// The assertion file may hold a platform's entire token response, such as the JSON that
// GitHub returns. If the file contains two JWTs, neither is sent.
func TestTokenAssertionInPlatformResponse(t *testing.T) {
	t.Parallel()
	const jwt = "eyJhbGciOiJSUzI1NiJ9.eyJzdWIiOiJhIn0.c2ln"
	dir := clitest.NewDir(t, map[string]string{"one": `{"count":1,"value":"` + jwt + `"}`, "two": jwt + "\n" + strings.Replace(jwt, "c2ln", "c2lo", 1)})
	received := make(chan string, 1)
	issuer := newTokenEndpoint(t, func(w http.ResponseWriter, r *http.Request) {
		received <- r.PostFormValue("client_assertion")
		clitest.Respond(200, `{"access_token":"eyJ.a.b","token_type":"Bearer","expires_in":300}`)(w, r)
	})
	signet.Run(t, clitest.ExitOK, "token", "--issuer", issuer, "--assertion-file", dir+"/one")
	if got := <-received; got != jwt {
		t.Errorf("the endpoint received %q, want %q", got, jwt)
	}
	_, stderr := signet.Run(t, clitest.ExitFailed, "token", "--issuer", issuer, "--assertion-file", dir+"/two")
	clitest.WantContains(t, stderr, "2 JWTs, so none was sent")
}

// With --jwt, the command requests a JWT for a third-party service. The fake Signet server
// accepts only podToken and the client "release".
func TestTokenThirdPartyJWT(t *testing.T) {
	t.Parallel()
	dir := clitest.NewDir(t, map[string]string{"jwt": podToken, "secret": "s"})
	mux := http.NewServeMux()

	mux.HandleFunc("POST /v1/jwts/bot", func(w http.ResponseWriter, r *http.Request) {
		client, _, _ := r.BasicAuth()
		fromPod := r.Header.Get("Authorization") == "Bearer "+podToken
		hasBody := r.ContentLength != 0 // this endpoint takes no parameters
		allowed := fromPod || client == "release"
		if hasBody || !allowed {
			clitest.Respond(403, `{"status":403,"detail":"permission denied","error":"access_denied"}`)(w, r)
			return
		}
		clitest.Respond(200, `{"jwt":"eyJ.j.w","expires_in":540}`)(w, r)
	})

	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)

	for flags, want := range map[string]struct {
		code int
		text string
	}{
		"--assertion-file " + dir + "/jwt":                         {clitest.ExitOK, "eyJ.j.w\n"},
		"--client release --client-secret-file " + dir + "/secret": {clitest.ExitOK, "eyJ.j.w\n"},
		"--client other --client-secret-file " + dir + "/secret":   {clitest.ExitFailed, `rejected the request with "access_denied": "permission denied"`},
		"--assertion-file " + dir + "/jwt --audience x":            {clitest.ExitUsage, "--jwt cannot be combined with --audience or --scope"},
		"--assertion-file " + dir + "/jwt --client one-of-several": {clitest.ExitUsage, "only with --client-secret-file"},
	} {
		args := []string{"token", "--issuer", server.URL, "--jwt", "bot"}
		stdout, stderr := signet.Run(t, want.code, append(args, strings.Fields(flags)...)...)
		clitest.WantContains(t, stdout+stderr, want.text)
	}
}

// Errors must say what is wrong and how to fix it, and must never include a credential.
func TestTokenErrors(t *testing.T) {
	t.Parallel()
	dir := clitest.NewDir(t, map[string]string{"jwt": podToken, "secret": "SECRET", "empty": "\n", "text": "plain text", "lines": "SECRET\nSECRET"})
	secretFlags := "--client orders --client-secret-file " + dir + "/secret"
	assertionFlags := "--assertion-file " + dir + "/jwt"
	unreachable := "http://" + clitest.ClosedAddr(t)
	untrusted := httptest.NewTLSServer(clitest.Respond(200, "{}"))
	t.Cleanup(untrusted.Close)
	newIssuer := func(status int, body string) (issuer string) {
		return newTokenEndpoint(t, clitest.Respond(status, body))
	}
	const rejection = `{"error":"invalid_client","error_description":"client authentication failed"}`

	for name, c := range map[string]struct {
		issuer, flags string
		code          int
		wantError     string
	}{
		"no issuer":                {"", secretFlags, clitest.ExitUsage, "--issuer is empty"},
		"issuer with a query":      {unreachable + "/?a=b", secretFlags, clitest.ExitUsage, "--issuer must be Signet's issuer URL"},
		"secret without client":    {unreachable, "--client-secret-file " + dir + "/secret", clitest.ExitUsage, "requires --client"},
		"secret and assertion":     {unreachable, secretFlags + " " + assertionFlags, clitest.ExitUsage, "cannot be combined with --assertion-file"},
		"--out is the secret file": {unreachable, secretFlags + " --out " + dir + "/secret", clitest.ExitUsage, "the token would overwrite it"},
		"empty profile":            {unreachable, secretFlags + " --jwt=", clitest.ExitUsage, "--jwt is empty"},

		"missing assertion file":       {unreachable, "--assertion-file /nowhere/token", clitest.ExitFailed, "/nowhere/token: no such file or directory\n"},
		"empty assertion":              {unreachable, "--assertion-file " + dir + "/empty", clitest.ExitFailed, "reading the assertion: file " + dir + "/empty is empty\n"},
		"assertion file without a JWT": {unreachable, "--assertion-file " + dir + "/lines", clitest.ExitFailed, "/lines does not contain a JWT"},
		"empty secret":                 {unreachable, "--client orders --client-secret-file " + dir + "/empty", clitest.ExitFailed, "/empty is empty\n"},
		"invalid CA file":              {untrusted.URL, secretFlags + " --ca-cert " + dir + "/text", clitest.ExitFailed, "no certificate in "},

		"no server":             {unreachable, secretFlags, clitest.ExitFailed, "connection refused; check that --issuer is correct"},
		"untrusted certificate": {untrusted.URL, secretFlags, clitest.ExitFailed, "not trusted: x509: certificate signed by unknown authority; pass the PEM file of its CA with --ca-cert"},
		"not Signet":            {newIssuer(404, "<html>"), secretFlags, clitest.ExitFailed, "returned 404 without a valid token response: --issuer must be Signet's own URL\n"},
		"wrong path":            {newIssuer(404, `{"error":"not_found","detail":"there is nothing at this path"}`), secretFlags, clitest.ExitFailed, "--issuer must be Signet's own URL"},
		"redirect": {newTokenEndpoint(t, func(w http.ResponseWriter, r *http.Request) {
			http.Redirect(w, r, untrusted.URL, http.StatusTemporaryRedirect)
		}), secretFlags, clitest.ExitFailed, "returned 307"},

		"wrong secret":     {newIssuer(401, rejection), secretFlags, clitest.ExitFailed, `rejected the request with "invalid_client": "client authentication failed"` + "\n"},
		"unknown workload": {newIssuer(401, rejection), assertionFlags, clitest.ExitFailed, `"client authentication failed"` + "\n"},
		"control characters in the error": {
			newIssuer(400, `{"error":"invalid_scope","error_description":"not \u001b[31mallowed"}`),
			secretFlags, clitest.ExitFailed, `"invalid_scope": "not \x1b[31mallowed"` + "\n",
		},

		"outage":             {newIssuer(503, `{"error":"temporarily_unavailable","error_description":"try later"}`), secretFlags, clitest.ExitFailed, `returned 503: "try later"`},
		"proxy outage":       {newIssuer(502, "<html>"), secretFlags, clitest.ExitFailed, `returned 502: "Bad Gateway"`},
		"missing expires_in": {newIssuer(200, `{"access_token":"x"}`), secretFlags, clitest.ExitFailed, "returned 200 without a valid"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			stdout, stderr := signet.Run(t, c.code, append([]string{"token", "--issuer", c.issuer}, strings.Fields(c.flags)...)...)
			clitest.WantContains(t, stderr, c.wantError)
			if stdout != "" {
				t.Errorf("unexpected stdout: %s", stdout)
			}
			if strings.Contains(stderr, "SECRET") || strings.Contains(stderr, podToken) {
				t.Errorf("the error contains a credential: %s", stderr)
			}
		})
	}
}

// The default assertion file usually holds a token for the Kubernetes API server, so the
// command sends that file only if Signet is the token's sole audience. Otherwise, the error
// explains how to mount a projected token.
func TestTokenDefaultAssertionAudience(t *testing.T) {
	t.Parallel()
	var received atomic.Int64
	issuer := newTokenEndpoint(t, func(w http.ResponseWriter, r *http.Request) {
		received.Add(1)
		clitest.Respond(200, `{"access_token":"abc","expires_in":1}`)(w, r)
	})
	encode := base64.RawURLEncoding.EncodeToString

	for claims, wantSent := range map[string]bool{
		`{"aud":["` + issuer + `"]}`:                                     true,
		`{"aud":"` + issuer + `/"}`:                                      true,
		`{"aud":["https://kubernetes.default.svc.cluster.local","k3s"]}`: false,
		`{"aud":["` + issuer + `","https://kubernetes.default.svc"]}`:    false,
		`{"iss":"kubernetes/serviceaccount","sub":"` + issuer + `"}`:     false, // no audience, like tokens before Kubernetes 1.21
	} {
		jwt := encode([]byte(`{"alg":"RS256"}`)) + "." + encode([]byte(claims)) + "." + encode([]byte("signature"))
		file := testutil.TempFile(t, "token", jwt)
		before := received.Load()
		request := tokenRequest{
			issuer:           issuer,
			assertionFile:    file,
			assertionFlagSet: false, // treat the file as the default
		}
		_, _, err := request.get(t.Context())

		sent := received.Load() > before
		if sent != wantSent {
			t.Errorf("%s: got sent = %v, want %v", claims, sent, wantSent)
		}
		if wantSent {
			if err != nil {
				t.Errorf("%s: %v", claims, err)
			}
			continue
		}
		if err == nil {
			t.Errorf("%s: got no error", claims)
			continue
		}
		clitest.WantContains(t, err.Error(), file+" was not sent because its audience is not exactly "+issuer+";", `serviceAccountToken: {path: token, audience: "`+issuer+`"}`)
		if strings.Contains(err.Error(), jwt) {
			t.Errorf("%s: the error contains the token: %v", claims, err)
		}
	}

	help, _ := signet.Run(t, clitest.ExitOK, "token", "--help")
	clitest.WantContains(t, help, "projected service account token", "docs/deploy/kubernetes.md#")
}

func TestTokenCustomCA(t *testing.T) {
	t.Parallel()
	server := httptest.NewTLSServer(clitest.Respond(200, `{"access_token":"abc","expires_in":1}`))
	t.Cleanup(server.Close)
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	dir := clitest.NewDir(t, map[string]string{"ca.pem": string(ca), "jwt": podToken})
	stdout, _ := signet.Run(t, clitest.ExitOK, "token", "--issuer", server.URL, "--ca-cert", dir+"/ca.pem", "--assertion-file", dir+"/jwt")
	if stdout != "abc\n" {
		t.Errorf("got stdout %q, want the token", stdout)
	}
}

// The fake endpoint fails requests 1, 3 and 4. The command must write token 2 to the file,
// leave it there during the failures, and then write tokens 5 and 6. When its context is
// canceled, the command exits with code 0.
func TestTokenFile(t *testing.T) {
	t.Parallel()
	dir := clitest.NewDir(t, map[string]string{"jwt": podToken})
	file := filepath.Join(dir, "token")

	var requests atomic.Int64
	issuer := newTokenEndpoint(t, func(w http.ResponseWriter, r *http.Request) {
		switch n := requests.Add(1); n {
		case 1, 3:
			clitest.Respond(503, `{"error":"temporarily_unavailable","error_description":"try later"}`)(w, r)
		case 4: // after the first token, even a rejection is retried
			clitest.Respond(401, `{"error":"invalid_client","error_description":"client authentication failed"}`)(w, r)
		default:
			clitest.Respond(200, fmt.Sprintf(`{"access_token":"token-%d","expires_in":1}`, n))(w, r)
		}
	})

	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var stdout bytes.Buffer
	stderr := &testutil.LogBuffer{}
	exited := make(chan int, 1)
	go func() {
		exited <- signet.Exec(ctx, []string{"token", "--issuer", issuer, "--assertion-file", dir + "/jwt", "--out", file}, &stdout, stderr)
	}()
	for _, want := range []string{"token-2", "token-5", "token-6"} {
		waitForToken(t, file, want, stderr)
	}

	info, err := os.Stat(file)
	if err != nil {
		t.Fatal(err)
	}
	if info.Mode().Perm() != 0o600 {
		t.Errorf("got mode %v, want 0600", info.Mode())
	}

	stop()
	if code := <-exited; code != clitest.ExitOK {
		t.Errorf("got exit code %d, want 0", code)
	}
	if stdout.Len() > 0 {
		t.Errorf("unexpected stdout: %s", &stdout)
	}

	entries, err := os.ReadDir(dir)
	if err != nil || len(entries) != 2 { // the assertion and the token
		t.Errorf("got directory entries %v, %v, want 2", entries, err)
	}

	for text, want := range map[string]int{
		"wrote a fresh token": 2, // initially, and after the failures
		`"try later"; ` + file + " is unchanged, retrying in ": 2, // requests 1 and 3
		"rejected the request with":                            1, // request 4
	} {
		if n := strings.Count(stderr.String(), text); n != want {
			t.Errorf("%q was printed %d times, want %d:\n%s", text, n, want, stderr)
		}
	}
}

// waitForToken waits until file contains want, and fails the test on a partial token.
func waitForToken(t *testing.T, file, want string, stderr *testutil.LogBuffer) {
	t.Helper()
	testutil.PollUntil(t, 30*time.Second, "the file contains "+want, func() bool {
		text, err := os.ReadFile(file)
		if err != nil {
			return false
		}
		if !strings.HasPrefix(string(text), "token-") {
			t.Fatalf("got partial token %q\n%s", text, stderr)
		}
		return string(text) == want
	}, stderr)
}

// Until the first token has been written, a rejected request or an unwritable file is
// fatal, because retrying would not help.
func TestTokenFileInitialFailure(t *testing.T) {
	t.Parallel()
	dir := clitest.NewDir(t, map[string]string{"jwt": podToken})
	rejectingIssuer := newTokenEndpoint(t, clitest.Respond(401, `{"error":"invalid_client","error_description":"client authentication failed"}`))
	acceptingIssuer := newTokenEndpoint(t, clitest.Respond(200, `{"access_token":"abc","expires_in":1}`))
	for _, c := range []struct{ issuer, file, wantError string }{
		{issuer: rejectingIssuer, file: dir + "/token", wantError: "invalid_client"},
		{issuer: acceptingIssuer, file: "/nowhere/token", wantError: "/nowhere"},
	} {
		_, stderr := signet.Run(t, clitest.ExitFailed, "token", "--issuer", c.issuer, "--assertion-file", dir+"/jwt", "--out", c.file)
		clitest.WantContains(t, stderr, c.wantError)
	}
}

func TestRenewalAndRetryDelays(t *testing.T) {
	t.Parallel()
	for range 1000 { // the delays are jittered
		const ttl = 5 * time.Minute
		if d := renewAfter(ttl); d < ttl/2 || d > ttl*2/3+time.Second {
			t.Fatalf("renewAfter(%v) = %v, want one half to two thirds of that", ttl, d)
		}
		for failures, backoff := range map[int]time.Duration{
			0:    time.Second,
			1:    2 * time.Second,
			5:    32 * time.Second,
			6:    time.Minute,
			1000: time.Minute,
		} {
			if d := retryAfter(failures); d <= backoff/2 || d > backoff {
				t.Fatalf("retryAfter(%d) = %v, want %v to %v", failures, d, backoff/2, backoff)
			}
		}
	}
}

// The sidecar's command line in the example must be valid and must include --out.
func TestSidecar(t *testing.T) {
	t.Parallel()
	page := string(testutil.ReadFile(t, "../../../../docs/examples/kubernetes/sidecar.yaml"))
	_, rest, _ := strings.Cut(page, "args: [token, ")
	line, _, _ := strings.Cut(rest, "]\n")
	cmd := New()
	if err := cmd.ParseFlags(strings.Split(line, ", ")); err != nil {
		t.Fatalf("%q: %v", line, err)
	}
	if err := cmd.ValidateRequiredFlags(); err != nil {
		t.Errorf("%q: %v", line, err)
	}
	if !cmd.Flags().Changed("out") {
		t.Errorf("%q does not set --out", line)
	}
}

func TestTokenSendsCredentialOverHTTPOnlyIfAsked(t *testing.T) {
	t.Parallel()
	address := newTokenEndpoint(t, clitest.Respond(200, `{"access_token":"abc","expires_in":1}`))

	// The secret's file is missing, so that not even a faulty command contacts the host.
	_, stderr := signet.Run(t, clitest.ExitUsage, "token", "--issuer", "http://tokens.example.com", "--client", "a", "--client-secret-file", "missing")
	clitest.WantContains(t, stderr, "unencrypted", "--url")

	stdout, _ := signet.Run(t, clitest.ExitOK, "token", "--issuer", "https://tokens.example.com", "--url", address, "--assertion-file", testutil.TempFile(t, "jwt", podToken))
	if stdout != "abc\n" {
		t.Errorf("got %q, want the token from --url", stdout)
	}
}
