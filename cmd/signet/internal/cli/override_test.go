package cli

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"signet/config"
	"signet/testutil/expect"
	"signet/vaultkeys/vaultapi"
)

func TestOverrides(t *testing.T) {
	for _, tt := range []struct{ configured, address, namespace, wantVariables, want string }{
		{configured: "a/b"},
		{configured: "a/b/", address: "https://vault.invalid/", namespace: "/a/b"},
		{namespace: "/"},
		{namespace: "a", wantVariables: "VAULT_NAMESPACE", want: `namespace "a" (VAULT_NAMESPACE) instead of the configured root namespace`},
		{configured: "a", namespace: "/", wantVariables: "VAULT_NAMESPACE", want: `root namespace (VAULT_NAMESPACE) instead of the configured namespace "a"`},
		{address: "https://other.invalid", wantVariables: "VAULT_ADDR", want: "(VAULT_ADDR) instead of the configured https://vault.invalid"},
		{address: "https://other.invalid", namespace: "\x1b", wantVariables: "VAULT_ADDR VAULT_NAMESPACE", want: `vault.invalid, in the namespace "\x1b"`},
	} {
		t.Setenv("VAULT_ADDR", tt.address)
		t.Setenv("VAULT_NAMESPACE", tt.namespace)
		var stderr strings.Builder
		cmd := &cobra.Command{}
		cmd.SetErr(&stderr)
		login := AsReader(cmd, &config.Config{Vault: config.Vault{Address: "https://vault.invalid", Namespace: tt.configured}})

		login.WarnIfOverridden()
		if got := stderr.String(); !strings.Contains(got, tt.want) || (tt.want == "" && got != "") {
			t.Errorf("%+v: got message %q", tt, got)
		}
		if got := strings.Join(login.OverridingVariables(), " "); got != tt.wantVariables {
			t.Errorf("%+v: got variables %q", tt, got)
		}
	}
}

func TestOperatorLoginOpensOnlyConfiguredAddress(t *testing.T) {
	for name, tt := range map[string]struct {
		configured, variable string
		refused              bool
	}{
		"unset":         {configured: "https://vault.invalid"},
		"final slash":   {configured: "https://vault.invalid", variable: "https://vault.invalid/"},
		"capitals":      {configured: "https://vault.invalid", variable: "https://Vault.invalid"},
		"default port":  {configured: "https://vault.invalid", variable: "https://vault.invalid:443"},
		"localhost":     {configured: "https://127.0.0.1:8200", variable: "https://localhost:8200/"},
		"127.0.0.1":     {configured: "https://localhost:8200", variable: "https://127.0.0.1:8200"},
		"other host":    {configured: "https://localhost:8200", variable: "https://localhost.invalid:8200", refused: true},
		"other port":    {configured: "https://127.0.0.1:8200", variable: "https://localhost:8201", refused: true},
		"other scheme":  {configured: "https://vault.invalid:8200", variable: "http://vault.invalid:8200", refused: true},
		"other subpath": {configured: "https://vault.invalid/prod", variable: "https://vault.invalid/staging", refused: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Setenv("VAULT_ADDR", tt.variable)
			t.Setenv("VAULT_TOKEN", "operator-token")
			login := AsOperator(&cobra.Command{}, &config.Config{Vault: config.Vault{Address: tt.configured}})

			_, err := login.Open(t.Context(), CheckTimeout)

			expect.Equal(t, "refused", errors.Is(err, ErrOtherVault), tt.refused)
			expect.Equal(t, "uses the configured address", err == nil && login.Vault.Address == tt.configured, !tt.refused)
		})
	}
}

// `signet init` leaves an ignored namespace out of signet.yaml, while a script may keep the variable set.
func TestIgnoredNamespaceIsNoOverride(t *testing.T) {
	for name, tt := range map[string]struct {
		health       string
		otherAddress bool
		want         bool
	}{
		"Vault Community":         {health: `{"enterprise":false}`},
		"another Vault Community": {health: `{"enterprise":false}`, otherAddress: true, want: true},
		"Vault Enterprise":        {health: `{"enterprise":true}`, want: true},
		"OpenBao":                 {health: `{}`, want: true},
	} {
		t.Run(name, func(t *testing.T) {
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				responses := map[string]string{"/v1/sys/health": tt.health, "/v1/auth/token/lookup-self": `{"data":{"ttl":0}}`}
				_, _ = io.WriteString(w, responses[r.URL.Path])
			}))
			defer server.Close()
			cfg := &config.Config{Vault: config.Vault{Address: server.URL}}
			if tt.otherAddress {
				cfg.Vault.Address = "https://vault.invalid"
			}
			t.Setenv("VAULT_ADDR", server.URL)
			t.Setenv("VAULT_NAMESPACE", "org/team")
			t.Setenv("VAULT_TOKEN", "operator-token")

			var stderr strings.Builder
			cmd := &cobra.Command{}
			cmd.SetContext(t.Context())
			cmd.SetErr(&stderr)
			login := AsReader(cmd, cfg)
			login.WarnIfOverridden()
			if err := login.Connect(t.Context(), 0); err != nil {
				t.Fatal(err)
			}

			expect.Equal(t, "a note on stderr", stderr.Len() > 0, tt.want)
			expect.Equal(t, "overridden", login.Overridden(), tt.want)
			expect.Equal(t, "a change is refused", errors.Is(AsOperator(cmd, cfg).Connect(t.Context(), 0), ErrOtherVault), tt.want)
		})
	}
}

func TestHintAdvisesDedicatedToken(t *testing.T) {
	login := &OperatorLogin{Config: &config.Config{}}
	if err := login.Hint(vaultapi.ErrPermissionDenied); !strings.Contains(err.Error(), "dedicated token") {
		t.Errorf("got %v, want advice to use a dedicated token", err)
	}
}

func TestHintNamesTransitMount(t *testing.T) {
	for mount, want := range map[string]bool{"transit": false, "crypto": true} {
		t.Run(mount, func(t *testing.T) {
			login := &OperatorLogin{Config: &config.Config{Vault: config.Vault{TransitMount: mount}}}

			hint := login.Hint(vaultapi.ErrPermissionDenied).Error()

			expect.Equal(t, "the hint adapts the paths", strings.Contains(hint, "replace transit with "+mount), want)
		})
	}
}
