package cli

import (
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
		login := AsOperator(cmd, &config.Config{Vault: config.Vault{Address: "https://vault.invalid", Namespace: tt.configured}})

		login.WarnIfOverridden()
		for _, got := range []string{stderr.String(), login.Scope()} {
			if !strings.Contains(got, tt.want) || tt.want == "" && got != "" {
				t.Errorf("%+v: got message %q", tt, got)
			}
		}
		if got := strings.Join(login.OverridingVariables(), " "); got != tt.wantVariables {
			t.Errorf("%+v: got variables %q", tt, got)
		}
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
