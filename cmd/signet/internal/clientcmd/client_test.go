package clientcmd

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"signet/cmd/signet/internal/clitest"
	"signet/testutil"
	"signet/testutil/pemtest"
)

func TestNewFileModeDependsOnDirectoryMode(t *testing.T) {
	t.Parallel()
	for dirMode, want := range map[fs.FileMode]fs.FileMode{0o700: 0o600, 0o750: 0o640, 0o770: 0o640, 0o755: 0o644} {
		dir := t.TempDir()
		if err := os.Chmod(dir, dirMode); err != nil {
			t.Fatal(err)
		}
		file := filepath.Join(dir, "shop.yaml")
		signet.Run(t, clitest.ExitOK, "client", "new", "--file", file, "--id", "orders")
		info, err := os.Stat(file)
		if err != nil {
			t.Fatal(err)
		}
		if info.Mode() != want {
			t.Errorf("in a directory with mode %v: got %v, want %v", dirMode, info.Mode(), want)
		}
	}
}

// useUnsetIssuer makes the configuration read its issuer from an unset environment
// variable.
func (f clientsFixture) useUnsetIssuer(t *testing.T) {
	t.Helper()
	path := filepath.Join(f.dir, "signet.yaml")
	text := regexp.MustCompile(`(?m)^issuer:.*\n`).ReplaceAllString(string(testutil.ReadFile(t, path)), "")
	testutil.WriteFile(t, path, "issuer: {env: T_UNSET_ISSUER}\n"+text)
}

func TestNewClientFindsConfigWithUnsetVariable(t *testing.T) {
	t.Parallel()
	f := newClientsFixture(t, nil)
	f.useUnsetIssuer(t)
	_, stderr := signet.Run(t, clitest.ExitOK, "client", "new", "--file", f.file("shop.yaml"), "--id", "orders", "--introspect", "--audience", "api")
	if stderr != "" {
		t.Errorf("got %q, want no warning", stderr)
	}
}

func TestNewClientWithoutSecret(t *testing.T) {
	t.Parallel()
	const san = "spiffe://example.com/shop/cart"
	f := newClientsFixture(t, map[string]string{
		"ca.pem":    pemtest.NewCA(t).PEM(),
		"shop.yaml": "issuers: [{name: ci, issuer: \"https://ci.example.com\"}]\n",
	})
	create := func(wantCode int, flags ...string) (stdout, stderr string) {
		t.Helper()
		return signet.Run(t, wantCode, append([]string{"client", "new", "--file", f.file("shop.yaml"), "--grant", "client_credentials", "--audience", "api"}, flags...)...)
	}
	stdout, stderr := create(clitest.ExitOK, "--id", "job", "--assertion", "{issuer: ci, subject: deploy}", "-o", "json")
	if strings.Contains(stdout, "secret") || stderr != "" {
		t.Errorf("got stdout %q and stderr %q, want no secret and no warning", stdout, stderr)
	}
	stdout, stderr = create(clitest.ExitOK, "--id", "cart", "--certificate", `{ca_cert: ca.pem, uri: "`+san+`"}`, "--certificate-bound")
	if !strings.HasPrefix(stdout, "Updated ") {
		t.Errorf("got %q, want it to start with \"Updated\", not with a secret", stdout)
	}
	clitest.WantContains(t, stderr, "until you set listen.mtls")
	text := string(testutil.ReadFile(t, f.file("shop.yaml")))
	clitest.WantContains(t, text, "assertions: [{issuer: ci, subject: deploy}]", `certificates: [{ca_cert: "ca.pem", uri: "`+san+`"}]`, "certificate_bound: true")
	if strings.Contains(text, "secrets") {
		t.Errorf("the file unexpectedly contains a secret:\n%s", text)
	}

	for want, flags := range map[string][]string{
		"none.pem":                   {"--certificate", "{ca_cert: none.pem, dns: a.example.com}"},
		"exactly one of uri and dns": {"--certificate", "{ca_cert: ca.pem}"},
		"requires certificates":      {"--certificate-bound"},
		"assertions":                 {"--assertion", " "},
	} {
		_, stderr := create(clitest.ExitUsage, append(flags, "--id", "invalid")...)
		clitest.WantContains(t, stderr, want)
	}

	f.recordUse(t, "cart", "certificate "+san, "10.0.3.7")
	stdout, _ = signet.Run(t, clitest.ExitOK, "client", "list", "--config", filepath.Join(f.dir, "signet.yaml"))
	clitest.WantContains(t, stdout, "certificate "+san+"  20", "10.0.3.7", "workload of ci")
}

func TestNewClientErrorsIncludeRemedy(t *testing.T) {
	t.Parallel()
	file := testutil.TempFile(t, "clients.yaml", "clients:\n  - id: demo\n")
	for _, c := range []struct {
		flags string
		code  int
		want  string
	}{
		{"--id demo", clitest.ExitFailed, "client demo already exists at " + file},
		{"--id a --assertion ci", clitest.ExitUsage, "got a string; use a mapping such as '{issuer: ci, subject: deploy}'"},
		{"--id a --own-claims {https://example.com:8443/t:}", clitest.ExitUsage, "quote a key that contains a colon"},
		{"--id a --users okta", clitest.ExitUsage, "got a string; use a mapping such as '{issuer: okta, audience: 0oa1}'"},
		{"--id a --certificate ca.pem", clitest.ExitUsage, "got a string; use a mapping such as '{ca_cert: "},
	} {
		_, stderr := signet.Run(t, c.code, append([]string{"client", "new", "--file", file}, strings.Fields(c.flags)...)...)
		clitest.WantContains(t, stderr, c.want)
	}
}
