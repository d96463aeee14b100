package tokencmd

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/go-jose/go-jose/v4"
	"github.com/redis/go-redis/v9"

	"signet/admin/tokencheck"
	"signet/clients"
	"signet/cmd/signet/internal/cli"
	"signet/cmd/signet/internal/clitest"
	"signet/httpapi"
	"signet/internal/jws"
	"signet/issuer"
	"signet/refresh"
	"signet/refresh/refreshtest"
	"signet/signer"
	"signet/signer/signertest"
	"signet/testutil"
)

const (
	checkIssuer = "https://example.com" // a name in httptest's certificate
	checkAPI    = "https://api.example.com"
	allKeysPath = "/.well-known/jwks-all.json"
	keysPath    = "/.well-known/jwks.json"
	verifyPath  = "/v1/verify"
)

type (
	claims   = map[string]any
	handlers = map[string]http.Handler // by path
)

// A checkFixture serves the real /v1/verify, with a fake Vault. The tokens of the subject
// "revoked" are revoked.
type checkFixture struct {
	vault, former *signertest.Fake
	routes        handlers
	sent          atomic.Int32 // requests with an Authorization header
}

func newCheckFixture(t *testing.T) *checkFixture {
	t.Helper()
	rings := []signertest.Ring{{Name: "ES256"}, {Name: "EdDSA", Algorithm: signer.EdDSA}, {Name: "HS256", Algorithm: signer.HS256}}
	if jws.Unavailable("ML-DSA-44") == nil {
		rings = append(rings, signertest.Ring{Name: "ML-DSA-44", Algorithm: "ML-DSA-44"})
	}
	f := &checkFixture{vault: signertest.New(rings...), former: signertest.New(signertest.Ring{Name: "former"})}
	logger := slog.New(slog.DiscardHandler)
	client := redis.NewClient(&redis.Options{Addr: miniredis.RunT(t).Addr()})
	t.Cleanup(func() { _ = client.Close() })
	sessions := refreshtest.New(refresh.Config{Redis: client, Keys: refreshtest.NewKeys(), Timeout: time.Minute, Logger: logger})
	if _, _, err := sessions.RevokeAll(t.Context(), refresh.Owner{Subject: "revoked"}); err != nil {
		t.Fatal(err)
	}
	registry, err := clients.Open(clients.Config{Path: testutil.TempFile(t, "clients.yaml", "clients: [{id: orders}]"), Logger: logger})
	if err != nil {
		t.Fatal(err)
	}
	service := issuer.New(issuer.Config{
		Signer:   signer.New(signer.Config{Keys: f.vault, Backend: f.vault, Issuer: checkIssuer, ClockSkew: time.Minute}),
		Sessions: sessions,
		Clients:  registry,
	})
	formerKey, err := json.Marshal(jose.JSONWebKey{KeyID: "2021", Key: f.former.Key("former", 1).Public})
	if err != nil {
		t.Fatal(err)
	}
	keys := clitest.Respond(http.StatusOK, strings.Replace(string(f.vault.JWKS()), "[", "["+string(formerKey)+",", 1))
	api := httpapi.New(httpapi.Config{Issuer: checkIssuer, Service: service, Deadline: time.Minute, Logger: logger})
	f.routes = handlers{allKeysPath: keys, keysPath: keys, verifyPath: api.Public()}
	return f
}

// server returns an unstarted server in which the given handlers replace the usual ones.
func (f *checkFixture) server(t *testing.T, replaced handlers) *httptest.Server {
	t.Helper()
	routes := maps.Clone(f.routes)
	maps.Copy(routes, replaced)
	f.sent.Store(0)
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "" {
			f.sent.Add(1)
		}
		if routes[r.URL.Path] == nil {
			t.Errorf("unexpected request for %s", r.URL)
			return
		}
		routes[r.URL.Path].ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)
	return server
}

// payloadWith returns valid claims with the given changes. A nil value removes a claim.
func payloadWith(changes claims) string {
	now := time.Now().Unix()
	all := claims{"iss": checkIssuer, "sub": "orders", "aud": checkAPI, "exp": now + 900, "nbf": now - 900, "iat": now - 900, "jti": "j", "client_id": "orders", "scope": "a b"}
	maps.Copy(all, changes)
	maps.DeleteFunc(all, func(_ string, value any) bool { return value == nil })
	text, _ := json.Marshal(all) // cannot fail for these types
	return string(text)
}

func headerWith(alg, kid string) string {
	return fmt.Sprintf(`{"alg":%q,"kid":%q,"typ":"at+jwt"}`, alg, kid)
}

func (f *checkFixture) sign(alg string, changes claims) string {
	return f.vault.Compact(alg, 1, headerWith(alg, f.vault.Key(alg, 1).KID), payloadWith(changes))
}

// runCheck passes input on standard input, and returns stdout and stderr together.
func runCheck(t *testing.T, wantCode int, input string, args ...string) string {
	t.Helper()
	var out strings.Builder
	root := signet()
	root.SetIn(strings.NewReader(input))
	if code := cli.Run(t.Context(), root, append([]string{"token", "check"}, args...), &out, &out); code != wantCode {
		t.Fatalf("got exit code %d, want %d:\n%s", code, wantCode, &out)
	}
	return out.String()
}

func TestCheckFindsTheCause(t *testing.T) {
	f := newCheckFixture(t)
	es := func(changes claims) string { return f.sign("ES256", changes) }
	altered := func(token string) string {
		parts := strings.Split(token, ".")
		return parts[0] + "." + base64.RawURLEncoding.EncodeToString([]byte(payloadWith(claims{"sub": "admin"}))) + "." + parts[2]
	}
	withHeader := func(ring, header string) string { return f.vault.Compact(ring, 1, header, payloadWith(nil)) }
	verifyReturns := func(status int, name, value string) handlers {
		return handlers{verifyPath: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set(name, value)
			w.WriteHeader(status)
		})}
	}
	valid, kid, now := es(nil), f.vault.Key("ES256", 1).KID, time.Now().Unix()
	noKeys, blocked := clitest.Respond(http.StatusOK, `{"keys":[]}`), clitest.Respond(http.StatusForbidden, `{"keys":[]}`)
	type testCase struct {
		token, flags string
		routes       handlers
		code         int
		// want has a character for each of issuer, key, signature, time, audience, scope,
		// binding and revocation: + for passed, x for failed and . for not checked.
		want, text string
		notSent    bool
		inLog      bool // whether the output points to Signet's log
	}
	cases := map[string]testCase{
		"valid":                 {token: valid, flags: "--audience " + checkAPI + " --scope a --scope b", want: "++++++++"},
		"own audience":          {token: valid, want: "++++..++"},
		"EdDSA":                 {token: f.sign("EdDSA", nil), want: "++++..++"},
		"typ JWT":               {token: withHeader("ES256", `{"alg":"ES256","typ":"JWT","kid":"`+kid+`"}`), want: "++++..++"},
		"audience with a slash": {token: valid, flags: "--audience " + checkAPI + "/", want: "+++++.++", text: "trailing slash"},
		"within the leeway":     {token: es(claims{"nbf": now + 115}), want: "+++x..++", text: "locally may not"},

		"other issuer":            {token: es(claims{"iss": "other"}), code: 3, want: "x+++..+.", text: `got "other", want "` + checkIssuer, notSent: true},
		"issuer with a slash":     {token: es(claims{"iss": checkIssuer + "/"}), code: 3, want: "x+++..+.", text: "trailing slash", notSent: true},
		"no typ":                  {token: withHeader("ES256", `{"alg":"ES256","kid":"`+kid+`"}`), code: 3, want: "x+++..+.", text: "got typ"},
		"no audience":             {token: es(claims{"aud": nil}), code: 3, want: "x+++..+.", text: "lacks aud", notSent: true},
		"unknown key":             {token: withHeader("ES256", headerWith("ES256", "gone")), code: 3, want: "+x.+..+.", text: kid},
		"former issuer":           {token: f.former.Compact("former", 1, headerWith("ES256", "2021"), payloadWith(nil)), code: 3, want: "+x++..+.", text: "former issuer's key"},
		"altered":                 {token: altered(valid), code: 3, want: "++x+..+.", text: "not a valid ES256 signature"},
		"truncated":               {token: valid[:len(valid)-2], code: 3, want: "++x+..+.", text: "84 characters"},
		"last character changed":  {token: valid[:len(valid)-1] + "B", code: 3, want: "++x+..+.", text: "well-formed"},
		"alg none":                {token: withHeader("ES256", headerWith("none", kid)), code: 3, want: "++x+..+.", text: `got alg "none"`},
		"HS256 with a public key": {token: withHeader("HS256", headerWith("HS256", kid)), code: 3, want: "++x+..+."},
		"expired":                 {token: es(claims{"exp": 1700000000}), code: 3, want: "+++x..+.", text: "expired at 2023-11-14 22:13:20 UTC, and it is now"},
		"exp as a string":         {token: es(claims{"exp": "soon"}), code: 3, want: "+++x..+.", text: "not a time"},
		"not yet valid":           {token: es(claims{"nbf": now + 800}), code: 3, want: "+++x..+.", text: "not valid before"},
		"other audience":          {token: valid, flags: "--audience billing", code: 3, want: "++++x.+.", text: `got ["` + checkAPI + `"], want "billing"`},
		"missing scope":           {token: valid, flags: "--scope a --scope c", code: 3, want: "++++.x++", text: `got "a b", want "a c"`},
		"removed client":          {token: es(claims{"client_id": "gone"}), code: 3, want: "++++..+x", text: "disabled or removed", inLog: true},
		"revoked":                 {token: es(claims{"sub": "revoked"}), code: 3, want: "++++..+x", text: "probably revoked", inLog: true},
		"refresh token":           {token: "sgr_" + strings.Repeat("s", 60), code: 3, text: "refresh token", notSent: true},
		"error response":          {token: `{"error_description":"no such client","error":"invalid_client"}`, code: 3, text: "invalid_client (no such client)", notSent: true},
		"unsupported header":      {token: withHeader("ES256", `{"alg":"ES256","crit":[]}`), code: 3, text: "malformed", notSent: true},

		// A user may give either Signet's URL or the platform's as --issuer.
		"platform's JWT":                    {token: es(claims{"iss": "https://gitlab.com"}), code: 3, want: "x+++..+.", text: "signet client match", notSent: true},
		"platform's JWT and issuer":         {token: es(claims{"client_id": nil}), code: 3, want: "x+++..+.", text: "signet client match"},
		"platform's JWT and issuer, no typ": {token: withHeader("ES256", `{"alg":"ES256","kid":"`+kid+`"}`), code: 3, want: "x+++..+.", text: "signet client match"},

		"HS256":           {token: f.sign("HS256", nil), want: "++++..++", text: "confirmed by /v1/verify"},
		"HS256, altered":  {token: altered(f.sign("HS256", nil)), routes: handlers{allKeysPath: noKeys, keysPath: noKeys}, code: 3, want: "+..+..+.", text: "keys are secret", inLog: true},
		"DPoP":            {token: es(claims{"cnf": claims{"jkt": "k"}}), code: 1, want: "++++...+", text: "DPoP scheme"},
		"DPoP, revoked":   {token: es(claims{"cnf": claims{"jkt": "k"}, "sub": "revoked"}), code: 3, want: "++++...x", inLog: true},
		"certificate":     {token: es(claims{"cnf": claims{"x5t#S256": "c"}}), code: 1, want: "++++....", text: "bound to a certificate"},
		"unknown binding": {token: es(claims{"cnf": claims{"kid": "k"}}), code: 3, want: "++++..x."},

		"only jwks.json":         {token: valid, routes: handlers{allKeysPath: blocked}, want: "++++..++", text: "in jwks.json"},
		"a page instead of keys": {token: valid, routes: handlers{allKeysPath: clitest.Respond(http.StatusOK, "<html>")}, want: "++++..++", text: "in jwks.json"},
		"no JWKS":                {token: altered(valid), routes: handlers{allKeysPath: blocked, keysPath: blocked}, code: 3, want: "+..+..+.", inLog: true},
		"stale JWKS":             {token: valid, routes: handlers{allKeysPath: noKeys}, want: "+x++..++"},
		"unavailable":            {token: valid, routes: verifyReturns(503, "Signet-Subject", "x"), code: 1, want: "++++..+.", text: "returned 503"},
		"Signet's 503":           {token: valid, routes: verifyReturns(503, "X-Request-Id", "r"), code: 1, want: "++++..+.", inLog: true},
		"redirect":               {token: valid, routes: verifyReturns(307, "Location", "/elsewhere"), code: 1, want: "++++..+.", text: "not followed"},
		"a gateway's 204":        {token: valid, routes: verifyReturns(204, "Server", "x"), code: 1, want: "++++..+.", text: "--url"},
		"a gateway's 401":        {token: valid, routes: verifyReturns(401, "WWW-Authenticate", `Bearer error="invalid_token"`), code: 1, want: "++++..+."},
	}
	if jws.Unavailable("ML-DSA-44") == nil {
		token := f.sign("ML-DSA-44", nil)
		cases["ML-DSA"] = testCase{token: token, want: "++++..++", text: "in jwks-all.json"}
		cases["ML-DSA, only jwks.json"] = testCase{token: token, routes: handlers{allKeysPath: blocked, keysPath: noKeys}, want: "++++..++"}
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			server := f.server(t, c.routes)
			server.Start()
			args := strings.Fields("- --issuer " + checkIssuer + " --url " + server.URL + " " + c.flags)
			text := runCheck(t, c.code, c.token, args...)
			clitest.WantContains(t, text, c.text)
			_, result, _ := strings.Cut(text, "Result: ")
			if inLog := strings.Contains(result, "request_id"); inLog != c.inLog {
				t.Errorf("got a pointer to the log = %t, want %t:\n%s", inLog, c.inLog, text)
			}
			asJSON := runCheck(t, c.code, c.token, append(args, "-o", "json")...)
			var report tokencheck.Report
			if err := json.NewDecoder(strings.NewReader(asJSON)).Decode(&report); err != nil {
				t.Fatal(err)
			}
			var got strings.Builder
			for _, check := range report.Checks {
				got.WriteString(map[tokencheck.Result]string{"passed": "+", "failed": "x", "not_checked": "."}[check.Result])
				if check.Result == tokencheck.Failed {
					detail, _, _ := strings.Cut(check.Detail, "it is now") // the two runs may be a second apart
					clitest.WantContains(t, text, cmp.Or(check.Remedy, "a remedy for "+check.Name), "FAILED       "+detail)
					clitest.WantContains(t, result, check.Name+": "+detail)
				}
			}
			if sent := f.sent.Load() > 0; got.String() != c.want || sent == c.notSent {
				t.Errorf("got %q and sent = %t, want %q:\n%s", &got, sent, c.want, text)
			}
			if strings.Contains(text+asJSON, c.token[len(c.token)-20:]) {
				t.Error("the output contains the signature or secret")
			}
		})
	}
}

// The command accepts exactly the Authorization headers that /v1/verify accepts.
func TestCheckAgreesWithVerifyOnHeaders(t *testing.T) {
	f := newCheckFixture(t)
	server := f.server(t, nil)
	server.Start()
	tokens := strings.NewReplacer("TOKEN", f.sign("ES256", nil), "BOUND", f.sign("ES256", claims{"cnf": claims{"jkt": "k"}}))

	for value, reason := range map[string]string{
		"Bearer TOKEN":                    "",
		"bearer   TOKEN":                  "",
		`Bearer "TOKEN"`:                  "quotes around the token",
		"Bearer 'TOKEN'":                  "quotes around the token",
		"Bearer Bearer TOKEN":             "repeats the scheme",
		"Bearer: TOKEN":                   "does not start with Bearer or DPoP and a space",
		"BearerTOKEN":                     "does not start with",
		"Bearer\tTOKEN":                   "does not start with",
		"Bearer\u00a0TOKEN":               "does not start with",
		"Token TOKEN":                     "does not start with",
		"Basic TOKEN":                     "does not start with",
		"Bearer \ufeffTOKEN":              "other characters",
		"Bearer TOKEN\u00a0":              "other characters",
		"Bearer TOKEN%0A":                 "other characters",
		"Bearer TOKEN,":                   "other characters",
		`Bearer {"access_token":"TOKEN"}`: "other characters",
		"Bearer BOUND":                    "the token is bound to a key",
		"DPoP TOKEN":                      "the token is not bound to a key",
	} {
		request := httptest.NewRequestWithContext(t.Context(), http.MethodGet, verifyPath+"?audience="+checkAPI+"&base="+checkAPI, http.NoBody)
		request.Header.Set("Authorization", tokens.Replace(value))
		request.Header.Set("X-Forwarded-Method", http.MethodGet)
		request.Header.Set("X-Forwarded-Uri", "/")
		response := httptest.NewRecorder()
		f.routes[verifyPath].ServeHTTP(response, request)
		status, code := http.StatusNoContent, clitest.ExitOK
		if reason != "" {
			status, code = http.StatusUnauthorized, clitest.ExitFound
		}
		if response.Code != status {
			t.Errorf("%q: /v1/verify returned %d, want %d", value, response.Code, status)
		}

		for _, form := range []string{"%s\n", "Authorization: %s", "> GET / HTTP/1.1\r\n> authorization: %s \r\n> Accept: */*\r\n"} {
			text := runCheck(t, code, fmt.Sprintf(form, tokens.Replace(value)), "-", "--issuer", checkIssuer, "--url", server.URL)
			_, result, _ := strings.Cut(text, "Result: ")
			clitest.WantContains(t, result, reason)
		}
	}
}

func TestCheckJudgesOnlyTheHeaderThatWasSent(t *testing.T) {
	f := newCheckFixture(t)
	server := f.server(t, nil)
	server.Start()
	token := f.sign("ES256", nil)

	for name, c := range map[string]struct {
		input, want string
		code        int
	}{
		"no scheme":          {"Authorization: " + token, "does not start with", clitest.ExitFound},
		"quoted value":       {`Authorization: "Bearer ` + token + `"`, "quotes around its value", clitest.ExitFound},
		"wrapped":            {"Bearer " + token[:76] + "\n" + token[76:], "line break", clitest.ExitFound},
		"on the next line":   {"Authorization: Bearer\n" + token, "line break", clitest.ExitFound},
		"revoked and quoted": {`Bearer "` + f.sign("ES256", claims{"sub": "revoked"}) + `"`, "probably revoked", clitest.ExitFound},
		"UTF-16":             {"\xff\xfe" + strings.Join(strings.Split("Bearer "+token+"\r\n", ""), "\x00") + "\x00", "the Bearer scheme", clitest.ExitOK},
		"DPoP":               {"DPoP " + f.sign("ES256", claims{"cnf": claims{"jkt": "k"}}), "the DPoP scheme", clitest.ExitFailed},
		"quoted token":       {`"` + token + `"`, "accepts", clitest.ExitOK},
		"variable":           {"BEARER_TOKEN=" + token, "accepts", clitest.ExitOK},
		"short variable":     {"DPOP=" + token, "accepts", clitest.ExitOK},
		"spaced assignment":  {`BEARER = "` + token + `"`, "accepts", clitest.ExitOK},
		"doubled scheme":     {"BearerBearer " + token, "does not start with", clitest.ExitFound},
		"joined scheme":      {"Bearer_" + token, "does not start with", clitest.ExitFound},
		"YAML key":           {"bearerToken: " + token, "accepts", clitest.ExitOK},
		"property":           {"bearer-token: " + token, "accepts", clitest.ExitOK},
		"curl":               {`curl -H 'Authorization: Bearer ` + token + `' https://api`, "quoted in other text", clitest.ExitOK},
		"JSON":               {`{"Authorization": "` + token + `"}`, "quoted in other text", clitest.ExitOK},
		"token request":      {"> Authorization: Basic YTpi\n\n" + `{"access_token":"` + token + `"}`, "accepts", clitest.ExitOK},
	} {
		t.Run(name, func(t *testing.T) {
			clitest.WantContains(t, runCheck(t, c.code, c.input, "-", "--issuer", checkIssuer, "--url", server.URL), c.want)
		})
	}

	// The form of a header does not depend on the issuer.
	clitest.WantContains(t, runCheck(t, clitest.ExitFound, `Bearer "`+token+`"`, "-"), "Result: rejected: request: ")
}

func TestCheckWithoutIssuerOnlyDecodes(t *testing.T) {
	f := newCheckFixture(t)
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("the token's issuer was contacted") }))
	defer server.Close()
	secret := "sgc_" + strings.Repeat("s", 43)
	token := f.sign("ES256", claims{"iss": server.URL, "iat": 1700000000, "\x1b[2J\nResult": "\u009b\u202e", "note": secret})
	file := testutil.TempFile(t, "eyJ.txt", token+"==")
	text := runCheck(t, clitest.ExitFailed, "", file)
	clitest.WantContains(t, text, "only decoded", "1700000000 (2023-11-14 22:13:20 UTC, ", "UTC, in 1", "padding")
	text += runCheck(t, clitest.ExitFailed, "", file, "-o", "json")
	for _, unwanted := range []string{"\x1b", "\u009b", "\u202e", secret, "passed"} {
		if strings.Contains(text, unwanted) {
			t.Errorf("the output contains %q: %q", unwanted, text)
		}
	}
}

func TestCheckOverTLS(t *testing.T) {
	f := newCheckFixture(t)
	server := f.server(t, nil)
	server.StartTLS()
	ca := testutil.TempFile(t, "ca.pem", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})))
	forwarded := strings.Replace(server.URL, "127.0.0.1", "localhost", 1) // not in the certificate
	token := f.sign("ES256", nil)
	clitest.WantContains(t, runCheck(t, clitest.ExitFailed, token, "-", "--issuer", checkIssuer, "--url", server.URL), "--ca-cert")
	runCheck(t, clitest.ExitOK, token, "-", "--issuer", checkIssuer, "--url", forwarded, "--ca-cert", ca)
	token = f.sign("ES256", claims{"iss": forwarded})
	clitest.WantContains(t, runCheck(t, clitest.ExitFailed, token, "-", "--issuer", forwarded, "--ca-cert", ca), "use a hostname")
	server.Close()
	clitest.WantContains(t, runCheck(t, clitest.ExitFailed, token, "-", "--issuer", forwarded), "is unreachable")
}

func TestCheckUsageErrors(t *testing.T) {
	for line, want := range map[string]string{
		"":                                   "give one file",
		"Bearer eyJhidden":                   "give one file",
		"sgr_hidden":                         "give one file",
		"eyJ" + strings.Repeat("hidden", 99): "give one file",
		"- --issuer=x":                       "--issuer must be",
		"- --url 8080":                       "--url must be",
		"- --audience=":                      "--audience is empty",
		"- --scope=":                         "--scope is empty",
		`- --scope "a"`:                      "space-separated",
	} {
		if text := runCheck(t, clitest.ExitUsage, "", strings.Fields(line)...); !strings.Contains(text, want) || strings.Contains(text, "hidden") {
			t.Errorf("%.30s: got %q, want %q without the token", line, text, want)
		}
	}
}

func TestCheckShowsDatesOnlyForTimes(t *testing.T) {
	token := newCheckFixture(t).sign("ES256", claims{"account": 1700000001, "auth_time": "yesterday"})
	text := runCheck(t, clitest.ExitFailed, "", testutil.TempFile(t, "token", token))
	clitest.WantContains(t, text, "1700000001\n", `"yesterday"`+"\n")
}
