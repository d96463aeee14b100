package manual

import (
	"fmt"
	"maps"
	"path/filepath"
	"strings"
	"testing"

	"signet/integration/harness"
	"signet/testutil"
	"signet/testutil/doctest"
	"signet/testutil/expect"
	"signet/testutil/pemtest"
)

// The tests in this file give an example's client entry to a replica, and request a token as
// the intended caller and as the nearest callers that the entry must reject.

func TestCertificateExamplesRejectNeighbors(t *testing.T) {
	t.Parallel()
	ca, address := pemtest.NewCA(t), harness.FreeAddr(t)
	cert, key := pemtest.Pair(t, "localhost")
	listen := fmt.Sprintf("listen: {mtls: {address: %q, url: %q, cert: %q, key: %q}, ",
		address, "https://"+address, testutil.TempFile(t, "tls.pem", cert), testutil.TempFile(t, "tls-key.pem", key))
	mtls := doctest.Read(t, "docs/integrate/mtls.md")
	_, entry, _ := strings.Cut(mtls.BlockWith(t, "- id: orders", "- id: orders", "- id: entry"), "clients:\n")
	var term terminal
	harness.New(t, &harness.Options{
		Clients:    entry,
		EditConfig: func(config string) string { return strings.Replace(config, "listen: {", listen, 1) },
		BeforeServe: func(stack *harness.Stack) {
			term = newTerminal(t, filepath.Dir(stack.CredentialsDir))
			for name, text := range map[string]string{"server-ca.pem": cert, "pki-ca.pem": ca.PEM()} {
				testutil.WriteIn(t, term.dir, name, text)
			}
			term.run(t, mtls.BlockWith(t, "signet client ", "--id orders", "--id command"))
		},
	})

	for name, c := range map[string]struct {
		certificate *pemtest.Certificate
		want        string
	}{
		"the workload":     {ca.Issue(t, harness.SPIFFEID("orders")), "200"},
		"another workload": {ca.Issue(t, harness.SPIFFEID("orders-test")), "401"},
		"another CA":       {pemtest.NewCA(t).Issue(t, harness.SPIFFEID("orders")), "401"},
	} {
		testutil.WriteIn(t, term.dir, "orders.pem", c.certificate.PEM())
		testutil.WriteIn(t, term.dir, "orders-key.pem", c.certificate.KeyPEM(t))
		for _, id := range []string{"entry", "command"} {
			status := term.run(t, mtls.BlockWith(t, "curl ", "mtls.tokens.example.com", address, "client_id=orders", "client_id="+id,
				"curl ", "curl --no-fail --cacert server-ca.pem -o /dev/null -w '%{http_code}' "))
			expect.Equal(t, "the status for "+name+" as the client "+id, status, c.want)
		}
	}
}

func TestLoginClientRejectsOtherRequests(t *testing.T) {
	t.Parallel()
	login := harness.Client{ID: "login"}
	stack := harness.New(t, &harness.Options{RetryOn503: true, BeforeServe: func(stack *harness.Stack) {
		term := newTerminal(t, filepath.Dir(stack.CredentialsDir))
		login.Secret = printedSecret(t, term.run(t, doctest.Read(t, "docs/integrate/login.md").BlockWith(t, "signet client ")))
	}})

	for name, c := range map[string]struct {
		change map[string]any
		want   any // the error code
	}{
		"a user":              {nil, nil},
		"a service's subject": {map[string]any{"subject": "orders"}, "access_denied"},
		"a write scope":       {map[string]any{"scope": "orders:write"}, "invalid_scope"},
		"another API":         {map[string]any{"audience": []string{billingAudience}}, "invalid_target"},
		"another claim":       {map[string]any{"claims": map[string]any{"roles": "admin"}}, "access_denied"},
	} {
		t.Run(name, func(t *testing.T) {
			request := map[string]any{"subject": "user:alice", "claims": map[string]any{"tenant": "acme"}}
			maps.Copy(request, c.change)

			response := stack.Signet(0).PostJSON(t, "/v1/tokens", login, request)

			expect.Equal(t, "the error", response.JSON["error"], c.want)
		})
	}
}
