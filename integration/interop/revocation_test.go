package interop

import (
	"errors"
	"fmt"
	"math"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"signet/integration/harness"
	"signet/testutil"
	"signet/testutil/doctest"
	"signet/testutil/realtest"
)

// refreshPatience bounds the wait for a verifier whose intervals are scaled to seconds. It is
// shorter than the libraries' default timeouts and intervals, so that a verifier fails if it
// falls back on one.
const refreshPatience = 25 * time.Second

// forEachFault revokes the issuer's key once for each fault, which hits the next JWKS request.
// After follow returns, the verifier must accept the new key and reject the revoked key.
func forEachFault(t *testing.T, issuer *fakeIssuer, verifier example, follow func(fault jwksFault, revoked, next string)) {
	t.Helper()
	current := issuer.token(t)
	awaitKey := func(description string) {
		t.Helper()
		harness.Eventually(t, time.Minute, description, func() bool { return verifier.try(current) == nil })
	}
	awaitKey("the first key is accepted")
	for _, fault := range jwksFaults {
		revoked := current
		current = issuer.replaceKey(t, fault, 1)
		follow(fault, revoked, current)
		if issuer.failing() {
			t.Fatalf("the verifier did not request the JWKS, so it never saw %s", fault)
		}
		awaitKey("the new key is accepted after " + string(fault))
		harness.Eventually(t, refreshPatience, "the revoked key is rejected after "+string(fault), func() bool {
			return errors.Is(verifier.try(revoked), errRejected)
		})
	}
}

// TestGoVerifiersFollowKeyRevocation runs the Go examples in docs/integrate/verifying.md with their
// intervals and timeouts scaled to a second. As printed, two intervals and a timeout take well
// under a minute.
func TestGoVerifiersFollowKeyRevocation(t *testing.T) {
	t.Parallel()
	realtest.NeedLinux(t, "SSL_CERT_FILE")
	realtest.Use(t, "the go command")
	for _, c := range []struct {
		name, file string
		regular    bool // refreshes without seeing a new kid
	}{
		{name: "keyfunc", file: "keyfunc.go", regular: true},
		{name: "go-oidc", file: "oidc.go"},
		{name: "jwx", file: "jwx.go", regular: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			issuer, certificate := newHTTP2Issuer(t)
			scale := []string{"Timeout: 5 * time.Second", "Timeout: 2 * time.Second"}
			if c.regular {
				scale = append(scale, "15 * time.Second", "time.Second")
			}
			binary := buildVerifier(t, readPage(t, "integrate/verifying.md", issuer.URL).verifierFile(t, c.file, scale...))
			argv := []string{"env", "SSL_CERT_FILE=" + certificate, binary}

			if c.name == "keyfunc" {
				// Without keys, the API would answer valid tokens with 401.
				issuer.replaceKey(t, errorStatus, 1)
				if out, err := exec.CommandContext(t.Context(), argv[0], argv[1:]...).CombinedOutput(); err == nil {
					t.Errorf("the verifier started without keys: %s", out)
				}
				issuer.replaceKey(t, "", 0)
			}

			verifier := startExample(t, c.name, argv...)
			forEachFault(t, issuer, verifier, func(fault jwksFault, revoked, next string) {
				harness.Eventually(t, refreshPatience, "the revoked key is dropped after "+string(fault), func() bool {
					if !c.regular {
						_ = verifier.try(next)
					}
					return verifier.try(revoked) != nil
				})
			})
		})
	}
}

// TestScriptVerifiersFollowKeyRevocation runs the other examples in docs/integrate/verifying.md as
// printed, and advances their clocks. Only the revoked key's token arrives, because a new kid
// could trigger a refresh.
func TestScriptVerifiersFollowKeyRevocation(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name   string
		start  func(page, *testing.T) example
		within time.Duration
	}{
		{"jose", page.startNode, 5 * time.Minute},
		{"PyJWT", page.startPython, 5 * time.Minute},
		{"simplejwt", page.startDjango, 5 * time.Minute},
		{"flask", page.startFlask, time.Minute},
		{"ruby-jwt", page.startRuby, time.Minute},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			issuer := newFakeIssuer(t)
			verifier := c.start(readPage(t, "integrate/verifying.md", issuer.URL), t)

			forEachFault(t, issuer, verifier, func(fault jwksFault, revoked, _ string) {
				var err error
				for range 2 {
					advanceClock(t, verifier, c.within/2+time.Second)
					err = verifier.try(revoked)
				}
				if err == nil {
					t.Fatalf("the revoked key is still accepted after %s and %s", fault, c.within)
				}

				// End any pause that the verifier takes after a failed refresh.
				advanceClock(t, verifier, time.Minute)
			})
		})
	}
}

// advanceClock advances the clock by which a Node.js, Python or Ruby verifier ages its cache.
func advanceClock(t *testing.T, verifier example, by time.Duration) {
	t.Helper()
	if err := verifier.try(fmt.Sprintf("+%d", int(by.Seconds()))); err != nil {
		t.Fatal(err)
	}
}

// TestUnavailableJWKSMeans503 applies the rules under "Return 401 or 503" to verifiers that
// have no keys. It omits PyJWT, because Debian 12's version lacks the error that they name.
func TestUnavailableJWKSMeans503(t *testing.T) {
	t.Parallel()
	for name, start := range map[string]func(page, *testing.T) example{"jose": page.startNode, "ruby-jwt": page.startRuby} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			issuer := newFakeIssuer(t)
			verifier := start(readPage(t, "integrate/verifying.md", issuer.URL), t)
			for _, fault := range jwksFaults {
				if err := verifier.try(issuer.replaceKey(t, fault, math.MaxInt)); !errors.Is(err, errUnavailable) {
					t.Errorf("after %s: got %v, want %v", fault, err, errUnavailable)
				}
			}
		})
	}
}

// TestApacheFollowsKeyRevocation scales the cache lifetimes in apache-keys.conf to seconds.
func TestApacheFollowsKeyRevocation(t *testing.T) {
	t.Parallel()
	issuer := newFakeIssuer(t)
	addresses := gatewayAddresses{listen: harness.FreeAddr(t), api: startAPI(t)}
	readPage(t, "integrate/gateways.md", issuer.URL).startLocalApache(t, addresses, "expiry=300&", "expiry=2&", "&expiry=5&", "&expiry=1&")
	apache := newGatewayExample(t, "apache", addresses.listen)
	forEachFault(t, issuer, apache, func(fault jwksFault, revoked, _ string) {
		harness.Eventually(t, refreshPatience, "the revoked key is dropped after "+string(fault), func() bool {
			return apache.try(revoked) != nil
		})
	})
}

// compromiseRunbook returns the procedure for a leaked key, which must mention each text.
func compromiseRunbook(t *testing.T, texts ...string) doctest.Page {
	t.Helper()
	runbook := doctest.Read(t, "docs/incidents/signing-keys.md").Section(t, "Signing key compromise")
	for _, text := range texts {
		if !strings.Contains(runbook.Text, text) {
			t.Errorf("%s does not mention %s", runbook.Name, text)
		}
	}
	return runbook
}

// TestHAProxyFollowsRunbook reloads HAProxy's key files, as the runbook says.
func TestHAProxyFollowsRunbook(t *testing.T) {
	t.Parallel()
	compromiseRunbook(t, "haproxy-keys.py")
	issuer := newFakeIssuer(t)
	haproxy, reload := readPage(t, "integrate/gateways.md", issuer.URL).startHAProxy(t)
	revoked := issuer.token(t)
	next := issuer.replaceKey(t, "", 0)
	if err := haproxy.try(revoked); err != nil {
		t.Fatalf("before the reload: %v", err)
	}
	reload()
	if revokedErr, nextErr := haproxy.try(revoked), haproxy.try(next); !errors.Is(revokedErr, errRejected) || nextErr != nil {
		t.Errorf("got %v for the revoked key and %v for the new key, want only the new key accepted", revokedErr, nextErr)
	}
}

// TestVaultLoginFollowsRunbook checks that a login with a Signet token is short, and that the
// runbook's two steps end it and drop the key, even while Vault's own refresh is stalled.
func TestVaultLoginFollowsRunbook(t *testing.T) {
	t.Parallel()
	runbook := compromiseRunbook(t, "gateways.md#vault")
	issuer, vault := newFakeIssuer(t), harness.NewRaftVault(t) // a containerized Vault cannot reach the issuer
	gateways := readPage(t, "integrate/gateways.md", issuer.URL)
	runVaultCommands(t, vault, gateways.Code(t, "Vault", 0))
	verifier := newVaultExample(t, vault)
	revoked := issuer.token(t)
	_, login := vault.Do(t, "", http.MethodPost, "auth/signet/login", map[string]string{"role": "billing", "jwt": revoked})
	auth, _ := login["auth"].(map[string]any)
	vaultToken, _ := auth["client_token"].(string)
	_, renewal := vault.Do(t, vaultToken, http.MethodPost, "auth/token/renew-self", map[string]string{"increment": "24h"})
	auth, _ = renewal["auth"].(map[string]any)
	if seconds, ok := auth["lease_duration"].(float64); !ok || seconds > 300 {
		t.Fatalf("got a renewed lease of %v seconds (%v), want at most 300", auth["lease_duration"], renewal["errors"])
	}

	next := issuer.replaceKey(t, stalledConnection, 1)
	go func() { // blocks until the test ends
		body := strings.NewReader(fmt.Sprintf(`{"role": "billing", "jwt": %q}`, next))
		request, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, vault.Addr+"/v1/auth/signet/login", body)
		if response, err := http.DefaultClient.Do(request); err == nil {
			_ = response.Body.Close()
		}
	}()
	harness.Eventually(t, time.Minute, "Vault's refresh stalls", func() bool { return !issuer.failing() })
	if err := verifier.try(revoked); err != nil {
		t.Fatalf("before the runbook's steps: %v", err)
	}

	writeConfig := regexp.MustCompile(`vault write auth/signet/config(.*\\\n)*.*\n`).FindString(gateways.Text)
	revokeLogins := regexp.MustCompile("vault lease revoke[^`]*").FindString(runbook.Text)
	runVaultCommands(t, vault, writeConfig+revokeLogins)
	if revokedErr, nextErr := verifier.try(revoked), verifier.try(next); !errors.Is(revokedErr, errRejected) || nextErr != nil {
		t.Errorf("got %v for the revoked key and %v for the new key, want only the new key accepted", revokedErr, nextErr)
	}
	harness.Eventually(t, time.Minute, "the earlier login ends", func() bool {
		status, _ := vault.Do(t, vaultToken, http.MethodGet, "auth/token/lookup-self", nil)
		return status == http.StatusForbidden
	})
}

// TestCallersFollowRunbook checks what docs/integrate/getting-tokens.md says about cached tokens: after a
// key revocation, callers receive 401s until they restart.
func TestCallersFollowRunbook(t *testing.T) {
	t.Parallel()
	compromiseRunbook(t, "signet token --out")
	orders := harness.NewClient(t, "orders")
	stack := harness.New(t, &harness.Options{
		Times:   &verifyingTimes,
		Clients: fmt.Sprintf("  - {id: orders, secrets: [%q], grants: [client_credentials], audiences: [%q], ttl: 10m}\n", orders.Hash, billingAudience),
	})
	signet := stack.Signet(0)
	api := newCountingAPI(t, signet)
	commands := callerCommands(t, readPage(t, "integrate/getting-tokens.md", signet.URL), orders.Secret, api.URL)
	startCallers := func() []example {
		callers := []example{startTokenFile(t, signet.URL, orders, api.URL)}
		for name, argv := range commands {
			callers = append(callers, startExample(t, name, argv...))
		}
		for _, c := range callers {
			harness.Eventually(t, time.Minute, c.name+" calls the API", func() bool { return c.try("/"+c.name) == nil })
		}
		return callers
	}
	callers := startCallers()

	revoked := signet.ClientCredentials(t, orders)
	harness.Command{VaultToken: stack.Vault.RootToken}.Run(t, "keys", "revoke", "--all", "--yes", "--config", stack.Config(0)).Want(t, 0)
	harness.Eventually(t, time.Minute, "the new key signs", func() bool {
		response := harness.TryToken(t, stack, signet)
		return response.Status == http.StatusOK && harness.KID(t, response.String(t, "access_token")) != harness.KID(t, revoked)
	})
	for _, c := range callers {
		harness.Eventually(t, time.Minute, c.name+" receives a 401", func() bool { return c.try("/"+c.name) != nil })
		if err := c.try("/" + c.name); !errors.Is(err, errRejected) || !strings.Contains(err.Error(), "401") {
			t.Errorf("%s: got %v for the next call, want another 401", c.name, err)
		}
	}
	startCallers()
}

// startTokenFile starts `signet token --out`, and returns a caller that sends the file's token.
func startTokenFile(t *testing.T, issuer string, client harness.Client, apiURL string) example {
	t.Helper()
	dir := t.TempDir()
	file := filepath.Join(dir, "token")
	harness.StartChild(t, "token", harness.SignetBinary(t), "token", "--issuer", issuer, "--client", client.ID,
		"--client-secret-file", testutil.WriteIn(t, dir, "secret", client.Secret), "--out", file)
	gateway := newGatewayExample(t, "file", strings.TrimPrefix(apiURL, "http://"))
	return example{name: "file", try: func(string) error {
		token, err := os.ReadFile(file)
		if err != nil {
			return err
		}
		return gateway.try(strings.TrimSpace(string(token)))
	}}
}
