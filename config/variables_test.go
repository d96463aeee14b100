package config_test

import (
	"slices"
	"strings"
	"testing"

	"signet/config"
	"signet/internal/finding"
	"signet/testutil"
)

const envConfig = `issuer: {env: T_ISSUER}
listen:
  address: {env: T_LISTEN}
  mtls: {address: {env: T_MTLS}, url: {env: T_MTLS_URL}, cert: c.pem, key: k.pem}
ops:
  address:
    env: T_OPS
vault:
  address: {env: T_VAULT}
  namespace: {env: T_NAMESPACE}
  auth: {method: token_file, token_file: token}
rings: [{name: signet-es256}]
redis: {addresses: ["a.example.com:6379", {env: T_REDIS}], cluster: true, tls: {}}
audit: {replica: {env: T_REPLICA}}
`

var testVariables = map[string]struct{ field, value string }{
	"T_ISSUER":    {"issuer", "https://tokens.example.com"},
	"T_LISTEN":    {"listen.address", ":1"},
	"T_MTLS":      {"listen.mtls.address", ":2"},
	"T_MTLS_URL":  {"listen.mtls.url", "https://mtls.example.com"},
	"T_OPS":       {"ops.address", ":3"},
	"T_VAULT":     {"vault.address", "https://vault.example.com"},
	"T_NAMESPACE": {"vault.namespace", "team"},
	"T_REDIS":     {"redis.addresses[1]", "b.example.com:6379"},
	"T_REPLICA":   {"audit.replica", "signet-0"},
}

func setEnvironment(t *testing.T) {
	t.Helper()
	for name, setting := range testVariables {
		t.Setenv(name, setting.value+"\n") // a Kubernetes Secret created from a file ends in a newline
	}
}

func TestSettingsFromEnvironment(t *testing.T) {
	setEnvironment(t)
	path := testutil.TempFile(t, "signet.yaml", envConfig)
	c, err := config.Load(path)
	if err != nil {
		t.Fatal(err)
	}
	for name, got := range map[string]string{
		"T_ISSUER": c.Issuer, "T_LISTEN": c.Listen.Address, "T_MTLS": c.Listen.MTLS.Address, "T_MTLS_URL": c.Listen.MTLS.URL,
		"T_OPS": c.Ops.Address, "T_VAULT": c.Vault.Address, "T_NAMESPACE": c.Vault.Namespace,
		"T_REDIS": c.Redis.Addresses[1], "T_REPLICA": c.Audit.Replica,
	} {
		if want := testVariables[name]; got != want.value {
			t.Errorf("%s: got %q, want %q", want.field, got, want.value)
		}
	}
	if err := c.RequireVariables(); err != nil {
		t.Error(err)
	}
	if got, err := config.LoadOpsAddress(path); got != ":3" || err != nil {
		t.Errorf("LoadOpsAddress: got %q, %v, want :3", got, err)
	}
}

func TestEmptyVariableFailsOnlyWhereUsed(t *testing.T) {
	path := testutil.TempFile(t, "signet.yaml", envConfig)

	for name, setting := range testVariables {
		t.Run(name, func(t *testing.T) {
			setEnvironment(t)
			t.Setenv(name, " ")
			c, err := config.LoadForCheck(path)
			if err != nil {
				t.Fatal(err)
			}
			_, loadErr := config.Load(path)
			_, opsErr := config.LoadOpsAddress(path)

			want := setting.field + ": environment variable " + name + " is empty"
			for caller, tt := range map[string]struct {
				err     error
				wantErr bool
			}{
				"serve":  {c.RequireVariables(), true},
				"Load":   {loadErr, name == "T_ISSUER" || name == "T_NAMESPACE"},
				"health": {opsErr, name == "T_OPS"},
				"Vault":  {c.Vault.Unresolved, name == "T_VAULT" || name == "T_NAMESPACE"},
				"Redis":  {c.Redis.Unresolved, name == "T_REDIS"},
			} {
				if tt.wantErr && (tt.err == nil || !strings.Contains(tt.err.Error(), want)) {
					t.Errorf("%s: got %v, want %q", caller, tt.err, want)
				}
				if !tt.wantErr && tt.err != nil {
					t.Errorf("%s: got %v, want no error", caller, tt.err)
				}
			}
		})
	}
}

func TestLoadForCheckNeedsNoVariables(t *testing.T) {
	for _, vault := range []string{"vault:\n", "vault:\n  insecure: true\n"} {
		c, err := config.LoadForCheck(testutil.TempFile(t, "signet.yaml", strings.Replace(envConfig, "vault:\n", vault, 1)))
		if err != nil {
			t.Fatal(err)
		}
		err = c.RequireVariables()
		for name := range testVariables {
			if err == nil || !strings.Contains(err.Error(), name+" is not set") {
				t.Errorf("got %v, want %s to be reported", err, name)
			}
		}
	}
}

func TestInvalidUseOfVariables(t *testing.T) {
	for _, tt := range []struct{ name, old, replacement, want string }{
		{"invalid value", "T_ISSUER", "T_REPLICA", "signet.yaml:1: issuer: has no host (from environment variable T_REPLICA)"},
		{"plain HTTP", "T_VAULT", "T_HTTP", "vault.address: http would send the Vault token unencrypted"},
		{"same address twice", "T_OPS", "T_LISTEN", "is the public listener's address"},
		{"no name", "T_ISSUER", `""`, "issuer.env: is missing"},
		{"default value", "T_ISSUER", "T_ISSUER, default: x", "issuer.default: unknown key"},
		{"unsupported setting", "signet-es256", "{env: T_REPLICA}", "rings[0].name: expected a string, got {env: NAME}; write the value itself"},
		{"name with $", "T_ISSUER", "$T_ISSUER", "write the name without $, as in `{env: T_ISSUER}`"},
		{"whole list", `["a.example.com:6379", {env: T_REDIS}]`, "{env: T_REDIS}", "redis.addresses: expected a list"},
		{"shell syntax", "{env: T_ISSUER}", "${T_ISSUER}", "does not expand variables inside strings; use `{env: T_ISSUER}`"},
		{"shell syntax in a list", "{env: T_REDIS}", `"${T_REDIS:-redis}"`, "redis.addresses[1]: contains ${T_REDIS}"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			setEnvironment(t)
			t.Setenv("T_HTTP", "http://vault.example.com")
			_, err := config.Parse("signet.yaml", []byte(strings.Replace(envConfig, tt.old, tt.replacement, 1)))
			if err == nil || !strings.Contains(err.Error(), tt.want) {
				t.Errorf("got %v, want %q", err, tt.want)
			}
		})
	}
}

func TestUnexpandedVariableIsKeptWithWarning(t *testing.T) {
	setEnvironment(t)
	c, err := config.Parse("signet.yaml", []byte(strings.Replace(envConfig, "{env: T_REPLICA}", `"pod-${T_REPLICA}"`, 1)))
	if err != nil {
		t.Fatal(err)
	}
	if want := "pod-${T_REPLICA}"; c.Audit.Replica != want {
		t.Errorf("got replica %q, want %q", c.Audit.Replica, want)
	}
	if !slices.ContainsFunc(c.Warnings(), func(f finding.Finding) bool { return f.Where == "audit.replica" }) {
		t.Errorf("got warnings %v, want one about audit.replica", c.Warnings())
	}
	if c.CheckUnexpanded() == nil {
		t.Error("CheckUnexpanded() = nil, want an error")
	}
}

// A variable may hold a secret by mistake, so no message may repeat any part of its value.
func TestViolationsDoNotQuoteVariables(t *testing.T) {
	path := testutil.TempFile(t, "signet.yaml", envConfig)
	const secret = "hunter2"

	for name := range testVariables {
		if name == "T_NAMESPACE" || name == "T_REPLICA" { // these accept almost any text
			continue
		}

		for _, value := range []string{
			secret, "cache:" + secret, secret + "/:1", `"` + secret + `\`, "user:" + secret + "@cache:6380", "https://user:" + secret + "@cache",
			"cache:6380,password=" + secret + "=,ssl=True", "password=" + secret + ",cache:6380", "cache:6380 " + secret,
		} {
			setEnvironment(t)
			t.Setenv(name, value)
			_, err := config.Load(path)
			errs := []error{err}
			if name == "T_OPS" {
				_, err := config.LoadOpsAddress(path)
				errs = append(errs, err)
			}

			for _, err := range errs {
				if err == nil || !strings.Contains(err.Error(), "environment variable "+name) {
					t.Fatalf("%s=%s: got %v, want an error that names the variable", name, value, err)
				}
				if strings.Contains(err.Error(), secret) {
					t.Errorf("%s=%s: the error leaks the secret: %v", name, value, err)
				}
			}
		}
	}
}

func TestLiteralAddressIsCutBeforeOptions(t *testing.T) {
	setEnvironment(t)
	for address, want := range map[string]string{
		"cache:6380,password=hunter2,ssl=True": `"cache:6380,..."`,
		"cache:6380 -a hunter2":                `"cache:6380 ..."`,
		"cache;password=hunter2:6380":          `"cache;..."`,
		"password=hunter2,cache:6380":          `"password=..."`,
	} {
		_, err := config.Parse("signet.yaml", []byte(strings.Replace(envConfig, "a.example.com:6379", address, 1)))
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Fatalf("%s: got error %v, want one containing %q", address, err, want)
		}
		if strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: the error leaks the password: %v", address, err)
		}
	}
}
