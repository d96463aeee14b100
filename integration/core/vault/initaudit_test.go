package vault_test

import (
	"crypto/x509"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"signet/integration/harness"
	"signet/testutil"
	"signet/testutil/pemtest"
	"signet/testutil/redistest"
)

// TestSetupReconciles reconciles Vault's whole log, from before the first command, after the
// first setup and again after adding a ring.
func TestSetupReconciles(t *testing.T) {
	t.Parallel()
	harness.OnlyOn(t, harness.Process)
	for _, method := range []string{"approle", "kubernetes", "jwt", "cert"} {
		for name, ticket := range map[string]bool{"init": false, "ticket": true} {
			t.Run(name+" with "+method, func(t *testing.T) {
				t.Parallel()
				in := newInstallation(t)
				in.asAdmin(t, "vault write sys/config/auditing/request-headers/X-Correlation-Id hmac=false")
				// `signet init` sets up only AppRole, so it merely writes the other methods' files.
				in.initialize(t, ticket || method != "approle")
				provision := "signet vault init " + in.useMethod(t, method)
				if ticket {
					provision = "VAULT_TOKEN= " + provision + " --dry-run > ticket.sh; sh ticket.sh"
				}
				in.saveCredentials(t, in.asAdmin(t, provision))
				in.asAdmin(t, "signet vault check")
				in.issueToken(t)
				in.wantFindings(t, "after the setup")

				in.editConfig(t, `  - \{name: signet-es256.*\n`, "$0  - {name: signet-es384, algorithm: ES384}\n")
				in.asAdmin(t, provision)
				in.asAdmin(t, "signet vault check")
				in.issueToken(t)
				in.wantFindings(t, "after adding a ring")
			})
		}
	}
}

// An installation is a directory for Signet's files, and a Vault that has logged every request.
type installation struct {
	vault       *harness.Vault
	tls         redistest.PEMFiles
	dir, issuer string
	// keeperSection is set if the keeper is another workload. As with the chart, the auditor's
	// configuration then has the section, and the replica's does not.
	keeperSection string
}

func newInstallation(t *testing.T) *installation {
	t.Helper()
	in := &installation{tls: redistest.Certificates(t), dir: t.TempDir(), issuer: "http://" + harness.FreeAddr(t)}
	in.vault = harness.NewTLSVault(t, &in.tls)
	in.vault.EnableAudit(t)
	harness.InstallVaultCommand(t, in.dir)
	if err := os.Symlink(harness.SignetForCommands(t), filepath.Join(in.dir, "signet")); err != nil {
		t.Fatal(err)
	}
	return in
}

// asAdmin runs script with the root token, and returns its output.
func (in *installation) asAdmin(t *testing.T, script string) string {
	t.Helper()
	return harness.Command{
		Program:    "sh",
		Dir:        in.dir,
		VaultToken: in.vault.RootToken,
		Env:        []string{"VAULT_ADDR=" + in.vault.TLSAddr, "VAULT_CACERT=" + in.tls.CA, "PATH=" + in.dir + ":" + os.Getenv("PATH")},
	}.Run(t, "-ec", script).Want(t, 0).Output()
}

func (in *installation) initialize(t *testing.T, ticket bool) {
	t.Helper()
	out := in.asAdmin(t, fmt.Sprintf("signet init --issuer %s --vault %s --redis %s --ticket=%t", in.issuer, in.vault.TLSAddr, harness.NewRedis(t).Addr, ticket))
	testutil.WriteIn(t, in.dir, "client-secret", regexp.MustCompile(`sgc_[\w-]+`).FindString(out))
	// A parallel test could take the ops port that `signet init` chose.
	in.editConfig(t, `(?m)^ops: .*\n`, "")
	in.editConfig(t, `(?m)^(listen: \{address: "[^"]*")`, fmt.Sprintf("ops: {address: %q}\n$1, drain: 0s", harness.FreeAddr(t)))
}

func (in *installation) editConfig(t *testing.T, pattern, replacement string) {
	t.Helper()
	path := filepath.Join(in.dir, "signet.yaml")
	testutil.WriteFile(t, path, regexp.MustCompile(pattern).ReplaceAllString(string(testutil.ReadFile(t, path)), replacement))
}

// useMethod enables an auth method, configures the replica to use it, and returns the flags for
// `signet vault init`.
func (in *installation) useMethod(t *testing.T, method string) (flags string) {
	t.Helper()
	if method == "approle" {
		return ""
	}
	in.vault.Must(t, http.MethodPost, "sys/auth/"+method, map[string]string{"type": method})
	key, _ := harness.NewClusterKey(t)
	kubernetes := &cluster{key: key}
	testutil.WriteIn(t, in.dir, "issuer.jwt", kubernetes.issueToken(t, "first"))
	settings := "jwt_file: issuer.jwt"

	switch method {
	case "kubernetes":
		apiServer := httptest.NewServer(kubernetes)
		t.Cleanup(apiServer.Close)
		in.vault.Must(t, http.MethodPost, "auth/kubernetes/config", kubernetesAuthConfig(t, apiServer.URL))
		flags = "--bound-to tokens/signet --keeper-bound-to tokens/keeper"
	case "jwt":
		in.vault.Must(t, http.MethodPost, "auth/jwt/config", map[string]any{"jwt_validation_pubkeys": pemtest.Public(t, key.Public())})
		flags = "--bound-to system:serviceaccount:tokens:signet --keeper-bound-to keeper --bound-audience vault"
	case "cert":
		ca := pemtest.NewCA(t)
		for role := range credentialDirs {
			certificate := ca.Issue(t, role+".test", func(c *x509.Certificate) { c.Subject.CommonName = role })
			testutil.WriteIn(t, in.dir, role+".pem", certificate.PEM()+ca.PEM())
			testutil.WriteIn(t, in.dir, role+".key", certificate.KeyPEM(t))
		}
		settings = "cert: issuer.pem, key: issuer.key"
		flags = "--bound-to issuer.pem --keeper-bound-to keeper.pem"
	}

	in.editConfig(t, `(?m)^keeper:.*\n(  .*\n)*`, "")
	in.keeperSection = "keeper: {vault: {auth: {method: " + method + ", role: signet-keeper, " + strings.ReplaceAll(settings, "issuer", "keeper") + "}}}\n"
	in.editConfig(t, `auth:\n +method: approle\n.*\n.*\n`, "auth: {method: "+method+", role: signet-issuer, "+settings+"}\n")
	return flags
}

var credentialDirs = map[string]string{"issuer": "credentials", "keeper": "keeper"}

// saveCredentials saves any AppRole credentials that a ticket printed, according to their labels.
func (in *installation) saveCredentials(t *testing.T, output string) {
	t.Helper()
	labeled := regexp.MustCompile(`(?s)Credentials of the (\w+) role:.*?role_id +(\S+).*?wrapping_token: +(\S+)`)
	for _, match := range labeled.FindAllStringSubmatch(output, -1) {
		role, roleID, wrappingToken := match[1], match[2], match[3]
		testutil.WriteIn(t, in.dir, credentialDirs[role]+"/role_id", roleID)
		in.signet(t, "", wrappingToken).Run(t, "vault", "secret-id", "unwrap", fmt.Sprint("--keeper=", role == "keeper")).Want(t, 0)
	}
}

func (in *installation) signet(t *testing.T, vaultToken, stdin string) harness.Command {
	t.Helper()
	return harness.Command{Program: harness.SignetForCommands(t), Dir: in.dir, VaultToken: vaultToken, Stdin: stdin}
}

// issueToken runs a replica until it has issued one token.
func (in *installation) issueToken(t *testing.T) {
	t.Helper()
	replica := harness.StartChild(t, "signet", harness.SignetBinary(t), "serve", "--config", filepath.Join(in.dir, "signet.yaml"))
	defer replica.Stop(t)
	harness.Eventually(t, time.Minute, "a token", func() bool {
		if replica.Exited() {
			t.Fatalf("the replica exited:\n%s", replica.Log())
		}
		return in.signet(t, "", "").Run(t, "token", "--issuer", in.issuer, "--client", "app", "--client-secret-file", "client-secret").Code == 0
	})
}

func (in *installation) wantFindings(t *testing.T, when string, want ...string) {
	t.Helper()
	config := testutil.WriteIn(t, in.dir, "auditor.yaml", string(testutil.ReadFile(t, filepath.Join(in.dir, "signet.yaml")))+in.keeperSection)
	result := in.signet(t, in.vault.NewToken(t, "signet-auditor"), "").
		Run(t, "audit", "reconcile", "--config", config, "--vault-log", in.vault.AuditLog(t), "-o", "json")
	var out struct{ Findings []struct{ Kind string } }
	if err := json.Unmarshal([]byte(result.Stdout), &out); err != nil {
		t.Fatalf("%s: %v\n%s", when, err, result.Output())
	}
	var got []string
	for _, f := range out.Findings {
		got = append(got, f.Kind)
	}
	if !slices.Equal(got, want) || (result.Code == 0) != (len(want) == 0) {
		t.Errorf("%s: got exit code %d and %q, want %q:\n%s", when, result.Code, got, want, result.Output())
	}
	if !strings.Contains(result.Stdout, "enabled heads") {
		t.Errorf("%s: the first command is not among the notes:\n%s", when, result.Stdout)
	}
}

// A ticket relies on this exit code to find the missing keys, so the emulated CLI must have it too.
func TestCLIFailsToReadMissingKey(t *testing.T) {
	t.Parallel()
	harness.OnlyOn(t, harness.Process)
	out := newInstallation(t).asAdmin(t, `vault secrets enable transit; vault read transit/keys/missing || echo "exit code $?"`)
	if !strings.Contains(out, "exit code 2\n") {
		t.Errorf("want exit code 2, got:\n%s", out)
	}
}
