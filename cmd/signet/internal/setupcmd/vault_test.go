package setupcmd

import (
	"net/http/httptest"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"signet/admin/vaultinit"
	"signet/cmd/signet/internal/cli"
	"signet/cmd/signet/internal/clitest"
	"signet/config"
	"signet/server/connect"
	"signet/signer"
	"signet/testutil/filetest"
)

// TestProfilesThatShareAKey configures profiles of JWTs that sign with the same key. The configuration
// for `signet vault init` must have this key only once. For each key version it must have all kids of
// the profiles, and each kid only once.
func TestProfilesThatShareAKey(t *testing.T) {
	t.Parallel()
	cfg := &config.Config{JWTs: []signer.Profile{
		{Name: "a", Key: "shared", Version: 1, KID: "kid-a"},
		{Name: "b", Key: "shared", Version: 1, KID: "kid-b"},
		{Name: "c", Key: "shared", Version: 1, KID: "kid-b"},
		{Name: "d", Key: "shared", Version: 2, KID: ""},
	}}
	keys := connect.VaultInitConfig(cfg, vaultinit.Config{}).JWTs
	if len(keys) != 1 {
		t.Fatalf("%d keys, want 1: %+v", len(keys), keys)
	}
	want := map[int][]string{1: {"kid-a", "kid-b"}, 2: {""}}
	if got := keys[0].KIDs; !reflect.DeepEqual(got, want) {
		t.Errorf("kids %v, want %v", got, want)
	}
}

// TestVaultInitFromElsewhere runs `signet vault init` in the directory above that of
// signet.yaml, which has relative paths. What the command prints must name the files beside
// signet.yaml, and not files in the working directory.
func TestVaultInitFromElsewhere(t *testing.T) {
	const (
		tokenLogin   = "auth: {method: token, token: {file: token}}"
		appRoleLogin = "auth: {method: approle, role_id: {file: credentials/role_id}, secret_id: {file: credentials/secret_id}}"
	)
	config := strings.Replace(clitest.ValidConfig, tokenLogin, appRoleLogin, 1)
	configDir := clitest.NewDir(t, map[string]string{"signet.yaml": config})
	clitest.ClearVaultToken(t) // so the command prints commands for Vault, with these files
	t.Chdir(filepath.Dir(configDir))
	relative := filepath.Join(filepath.Base(configDir), "signet.yaml")
	stdout, _ := signet.Run(t, clitest.ExitOK, "vault", "init", "--dry-run", "--config", relative)
	for _, file := range []string{"role_id", "secret_id"} {
		clitest.WantTexts(t, stdout, `"`+filepath.Join(configDir, "credentials", file)+`"`)
	}
}

// stayingSealed is a value for sealedFor of FakeVault. It is more requests than any test sends, so
// the fake Vault stays sealed.
const stayingSealed = 1 << 30

// vaultInitEnv is what `signet vault init` finds in its configuration, environment and home
// directory. "" = not there.
type vaultInitEnv struct {
	configAddress string // vault.address in signet.yaml, whose namespace is "team"
	addr          string // VAULT_ADDR
	namespace     string // VAULT_NAMESPACE
	caCert        string // VAULT_CACERT
	token         string // VAULT_TOKEN
	tokenFile     string // the text of ~/.vault-token
}

// vaultInitDryRun runs `signet vault init --dry-run` with more flags. The last flag wins, so with
// --dry-run=false the run is not a dry run.
func vaultInitDryRun(t *testing.T, wantCode int, env vaultInitEnv, flags ...string) (stdout, stderr string) {
	t.Helper()
	home := t.TempDir()
	t.Setenv("HOME", home)
	t.Setenv("VAULT_ADDR", env.addr)
	t.Setenv("VAULT_NAMESPACE", env.namespace)
	t.Setenv("VAULT_CACERT", env.caCert)
	t.Setenv("VAULT_TOKEN", env.token)
	if env.tokenFile != "" {
		filetest.Write(t, filepath.Join(home, ".vault-token"), env.tokenFile)
	}
	path := filepath.Join(home, "signet.yaml")
	filetest.Write(t, path, `issuer: https://tokens.example.com
vault:
  address: `+env.configAddress+`
  namespace: team
  insecure: true
  auth: {method: token, token: {env: UNSET}}
rings:
  - {name: signet-es256, algorithm: ES256}
redis: {tls: {}}
`)
	return signet.Run(t, wantCode, append([]string{"vault", "init", "--config", path, "--dry-run"}, flags...)...)
}

// TestVaultInitFindsTheOperator gives the operator's token in VAULT_TOKEN and in the home
// directory, and the address and the namespace in environment variables and in the configuration.
// The environment variables must win each time. But the lines that the command prints for
// signet.yaml must have the configuration's address.
//
// In the name of a case, "that file" is ~/.vault-token. The case VAULT_NAMESPACE has the same namespace
// as signet.yaml, so it does not show which of the two wins. The case "another namespace" of
// TestVaultInitSaysWhatIsWrong shows that the variable wins.
func TestVaultInitFindsTheOperator(t *testing.T) {
	address, _ := clitest.FakeVault(t, 0)
	for name, env := range map[string]vaultInitEnv{
		"a token in the home directory":             {configAddress: address, tokenFile: "operators\n"},
		"VAULT_TOKEN, and another one in that file": {configAddress: address, token: "operators", tokenFile: "another"},
		"VAULT_ADDR, and another configuration":     {configAddress: clitest.Nowhere, addr: address, token: "operators"},
		"VAULT_NAMESPACE":                           {configAddress: address, namespace: "team", token: "operators"},
	} {
		t.Run(name, func(t *testing.T) {
			stdout, _ := vaultInitDryRun(t, clitest.ExitOK, env)
			clitest.WantTexts(t, stdout, "would make   key            transit/keys/signet-es256", "address: "+env.configAddress)
		})
	}
}

// TestVaultInitSaysWhatIsWrong gives a token, an address or a CA that cannot be used. The error
// must say which of them is wrong, and must not have the token.
func TestVaultInitSaysWhatIsWrong(t *testing.T) {
	address, _ := clitest.FakeVault(t, 0)
	sealed, _ := clitest.FakeVault(t, stayingSealed)
	untrusted := httptest.NewTLSServer(nil)
	t.Cleanup(untrusted.Close)
	for name, c := range map[string]struct {
		env       vaultInitEnv
		wantError []string
	}{
		"a wrong VAULT_TOKEN": {
			env:       vaultInitEnv{configAddress: address, token: "wrong"},
			wantError: []string{"the token of VAULT_TOKEN is refused"},
		},
		"a wrong token in the home directory": {
			env:       vaultInitEnv{configAddress: address, tokenFile: "wrong"},
			wantError: []string{".vault-token is refused"},
		},
		"another namespace": {
			env:       vaultInitEnv{configAddress: address, namespace: "other", token: "operators"},
			wantError: []string{"is refused"},
		},
		"no server": {
			env:       vaultInitEnv{configAddress: clitest.Nowhere, token: "operators"},
			wantError: []string{clitest.Nowhere, "it does not answer"},
		},
		"a sealed Vault": {
			env:       vaultInitEnv{configAddress: sealed, token: "operators"},
			wantError: []string{"it is sealed"},
		},
		"an untrusted certificate": {
			env:       vaultInitEnv{configAddress: address, addr: untrusted.URL, token: "operators"},
			wantError: []string{"set VAULT_CACERT"},
		},
		"a missing CA file": {
			env:       vaultInitEnv{configAddress: address, token: "operators", caCert: "/nowhere.pem"},
			wantError: []string{"/nowhere.pem"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			_, stderr := vaultInitDryRun(t, clitest.ExitFailed, c.env)
			clitest.WantTexts(t, stderr, c.wantError...)
			if c.env.token != "" && strings.Contains(stderr, c.env.token) {
				t.Errorf("the token is in the error: %s", stderr)
			}
		})
	}
}

// TestVaultInitNeedsAToken runs the command without a Vault token. It must fail and say where to
// put one. A dry run must succeed, and print commands for other people to run.
func TestVaultInitNeedsAToken(t *testing.T) {
	env := vaultInitEnv{configAddress: clitest.Nowhere}
	_, stderr := vaultInitDryRun(t, clitest.ExitFailed, env, "--dry-run=false") // not a dry run
	clitest.WantTexts(t, stderr, "set VAULT_TOKEN")
	stdout, _ := vaultInitDryRun(t, clitest.ExitOK, env)
	clitest.WantTexts(t, stdout, "vault write transit/keys/signet-es256 ")
}

// TestVaultInitExitCode runs dry runs with --exit-code. A pipeline uses that flag to learn whether
// there is something to do in Vault, which is the case here. Without a token the command cannot
// know that, so it must fail.
func TestVaultInitExitCode(t *testing.T) {
	address, _ := clitest.FakeVault(t, 0)
	for name, c := range map[string]struct {
		token     string
		flags     []string
		want      int
		wantError string
	}{
		"something to do":   {token: "operators", flags: []string{"--exit-code"}, want: clitest.ExitFound},
		"without the flag":  {token: "operators", want: clitest.ExitOK},
		"without a token":   {flags: []string{"--exit-code"}, want: clitest.ExitFailed, wantError: cli.ErrNoOperatorToken.Error()},
		"without --dry-run": {token: "operators", flags: []string{"--exit-code", "--dry-run=false"}, want: clitest.ExitUsage},
	} {
		t.Run(name, func(t *testing.T) {
			_, stderr := vaultInitDryRun(t, c.want, vaultInitEnv{configAddress: address, token: c.token}, c.flags...)
			clitest.WantTexts(t, stderr, c.wantError)
		})
	}
}

// TestVaultInitWaits uses a Vault that is sealed for the first two requests. With --wait the
// command must try again until Vault is unsealed, and then do its work. It must say only once why
// it waits.
func TestVaultInitWaits(t *testing.T) {
	address, requests := clitest.FakeVault(t, 2)
	stdout, stderr := vaultInitDryRun(t, clitest.ExitOK, vaultInitEnv{configAddress: address, token: "operators"}, "--wait", "1m")
	const fewest = 5 // two while Vault is sealed, the one that succeeds, and at least two for the work
	if n := requests.Load(); n < fewest {
		t.Errorf("%d requests, want at least %d", n, fewest)
	}
	if n := strings.Count(stderr, "it is sealed"); n != 1 {
		t.Errorf("it says %d times that Vault is sealed, want once: %s", n, stderr)
	}
	clitest.WantTexts(t, stdout, "would make")
}

// TestWorkloadsByCertificate names the certificates of issuer and keeper, for logins by certificate. The
// roles must get the certificates themselves, and not the paths of their files. That must also hold if the
// configuration is that of a replica, which has no section keeper.
func TestWorkloadsByCertificate(t *testing.T) {
	t.Parallel()
	dir := clitest.NewDir(t, map[string]string{"issuer.pem": "of the issuer", "keeper.pem": "of the keeper"})
	byCert := config.Auth{Method: config.AuthCert}
	for name, keeper := range map[string]*config.Keeper{
		"a section keeper":  {Auth: byCert},
		"no section keeper": nil,
	} {
		cfg := &config.Config{Vault: config.Vault{Auth: byCert}, Keeper: keeper}
		var o vaultinit.Config
		flags := workloadFlags{issuer: filepath.Join(dir, "issuer.pem"), keeper: filepath.Join(dir, "keeper.pem")}
		if err := flags.apply(&o, cfg); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		if o.Issuer.Bound != "of the issuer" || o.Keeper.Bound != "of the keeper" {
			t.Errorf("%s: the issuer's is %q, the keeper's %q", name, o.Issuer.Bound, o.Keeper.Bound)
		}
	}
}
