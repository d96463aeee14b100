package manual

import (
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"

	"signet/integration/harness"
	"signet/testutil"
	"signet/testutil/doctest"
	"signet/testutil/expect"
)

// TestArchitectureFollowsOneToken compares each sample in docs/architecture.md with what one
// real token leaves behind, including the values that link the samples.
func TestArchitectureFollowsOneToken(t *testing.T) {
	harness.OnlyOn(t, harness.Process, harness.Docker) // needs Vault's audit log
	t.Parallel()
	vault := newVaultWithHeads(t)
	proxy, requests := recordRequests(t, vault.Addr)
	stack := harness.NewOn(t, vault, harness.Options{
		Audit:      true,
		RetryOn503: true,
		EditConfig: func(config string) string {
			return regexp.MustCompile(`address: http://\S+`).ReplaceAllString(config, "address: "+proxy)
		},
	})

	token := stack.Signet(0).ClientCredentials(t, stack.Demo)
	jwks := stack.Signet(0).Get(t, "/.well-known/jwks.json").Body
	stack.Signet(0).Stop(t) // flushes the records

	header, claims, _ := harness.SplitToken(t, token)
	jti := fmt.Sprint(harness.Claims(t, token)["jti"])
	records := string(testutil.ReadFile(t, stack.Records(0)))
	intent := lastLineWith(t, records, jti)
	batch := fmt.Sprintf(`"batch":%v,`, parseJSON(t, intent)["batch"])
	outcome := lastLineWith(t, records, batch)
	entry := lastLineWith(t, string(testutil.ReadFile(t, vault.AuditLog(t))), fmt.Sprint(parseJSON(t, outcome)["request_id"]))
	request := strings.SplitN(lastLineWith(t, requests.String(), jti), "\t", 3)

	page := doctest.Read(t, "docs/architecture.md")
	page.Text = doctest.Replace(t, page.Name, page.Text, `"batch": 12,`, batch)
	shownHeader, shownClaims, _ := strings.Cut(page.BlockWith(t, `"alg"`), "\n")
	shownRequest := strings.SplitN(page.BlockWith(t, "POST ", "X-Correlation-Id: ", ""), "\n", 3)
	samples := jsonSamples{}
	samples.want(t, "header", decodeSegment(t, header), shownHeader)
	samples.want(t, "claims", decodeSegment(t, claims), shownClaims)
	samples.want(t, "intent record", intent, page.BlockWith(t, `"event": "token"`))
	expect.Equal(t, "request line", request[0], shownRequest[0])
	expect.Equal(t, "request's head", samples.shortenString(request[1], shownRequest[1]), shownRequest[1])
	samples.want(t, "request's body", request[2], shownRequest[2])
	samples.want(t, "outcome", outcome, page.BlockWith(t, `"event": "batch"`))
	samples.want(t, "JWKS", string(jwks), page.BlockWith(t, `"keys"`))
	samples.want(t, "Vault's entry", entry, page.BlockWith(t, `"auth"`))

	digest := sha256.Sum256([]byte(header + "." + claims))
	expect.Equal[any](t, "input", parseJSON(t, intent)["input"], base64.StdEncoding.EncodeToString(digest[:]))
	expect.Equal(t, "head", request[1], fmt.Sprintf("signet-head-%x", sha256.Sum256([]byte(intent))))
}

// newVaultWithHeads starts a Vault that logs heads, which OpenBao does not do by default.
func newVaultWithHeads(t *testing.T) *harness.Vault {
	t.Helper()
	vault := harness.NewVault(t)
	vault.Must(t, http.MethodPost, "sys/config/auditing/request-headers/X-Correlation-Id", map[string]any{"hmac": false})
	return vault
}

// recordRequests starts a proxy for a server. It logs a line for each request, with tabs
// between the method and path, the head and the body.
func recordRequests(t *testing.T, server string) (proxyURL string, requests *testutil.LogBuffer) {
	t.Helper()
	target, err := url.Parse(server)
	if err != nil {
		t.Fatal(err)
	}

	requests = &testutil.LogBuffer{}
	forward := httputil.NewSingleHostReverseProxy(target)
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		dump, _ := httputil.DumpRequest(r, true) // fails only if the replica hangs up
		_, body, _ := strings.Cut(string(dump), "\r\n\r\n")
		_, _ = fmt.Fprintf(requests, "%s %s\t%s\t%s\n", r.Method, r.URL, r.Header.Get("X-Correlation-Id"), body)
		forward.ServeHTTP(w, r)
	}))
	t.Cleanup(proxy.Close)
	return proxy.URL, requests
}

func lastLineWith(t *testing.T, log, text string) string {
	t.Helper()
	for _, line := range slices.Backward(strings.Split(log, "\n")) {
		if strings.Contains(line, text) {
			return line
		}
	}
	t.Fatalf("no line contains %s in:\n%s", text, log)
	return ""
}

func decodeSegment(t *testing.T, segment string) string {
	t.Helper()
	decoded, err := base64.RawURLEncoding.DecodeString(segment)
	if err != nil {
		t.Fatal(err)
	}
	return string(decoded)
}
