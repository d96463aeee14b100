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
	"signet/testutil/filetest"
	"signet/testutil/logtest"
	"signet/testutil/polltest"
)

// podToken stands for the token of a pod's service account, by which a workload proves who it is.
const podToken = "eyJ.ASSERTION.x"

// newTokenEndpoint starts a server that answers at /oauth2/token, and returns its URL: the issuer.
func newTokenEndpoint(t *testing.T, answer http.HandlerFunc) string {
	t.Helper()
	mux := http.NewServeMux()
	mux.HandleFunc("POST /oauth2/token", answer)
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	return server.URL
}

// TestTokenProvesTheWorkload gets tokens with an assertion and with a secret. The token endpoint
// must receive the secret in the Authorization header, and the assertion in the form. Each row has
// the whole text that it must receive: the user and the password of the header, and then the form.
func TestTokenProvesTheWorkload(t *testing.T) {
	t.Parallel()
	dir := clitest.NewDir(t, map[string]string{"jwt": podToken + "\n", "secret": "s%c:ret\n"})
	received := make(chan string, 1)
	issuer := newTokenEndpoint(t, func(w http.ResponseWriter, r *http.Request) {
		user, password, _ := r.BasicAuth()
		if err := r.ParseForm(); err != nil {
			t.Error(err)
		}
		received <- fmt.Sprintf("%s:%s %s", user, password, r.PostForm.Encode())
		clitest.Answers(200, `{"access_token":"eyJ.a.b","token_type":"Bearer","expires_in":300}`)(w, r)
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
			t.Errorf("%v: stdout %q, stderr %q", c.flags, stdout, stderr)
		}
		if got := <-received; got != c.want {
			t.Errorf("%v: the endpoint received\n%s, want\n%s", c.flags, got, c.want)
		}
	}
}

// TestTokenFromAnAnswer: the file of the assertion may have the whole answer of the platform, as GitHub gives it. Of
// two JWTs, none may be sent.
func TestTokenFromAnAnswer(t *testing.T) {
	t.Parallel()
	const jwt = "eyJhbGciOiJSUzI1NiJ9.eyJzdWIiOiJhIn0.c2ln"
	dir := clitest.NewDir(t, map[string]string{"one": `{"count":1,"value":"` + jwt + `"}`, "two": jwt + "\n" + strings.Replace(jwt, "c2ln", "c2lo", 1)})
	received := make(chan string, 1)
	issuer := newTokenEndpoint(t, func(w http.ResponseWriter, r *http.Request) {
		received <- r.PostFormValue("client_assertion")
		clitest.Answers(200, `{"access_token":"eyJ.a.b","token_type":"Bearer","expires_in":300}`)(w, r)
	})
	signet.Run(t, clitest.ExitOK, "token", "--issuer", issuer, "--assertion-file", dir+"/one")
	if got := <-received; got != jwt {
		t.Errorf("the endpoint received %q, want %q", got, jwt)
	}
	_, stderr := signet.Run(t, clitest.ExitFailed, "token", "--issuer", issuer, "--assertion-file", dir+"/two")
	clitest.WantTexts(t, stderr, "2 JWTs, and none was sent")
}

// TestTokenForAnotherServer gets a JWT for another server with --jwt. The fake Signet accepts two
// callers: the pod, which authenticates by podToken, and the client "release", which has a secret.
// The fake refuses all other clients.
func TestTokenForAnotherServer(t *testing.T) {
	t.Parallel()
	dir := clitest.NewDir(t, map[string]string{"jwt": podToken, "secret": "s"})
	mux := http.NewServeMux()
	mux.HandleFunc("POST /v1/jwts/bot", func(w http.ResponseWriter, r *http.Request) {
		client, _, _ := r.BasicAuth()
		isPod := r.Header.Get("Authorization") == "Bearer "+podToken
		hasBody := r.ContentLength != 0 // this endpoint takes no parameters
		isAllowed := isPod || client == "release"
		if hasBody || !isAllowed {
			clitest.Answers(403, `{"status":403,"detail":"not yours","error":"access_denied"}`)(w, r)
			return
		}
		clitest.Answers(200, `{"jwt":"eyJ.j.w","expires_in":540}`)(w, r)
	})
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	for flags, want := range map[string]struct {
		code int
		text string
	}{
		"--assertion-file " + dir + "/jwt":                         {clitest.ExitOK, "eyJ.j.w\n"},
		"--client release --client-secret-file " + dir + "/secret": {clitest.ExitOK, "eyJ.j.w\n"},
		"--client other --client-secret-file " + dir + "/secret":   {clitest.ExitFailed, `refused with "access_denied": "not yours"`},
		"--assertion-file " + dir + "/jwt --audience x":            {clitest.ExitUsage, "--jwt goes with neither --audience nor --scope"},
		"--assertion-file " + dir + "/jwt --client one-of-several": {clitest.ExitUsage, "only beside --client-secret-file"},
	} {
		args := []string{"token", "--issuer", server.URL, "--jwt", "bot"}
		stdout, stderr := signet.Run(t, want.code, append(args, strings.Fields(flags)...)...)
		clitest.WantTexts(t, stdout+stderr, want.text)
	}
}

// TestTokenSaysWhatIsWrong gives flags and files that are wrong, and uses servers that refuse the
// request, do not answer, or are not Signet. The error must say what is wrong and what to do. It
// must never have a credential.
func TestTokenSaysWhatIsWrong(t *testing.T) {
	t.Parallel()
	dir := clitest.NewDir(t, map[string]string{"jwt": podToken, "secret": "SECRET", "empty": "\n", "text": "no JWT"})
	bySecret := "--client orders --client-secret-file " + dir + "/secret"
	byAssertion := "--assertion-file " + dir + "/jwt"
	closed := httptest.NewServer(http.NotFoundHandler())
	closed.Close()
	untrusted := httptest.NewTLSServer(clitest.Answers(200, "{}"))
	t.Cleanup(untrusted.Close)
	serving := func(status int, body string) (issuer string) {
		return newTokenEndpoint(t, clitest.Answers(status, body))
	}
	const refusal = `{"error":"invalid_client","error_description":"client authentication failed"}`

	for name, c := range map[string]struct {
		issuer, flags string
		code          int
		wantError     string
	}{
		"no issuer":              {"", bySecret, clitest.ExitUsage, "--issuer must be the URL"},
		"an issuer with a query": {"https://x/?a=b", bySecret, clitest.ExitUsage, "--issuer must be the URL"},
		"a secret alone":         {closed.URL, "--client-secret-file " + dir + "/secret", clitest.ExitUsage, "belongs to a --client"},
		"two proofs":             {closed.URL, bySecret + " " + byAssertion, clitest.ExitUsage, "takes the place of --assertion-file"},
		"the secret's file":      {closed.URL, bySecret + " --out " + dir + "/secret", clitest.ExitUsage, "the token would replace it"},
		"an empty profile":       {closed.URL, bySecret + " --jwt=", clitest.ExitUsage, "--jwt is empty: name one of the configuration's jwts"},

		"no assertion":    {closed.URL, "--assertion-file /nowhere/token", clitest.ExitFailed, "/nowhere/token: no such file or directory; name another file with --assertion-file"},
		"an empty secret": {closed.URL, "--client orders --client-secret-file " + dir + "/empty", clitest.ExitFailed, "/empty is empty"},
		"no authority":    {untrusted.URL, bySecret + " --ca-cert " + dir + "/text", clitest.ExitFailed, "no certificate in "},

		"no server":                 {closed.URL, bySecret, clitest.ExitFailed, "connection refused; see whether --issuer is right"},
		"an untrusted certificate":  {untrusted.URL, bySecret, clitest.ExitFailed, "not trusted: x509: certificate signed by unknown authority; name the file of its authority with --ca-cert"},
		"a server that is not ours": {serving(404, "<html>"), bySecret, clitest.ExitFailed, "answered 404, and not as a token endpoint does: --issuer must be Signet's own URL"},
		"another path of Signet's":  {serving(404, `{"error":"not_found","detail":"there is nothing at this path"}`), bySecret, clitest.ExitFailed, "--issuer must be Signet's own URL"},
		"a redirect": {newTokenEndpoint(t, func(w http.ResponseWriter, r *http.Request) {
			http.Redirect(w, r, untrusted.URL, http.StatusTemporaryRedirect)
		}), bySecret, clitest.ExitFailed, "answered 307"},

		"a wrong secret":      {serving(401, refusal), bySecret, clitest.ExitFailed, `refused with "invalid_client": "client authentication failed"; see the client's entry`},
		"an unknown workload": {serving(401, refusal), byAssertion, clitest.ExitFailed, "and whether it is this workload's"},
		"a scope that is not allowed, with control characters": {
			serving(400, `{"error":"invalid_scope","error_description":"not \u001b[31mallowed"}`),
			bySecret, clitest.ExitFailed, `"invalid_scope": "not \x1b[31mallowed"; see the client's entry`,
		},

		"an outage":              {serving(503, `{"error":"temporarily_unavailable","error_description":"try later"}`), bySecret, clitest.ExitFailed, `answered 503: "try later"`},
		"a proxy's outage":       {serving(502, "<html>"), bySecret, clitest.ExitFailed, `answered 502: "Bad Gateway"`},
		"a token without an end": {serving(200, `{"access_token":"x"}`), bySecret, clitest.ExitFailed, "answered 200, and not as"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			stdout, stderr := signet.Run(t, c.code, append([]string{"token", "--issuer", c.issuer}, strings.Fields(c.flags)...)...)
			clitest.WantTexts(t, stderr, c.wantError)
			if stdout != "" {
				t.Errorf("stdout: %s", stdout)
			}
			if strings.Contains(stderr, "SECRET") || strings.Contains(stderr, podToken) {
				t.Errorf("the error has a credential: %s", stderr)
			}
		})
	}
}

// TestTokenForTheAPIServer puts tokens into the default file of assertions. Kubernetes writes a
// token for its own API server there. The command must send a token from this file only if Signet
// is its only audience. Otherwise it must fail, and say how a pod gets a token for Signet.
func TestTokenForTheAPIServer(t *testing.T) {
	t.Parallel()
	var received atomic.Int64
	issuer := newTokenEndpoint(t, func(w http.ResponseWriter, r *http.Request) {
		received.Add(1)
		clitest.Answers(200, `{"access_token":"abc","expires_in":1}`)(w, r)
	})
	encode := base64.RawURLEncoding.EncodeToString
	for claims, wantSent := range map[string]bool{
		`{"aud":["` + issuer + `"]}`:                                     true,
		`{"aud":"` + issuer + `/"}`:                                      true,
		`{"aud":["https://kubernetes.default.svc.cluster.local","k3s"]}`: false,
		`{"aud":["` + issuer + `","https://kubernetes.default.svc"]}`:    false,
		`{"iss":"kubernetes/serviceaccount","sub":"` + issuer + `"}`:     false, // as before Kubernetes 1.21, without an audience
	} {
		jwt := encode([]byte(`{"alg":"RS256"}`)) + "." + encode([]byte(claims)) + "." + encode([]byte("signature"))
		file := filetest.New(t, "token", jwt)
		before := received.Load()
		request := tokenRequest{
			issuer:         issuer,
			assertionFile:  file,
			assertionGiven: false, // so this file counts as the default one
		}
		_, _, err := request.get(t.Context())
		sent := received.Load() > before
		if sent != wantSent {
			t.Errorf("%s: sent: %v, want %v", claims, sent, wantSent)
		}
		if wantSent {
			if err != nil {
				t.Errorf("%s: %v", claims, err)
			}
			continue
		}
		if err == nil {
			t.Errorf("%s: no error", claims)
			continue
		}
		clitest.WantTexts(t, err.Error(), file+" is not for "+issuer+", and was not sent", `serviceAccountToken: {path: token, audience: "`+issuer+`"}`)
		if strings.Contains(err.Error(), jwt) {
			t.Errorf("%s: the error has the token: %v", claims, err)
		}
	}
	help, _ := signet.Run(t, clitest.ExitOK, "token", "--help")
	clitest.WantTexts(t, help, "serviceAccountToken: {path: token, audience:")
}

// TestTokenTrustsAnAuthority gets a token from a server whose certificate is only trusted because
// of --ca-cert.
func TestTokenTrustsAnAuthority(t *testing.T) {
	t.Parallel()
	server := httptest.NewTLSServer(clitest.Answers(200, `{"access_token":"abc","expires_in":1}`))
	t.Cleanup(server.Close)
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	dir := clitest.NewDir(t, map[string]string{"ca.pem": string(ca), "jwt": podToken})
	stdout, _ := signet.Run(t, clitest.ExitOK, "token", "--issuer", server.URL, "--ca-cert", dir+"/ca.pem", "--assertion-file", dir+"/jwt")
	if stdout != "abc\n" {
		t.Errorf("stdout: %q", stdout)
	}
}

// TestTokenFile keeps a token in a file. The server answers the 1st, 3rd and 4th request with an
// error. So the file must first get the token of the 2nd answer, keep it during the failures, and
// then get the tokens of the 5th and 6th answer. At the end, a signal must end the command with
// exit code 0.
func TestTokenFile(t *testing.T) {
	t.Parallel()
	dir := clitest.NewDir(t, map[string]string{"jwt": podToken})
	file := filepath.Join(dir, "token")
	var requests atomic.Int64
	issuer := newTokenEndpoint(t, func(w http.ResponseWriter, r *http.Request) {
		switch n := requests.Add(1); n {
		case 1, 3:
			clitest.Answers(503, `{"error":"temporarily_unavailable","error_description":"try later"}`)(w, r)
		case 4: // after the first token even a refusal does not end the command
			clitest.Answers(401, `{"error":"invalid_client","error_description":"no"}`)(w, r)
		default:
			clitest.Answers(200, fmt.Sprintf(`{"access_token":"token-%d","expires_in":1}`, n))(w, r)
		}
	})
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var stdout bytes.Buffer
	stderr := &logtest.Buffer{}
	ended := make(chan int, 1)
	go func() {
		ended <- signet.Exec(ctx, []string{"token", "--issuer", issuer, "--assertion-file", dir + "/jwt", "--out", file}, &stdout, stderr)
	}()
	for _, want := range []string{"token-2", "token-5", "token-6"} {
		waitForToken(t, file, want, stderr)
	}
	info, err := os.Stat(file)
	if err != nil {
		t.Fatal(err)
	}
	if info.Mode().Perm() != 0o600 {
		t.Errorf("the file has mode %v", info.Mode())
	}
	stop()
	if code := <-ended; code != clitest.ExitOK {
		t.Errorf("exit code %d", code)
	}
	if stdout.Len() > 0 {
		t.Errorf("stdout: %s", &stdout)
	}
	left, err := os.ReadDir(dir)
	if err != nil || len(left) != 2 { // the assertion and the token
		t.Errorf("the directory has %v, %v", left, err)
	}
	for text, want := range map[string]int{
		"has a fresh token": 2, // the first, and the one after the failures
		`"try later"; ` + file + " stays as it is, and the next try is in ": 2, // the 1st and the 3rd answer
		"refused with": 1, // the 4th answer
	} {
		if n := strings.Count(stderr.String(), text); n != want {
			t.Errorf("%q is there %d times, want %d:\n%s", text, n, want, stderr)
		}
	}
}

// waitForToken waits until the file has the token want. Until then the file may be missing or have
// another token, but never a part of one.
func waitForToken(t *testing.T, file, want string, stderr *logtest.Buffer) {
	t.Helper()
	polltest.Until(t, 30*time.Second, "the file has "+want, func() bool {
		text, err := os.ReadFile(file)
		if err != nil {
			return false
		}
		if !strings.HasPrefix(string(text), "token-") {
			t.Fatalf("the file has %q\n%s", text, stderr)
		}
		return string(text) == want
	}, stderr)
}

// TestTokenFileNeedsABeginning starts the command with a server that refuses the first request, and
// then with a file that cannot be written. Waiting would not help in these cases, so the command
// must end at once.
func TestTokenFileNeedsABeginning(t *testing.T) {
	t.Parallel()
	dir := clitest.NewDir(t, map[string]string{"jwt": podToken})
	refuses := newTokenEndpoint(t, clitest.Answers(401, `{"error":"invalid_client","error_description":"no"}`))
	grants := newTokenEndpoint(t, clitest.Answers(200, `{"access_token":"abc","expires_in":1}`))
	for _, c := range []struct{ issuer, file, wantError string }{
		{issuer: refuses, file: dir + "/token", wantError: "invalid_client"},
		{issuer: grants, file: "/nowhere/token", wantError: "/nowhere"},
	} {
		_, stderr := signet.Run(t, clitest.ExitFailed, "token", "--issuer", c.issuer, "--assertion-file", dir+"/jwt", "--out", c.file)
		clitest.WantTexts(t, stderr, c.wantError)
	}
}

// TestTokenTimes checks the two random times of the command. A token must be renewed after a half
// to two thirds of its life. The longest pause after a failure must double with each failure, up to
// a minute, and the pause must be a half to the whole of it.
func TestTokenTimes(t *testing.T) {
	t.Parallel()
	for range 1000 { // the times are random
		const ttl = 5 * time.Minute
		if d := renewAfter(ttl); d < ttl/2 || d > ttl*2/3+time.Second {
			t.Fatalf("a token of %v is renewed after %v", ttl, d)
		}
		for failures, longest := range map[int]time.Duration{
			0:    time.Second,
			1:    2 * time.Second,
			5:    32 * time.Second,
			6:    time.Minute,
			1000: time.Minute,
		} {
			if d := retryAfter(failures); d <= longest/2 || d > longest {
				t.Fatalf("after %d failures the next try is in %v, want %v to %v", failures, d, longest/2, longest)
			}
		}
	}
}

// TestSidecar parses the command line of the pod in docs/kubernetes.md. The command must accept its
// flags, and write a file.
func TestSidecar(t *testing.T) {
	t.Parallel()
	page := string(filetest.Read(t, "../../../../docs/kubernetes.md"))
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
		t.Errorf("%q writes no file", line)
	}
}
