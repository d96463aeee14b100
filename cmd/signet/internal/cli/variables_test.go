package cli

import (
	"io"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"signet/config"
	"signet/testutil"
)

func TestOpenBaoVariablesOverrideConfiguration(t *testing.T) {
	pem := testutil.TempFile(t, "client.pem", "")
	for name, value := range map[string]string{
		"BAO_ADDR": "https://bao.example.com", "BAO_NAMESPACE": "team", "BAO_CACERT": "ca.pem",
		"BAO_CLIENT_CERT": pem, "BAO_CLIENT_KEY": pem, "BAO_TLS_SERVER_NAME": "bao",
	} {
		t.Setenv(name, value)
	}

	v := AsOperator(&cobra.Command{}, &config.Config{}).Vault
	if v.Address != "https://bao.example.com" || v.Namespace != "team" || v.CACert != "ca.pem" {
		t.Errorf("got %+v, want the address, namespace and CA from the variables", v)
	}
	got, err := operatorTLS(v.TLS)
	if want := (config.VaultTLS{Cert: pem, Key: pem, ServerName: "bao"}); err != nil || got != want {
		t.Errorf("got %+v, %v; want %+v", got, err, want)
	}
}

func TestOpenBaoTokenPrecedesEarlierLogin(t *testing.T) {
	home := t.TempDir()
	testutil.WriteIn(t, home, ".vault-token", "earlier")
	t.Setenv("HOME", home)
	file := testutil.TempFile(t, "token", "current\n")

	for _, c := range []struct{ name, value, wantSource string }{
		{"BAO_TOKEN", "current", "BAO_TOKEN"},
		{"BAO_TOKEN_PATH", file, file},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Setenv(c.name, c.value)
			if token, source, err := OperatorToken(); token != "current" || source != c.wantSource || err != nil {
				t.Errorf("got %q from %s, %v; want the token from %s", token, source, err, c.wantSource)
			}
		})
	}
}

func TestConflictingVariablesStopOperatorCommands(t *testing.T) {
	for _, c := range []struct {
		command, suffix, vault, bao string
		wantRun                     bool
	}{
		{"init", "TOKEN", "SECRET-1", "SECRET-2", false},
		{"check", "ADDR", "https://a", "https://b", false},
		{"init", "NAMESPACE", "team", "", false}, // bao would use the root namespace
		{"init", "NAMESPACE", "team", "team", true},
		{"serve", "ADDR", "https://a", "https://b", true},
		{"token", "TOKEN", "SECRET-1", "SECRET-2", true},
	} {
		t.Run(c.command+" "+c.suffix, func(t *testing.T) {
			t.Setenv("VAULT_"+c.suffix, c.vault)
			t.Setenv("BAO_"+c.suffix, c.bao)
			ran := false
			root := NewRoot("dev", &cobra.Command{Use: c.command, RunE: func(*cobra.Command, []string) error { ran = true; return nil }})

			var stderr strings.Builder
			Run(t.Context(), root, []string{c.command}, io.Discard, &stderr)

			reported := strings.Contains(stderr.String(), "VAULT_"+c.suffix+" and BAO_"+c.suffix+" differ")
			if ran != c.wantRun || reported == c.wantRun || strings.Contains(stderr.String(), "SECRET") {
				t.Errorf("got ran = %t and %q, want ran = %t and no value in the output", ran, &stderr, c.wantRun)
			}
		})
	}
}

func TestIncompleteClientCertificateNamesOpenBaoVariable(t *testing.T) {
	t.Setenv("BAO_CLIENT_CERT", "client.pem")

	_, err := operatorTLS(config.VaultTLS{})

	if err == nil || !strings.Contains(err.Error(), "BAO_CLIENT_CERT") {
		t.Errorf("got %v, want an error that names BAO_CLIENT_CERT", err)
	}
}
