package interop

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"signet/integration/harness"
	"signet/testutil"
)

// TestGettingTokens runs the example programs in docs/integrate/getting-tokens.md, changing only the
// addresses.
func TestGettingTokens(t *testing.T) {
	t.Parallel()
	harness.NeedProgram(t, "curl", "curl")
	orders := harness.NewClient(t, "orders")
	stack := harness.New(t, &harness.Options{
		// The Go client library renews a token 10 seconds before it expires, so a 12-second
		// TTL makes the library renew every 2 seconds.
		Clients: fmt.Sprintf("  - {id: orders, secrets: [%q], grants: [client_credentials], audiences: [%q], ttl: 12s}\n", orders.Hash, billingAudience),
	})
	api := newCountingAPI(t, stack.Signet(0))
	page := readPage(t, "integrate/getting-tokens.md", stack.Signet(0).URL)
	// Disable curl's retries so that the test sees each failure immediately.
	shellCode := page.Code(t, "Client secret", 1, billingAudience+"/invoices", api.URL+"/shell", "--retry 5", "--retry 0")
	callers := []example{
		// The shell example makes a single call, so start a new shell for each attempt.
		{name: "shell", try: func(string) error {
			out, err := exec.CommandContext(t.Context(), "env", "SIGNET_CLIENT_SECRET="+orders.Secret, "sh", "-ec", shellCode).CombinedOutput()
			if err != nil {
				return fmt.Errorf("%w: %w: %s", errRejected, err, out)
			}
			return nil
		}},
	}
	for name, argv := range callerCommands(t, page, orders.Secret, api.URL) {
		callers = append(callers, startExample(t, name, argv...))
	}

	needsMoreTokens := func(c example) bool { return api.tokenCount(c.name) < 3 }
	harness.Eventually(t, time.Minute, "each program has used three tokens", func() bool {
		runInParallel(callers, func(c example) {
			err := c.try("/" + c.name)
			if err != nil && !temporarilyUnavailable.MatchString(err.Error()) {
				t.Errorf("%s, after %d tokens: %v", c.name, api.tokenCount(c.name), err)
			}
		})
		return t.Failed() || !slices.ContainsFunc(callers, needsMoreTokens)
	})

	// During a Vault outage, each program keeps working until its token expires.
	stack.VaultLink.Cut()
	for _, c := range callers {
		harness.Eventually(t, time.Minute, c.name+" fails after its token expires", func() bool {
			return errors.Is(c.try("/"+c.name), errRejected)
		})
	}
	stack.VaultLink.Restore()
	for _, c := range callers {
		harness.Eventually(t, time.Minute, c.name+" recovers", func() bool { return c.try("/"+c.name) == nil })
	}
}

// callerCommands returns the commands that start the page's programs, by language.
func callerCommands(t *testing.T, p page, secret, apiURL string) map[string][]string {
	t.Helper()
	node := harness.NeedProgram(t, "nodejs", "node")
	python := harness.NeedProgram(t, "python3-authlib python3-requests", "python3", "-c", "import authlib, requests")
	goProgram := buildProgram(t, strings.ReplaceAll(goCaller, billingAudience, apiURL), p.exampleFile(t, "request/client.go"))
	nodeFile := testutil.WriteIn(t, t.TempDir(), "main.mjs", p.exampleFile(t, "request/client.mjs")+strings.ReplaceAll(nodeCaller, billingAudience, apiURL))
	pythonCode := p.exampleFile(t, "request/client.py") + strings.ReplaceAll(pythonCaller, billingAudience, apiURL)
	withSecret := "SIGNET_CLIENT_SECRET=" + secret
	return map[string][]string{
		"go":     {"env", withSecret, goProgram},
		"node":   {"env", withSecret, node, nodeFile},
		"python": {"env", withSecret, python, "-u", "-c", pythonCode},
	}
}

// temporarilyUnavailable matches the programs' output for a 503, which can occur under load.
var temporarilyUnavailable = regexp.MustCompile(`503|temporarily_unavailable`)

// These drivers turn the files in docs/examples/request into programs. Each program
// reads paths from stdin, calls the API at each path, and prints "yes" on success or else
// the error.
const (
	goCaller = `package main

import (
	"bufio"
	"context"
	"fmt"
	"os"
)

func main() {
	client := newClient(context.Background())
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		switch response, err := client.Get("https://billing.example.com" + lines.Text()); {
		case err != nil:
			fmt.Printf("%q\n", err)
		case response.StatusCode != 200:
			fmt.Println(response.Status)
		default:
			fmt.Println("yes")
		}
	}
}
`
	nodeCaller = `
import { createInterface } from "readline";
for await (const line of createInterface({ input: process.stdin }))
  console.log(await accessToken()
    .then((token) => fetch("https://billing.example.com" + line, { headers: { authorization: "Bearer " + token } }))
    .then((response) => response.ok ? "yes" : response.status, (error) => JSON.stringify(String(error))));
`
	pythonCaller = `
import sys
for line in sys.stdin:
    try:
        response = billing.get("https://billing.example.com" + line.strip())
        print("yes" if response.ok else response.status_code)
    except Exception as e:
        print(repr(str(e)))
`
)

// A countingAPI is a fake API that verifies tokens and tracks the distinct tokens it
// receives.
type countingAPI struct {
	*httptest.Server
	mu     sync.Mutex
	tokens map[string]map[string]bool // set of tokens for each request path
}

func newCountingAPI(t *testing.T, signet *harness.Signet) *countingAPI {
	t.Helper()
	api := &countingAPI{tokens: map[string]map[string]bool{}}
	api.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		req, err := http.NewRequestWithContext(r.Context(), http.MethodGet, signet.URL+"/v1/verify?audience="+url.QueryEscape(billingAudience), http.NoBody)
		if err != nil {
			t.Error(err)
			return
		}
		token := r.Header.Get("Authorization")
		req.Header.Set("Authorization", token)
		if result, err := signet.Send(req); err != nil || result.Status != http.StatusNoContent { //nolint:contextcheck // the request carries the context
			w.WriteHeader(http.StatusUnauthorized)
		}
		api.mu.Lock()
		defer api.mu.Unlock()
		if api.tokens[r.URL.Path] == nil {
			api.tokens[r.URL.Path] = map[string]bool{}
		}
		api.tokens[r.URL.Path][token] = true
	}))
	t.Cleanup(api.Close)
	return api
}

// tokenCount returns the number of distinct tokens that a program has used. Each program
// calls the path that matches its name.
func (a *countingAPI) tokenCount(program string) int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return len(a.tokens["/"+program])
}
