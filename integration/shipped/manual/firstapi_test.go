package manual

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"signet/integration/harness"
	"signet/internal/shellword"
	"signet/testutil"
	"signet/testutil/doctest"
)

// TestFirstIntegration follows docs/integrate/login.md against `make run`: a user logs in, and their
// token passes a gateway, reaches an API and satisfies the example in docs/integrate/verifying.md.
func TestFirstIntegration(t *testing.T) {
	t.Parallel()
	for _, program := range []string{"caddy", "curl", "jq"} {
		harness.NeedProgram(t, program, program)
	}
	python := NeedPyJWT(t)
	dir := t.TempDir() // stands in for the repository's root
	for name, target := range map[string]string{".devstack": harness.StartDevstack(t).Dir, "docs": filepath.Join(testutil.Root(), "docs")} {
		if err := os.Symlink(target, filepath.Join(dir, name)); err != nil {
			t.Fatal(err)
		}
	}
	login, gateway, api := harness.FreeAddr(t), harness.FreeAddr(t), harness.FreeAddr(t)
	local := strings.NewReplacer(
		"127.0.0.1:8090", login, "127.0.0.1:8091", gateway, "127.0.0.1:8092", api,
		"go run ./docs/examples/login", "exec "+shellword.Quote(harness.Build(t, "login-example", "./docs/examples/login")),
		"go run ./docs/examples/api", "exec "+shellword.Quote(harness.Build(t, "api-example", "./docs/examples/api")),
		"exec caddy run", `XDG_CONFIG_HOME="$PWD" XDG_DATA_HOME="$PWD" exec caddy run`,
	)
	page := doctest.Read(t, "docs/integrate/login.md")
	start := func(name, address, commands string) {
		child := harness.StartChild(t, name, "sh", "-ec", "cd "+shellword.Quote(dir)+"\n"+local.Replace(commands))
		harness.Eventually(t, time.Minute, name+" listens", func() bool {
			if child.Exited() {
				t.Fatalf("%s exited:\n%s", name, child.Log())
			}
			conn, err := (&net.Dialer{}).DialContext(t.Context(), "tcp", address)
			return err == nil && conn.Close() == nil
		})
	}
	var steps []string
	for line := range strings.Lines(page.Code(t, "Call an API through a gateway", 0)) {
		if script, ok := strings.CutPrefix(line, "sh "); ok {
			line = doctest.Read(t, strings.TrimSpace(script)).Text // so that its addresses are replaced
		}
		steps = append(steps, line)
	}
	if len(steps) != 3 {
		t.Fatalf("got %d commands, want the gateway, the API and the calls", len(steps))
	}
	start("login", login, page.Code(t, loginSection, 0))
	start("gateway", gateway, steps[0])
	start("api", api, steps[1])

	signetURL := RunShell(t, dir, `. .devstack/env; printf %s "$SIGNET_URL"`)
	testutil.WriteIn(t, dir, "verifier.py", doctest.Replace(t, "verifier.py", doctest.Read(t, "docs/examples/verify/verifier.py").Text,
		doctest.ExampleIssuer, signetURL, "https://billing.example.com", "https://api.example.com"))
	verify := python + ` -c 'import sys, verifier; print(verifier.verify(sys.argv[1])["sub"])' "$token"`
	got := RunShell(t, dir, local.Replace(steps[2])+"\n"+verify, "no_proxy=127.0.0.1")
	for _, want := range []string{`{"scopes":["orders:read"],"subject":"user:alice"}`, `"error":"invalid_token"`, "\nuser:alice\n"} {
		if !strings.Contains(got, want) {
			t.Errorf("the output lacks %q:\n%s", want, got)
		}
	}

	write := doctest.Replace(t, "call.sh", steps[2], `curl -sS -H "Authorization`, `curl -sS -X DELETE -H "Authorization`)
	if got := RunShell(t, dir, local.Replace(write), "no_proxy=127.0.0.1"); !strings.Contains(got, `"error":"insufficient_scope"`) {
		t.Errorf("a write with Alice's token: got %s, want insufficient_scope", got)
	}
	if got := RunShell(t, dir, `curl -sS -o /dev/null -w '%{http_code}' http://`+api+"/me", "no_proxy=127.0.0.1"); got != "401" {
		t.Errorf("a request that bypasses the gateway: got status %s, want 401", got)
	}
}
