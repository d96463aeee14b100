package manual

import (
	"net/http"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"signet/integration/harness"
	"signet/testutil"
	"signet/testutil/doctest"
)

const vaultReference = "docs/operate/vault.md"

// A freshInstall holds an empty directory and new Vault and Redis servers, ready for a test
// to run signet init.
type freshInstall struct {
	vault       *harness.Vault
	signet      *harness.Signet
	user, admin terminal // user has no Vault token; admin has the root token
	servers     []string // replacement pairs (old, new) that point commands at the test's servers
}

func newFreshInstall(t *testing.T) *freshInstall {
	t.Helper()
	harness.OnlyOn(t, harness.Process, harness.Docker) // the default names would clash with other tests in a shared Vault
	f := &freshInstall{vault: harness.NewVault(t), signet: &harness.Signet{URL: "http://" + harness.FreeAddr(t)}}
	f.vault.EnableAudit(t)
	f.user = newTerminal(t, t.TempDir())
	f.admin = f.user.withVault(f.vault, f.vault.RootToken)
	f.servers = []string{
		doctest.ExampleIssuer, f.signet.URL, "https://vault.example.com:8200", f.vault.Addr, "redis.example.com:6379", harness.NewRedis(t).Addr,
	}
	return f
}

func (f *freshInstall) read(t *testing.T, name string) string {
	t.Helper()
	return string(testutil.ReadFile(t, filepath.Join(f.user.dir, name)))
}

// wantCheckPassed requires "signet vault check" to pass with the signet.yaml in dir.
func (f *freshInstall) wantCheckPassed(t *testing.T, dir string) {
	t.Helper()
	if out := f.admin.run(t, "signet vault check --config "+dir+"/signet.yaml"); !strings.Contains(out, " checks passed\n") {
		t.Errorf("signet vault check in %s:\n%s", dir, out)
	}
}

// wantNewSecretID runs the given commands and checks that they replace the SecretID in dir
// with a new, working SecretID.
func (f *freshInstall) wantNewSecretID(t *testing.T, term terminal, dir, commands string) {
	t.Helper()
	file := filepath.Join(dir, "credentials", "secret_id")
	old := f.read(t, file)
	term.run(t, commands)
	if f.read(t, file) == old {
		t.Errorf("%s is unchanged after:\n%s", file, commands)
	}
	f.wantCheckPassed(t, dir)
}

// withFreeOpsPort returns config with another ops port, because a parallel test could take the
// port that signet init chose.
func withFreeOpsPort(t *testing.T, config string) string {
	t.Helper()
	return regexp.MustCompile(`(?m)^ops: .*\n`).ReplaceAllString(config, "") + `ops: {address: "` + harness.FreeAddr(t) + "\"}\n"
}

// TestDocumentedSetup deploys Signet as the README describes. It then uses the commands in
// docs/operate/vault.md to rotate the SecretID and move the transit mount.
func TestDocumentedSetup(t *testing.T) {
	t.Parallel()
	f := newFreshInstall(t)
	policy := testutil.ReadFile(t, filepath.Join(testutil.Root(), "deploy", "vault", "operator.hcl"))
	f.vault.Must(t, http.MethodPut, "sys/policies/acl/signet-operator", map[string]string{"policy": string(policy)})
	operator := f.user.withVault(f.vault, f.vault.NewToken(t, "signet-operator"))

	initialize, serve, _ := strings.Cut(doctest.Read(t, "README.md").BlockWith(t, "signet init", append(f.servers, "bin/signet", "signet")...), "\n")
	app := harness.Client{ID: "app", Secret: printedSecret(t, operator.run(t, initialize))}
	config := withFreeOpsPort(t, f.read(t, "signet.yaml"))
	testutil.WriteIn(t, f.user.dir, "signet.yaml", config)
	replica := f.user.start(t, serve)
	kid := harness.KID(t, awaitToken(t, f.signet, app))

	f.wantNewSecretID(t, operator, ".", doctest.Read(t, vaultReference).BlockWith(t, "secret-id new\n"))

	testutil.WriteIn(t, f.user.dir, "signet.yaml", doctest.Replace(t, "signet.yaml", config, "\nvault:\n", "\nvault:\n  transit_mount: signing\n"))
	f.admin.run(t, doctest.Read(t, vaultReference).BlockWith(t, "vault secrets move"))
	replica.Kill() // Stop would wait for listen.drain
	f.user.start(t, serve)
	if got := harness.KID(t, awaitToken(t, f.signet, app)); got != kid {
		t.Errorf("after moving the mount: got kid %s, want %s", got, kid)
	}
	f.wantCheckPassed(t, ".")
}
