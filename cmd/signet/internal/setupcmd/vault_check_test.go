package setupcmd

import (
	"encoding/json"
	"fmt"
	"math"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"signet/cmd/signet/internal/cli"
	"signet/cmd/signet/internal/clitest"
	"signet/internal/finding"
	"signet/testutil/expect"
	"signet/vaultkeys/vaultcheck"
)

// configWithVault returns a valid configuration for the Vault at address.
func configWithVault(address string) string {
	return strings.Replace(clitest.ValidConfig, `"https://vault.example.com:8200"`, address+", insecure: true", 1)
}

// Invalid files and rejected credentials are reported as findings (exit code 3). If Vault
// is unreachable, the command fails (exit code 1) and prints nothing to stdout.
func TestVaultCheckWithoutVault(t *testing.T) {
	unreachableURL := "http://" + clitest.ClosedAddr(t)
	vault, _ := clitest.FakeVault(t, 0) // rejects the token "x"
	sealedVault, _ := clitest.FakeVault(t, math.MaxInt32)
	rejectingConfig, unreachableConfig := configWithVault(vault), configWithVault(unreachableURL)
	shortDelayConfig := strings.Replace(unreachableConfig, "algorithm: ES256}", "algorithm: ES256, publish_delay: 10m}", 1)

	for name, c := range map[string]struct {
		files        map[string]string
		wantFindings []string
	}{
		"publish_delay too short": {
			files: map[string]string{"signet.yaml": shortDelayConfig, "token": "x"},
			wantFindings: []string{
				// 1h5m20s = jwks_max_age (5m) + stale_if_error (1h) + refresh_interval (10s)
				// + twice clock_skew (5s).
				"signet.yaml:4: rings[0].publish_delay: 10m is shorter than the time for which a verifier may cache the JWKS", "set publish_delay to 1h5m20s or more",
				"unknown  vault: not checked, because the configuration is invalid", "0 checks passed, ",
			},
		},
		"malformed YAML": {
			files:        map[string]string{"signet.yaml": "{"},
			wantFindings: []string{"fail     "},
		},
		"missing secret": {
			files:        map[string]string{"signet.yaml": unreachableConfig},
			wantFindings: []string{"vault.auth.token", "unknown  vault: not checked, because required files are unusable"},
		},
		"rejected token": {
			files:        map[string]string{"signet.yaml": rejectingConfig, "token": "x"},
			wantFindings: []string{"fail     issuer: Vault rejected the credentials under vault.auth"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			stdout, _ := signet.Run(t, clitest.ExitFound, "vault", "check", "--config", clitest.WriteConfig(t, c.files))
			clitest.WantContains(t, stdout, c.wantFindings...)
		})
	}

	for name, c := range map[string]struct {
		files     map[string]string
		wantError []string
	}{
		"unreachable Vault": {
			files:     map[string]string{"signet.yaml": unreachableConfig, "token": "x"},
			wantError: []string{"cannot query Vault (vault.address is " + unreachableURL, "check that Vault is running"},
		},
		"sealed Vault": {
			files:     map[string]string{"signet.yaml": configWithVault(sealedVault), "token": "x"},
			wantError: []string{"Vault is sealed", "`vault operator unseal`"},
		},
		"no configuration": {files: nil, wantError: []string{"signet.yaml"}},
	} {
		t.Run(name, func(t *testing.T) {
			stdout, stderr := signet.Run(t, clitest.ExitFailed, "vault", "check", "--config", clitest.WriteConfig(t, c.files))
			clitest.WantContains(t, stderr, c.wantError...)
			if stdout != "" {
				t.Errorf("unexpected stdout: %s", stdout)
			}
		})
	}
}

func TestVaultCheckOnAuditHost(t *testing.T) {
	const auditor = "auditor: {audit_device: file}\n"
	text := configWithVault("http://"+clitest.ClosedAddr(t)) + "keeper: {vault: {auth: {method: token, token: {file: missing}}}}\n"
	for name, c := range map[string]struct {
		files      map[string]string
		flags      []string
		wantAdvice bool
	}{
		"audit host":                 {files: map[string]string{"signet.yaml": text + auditor}, wantAdvice: true},
		"no auditor section":         {files: map[string]string{"signet.yaml": text}},
		"replica lacks another file": {files: map[string]string{"signet.yaml": text + auditor, "token": "x"}},
		"keeper's host":              {files: map[string]string{"signet.yaml": text + auditor}, flags: []string{"--keeper"}},
	} {
		t.Run(name, func(t *testing.T) {
			stdout, _ := signet.Run(t, clitest.ExitFound, append([]string{"vault", "check", "--config", clitest.WriteConfig(t, c.files)}, c.flags...)...)
			if got := strings.Contains(stdout, "run the command on a replica's host"); got != c.wantAdvice {
				t.Errorf("got advice %t, want %t:\n%s", got, c.wantAdvice, stdout)
			}
		})
	}
}

// The keeper's host has neither the issuer's credentials nor the replicas' other files.
func TestVaultCheckOnKeeperHost(t *testing.T) {
	vault, _ := clitest.FakeVault(t, 0) // rejects the token "x"
	text := configWithVault(vault) + "keys: {former: {file: former.json, until: 2999-01-01T00:00:00Z}}\n" +
		"keeper: {vault: {auth: {method: token, token: {file: keeper-token}}}}\n"
	path := clitest.WriteConfig(t, map[string]string{"signet.yaml": text, "keeper-token": "x"})
	for component, flags := range map[string][]string{"": {"--keeper"}, "keeper": nil} {
		t.Setenv("SIGNET_COMPONENT", component)
		stdout, stderr := signet.Run(t, clitest.ExitFound, append([]string{"vault", "check", "--config", path}, flags...)...)
		clitest.WantContains(t, stdout, "keeper: Vault rejected the credentials under keeper.vault.auth")
		clitest.WantContains(t, stderr, "only the keeper role was checked")
		if strings.Contains(stdout, "issuer:") {
			t.Errorf("the issuer was checked:\n%s", stdout)
		}
	}

	path = clitest.WriteConfig(t, map[string]string{"signet.yaml": text})
	stdout, _ := signet.Run(t, clitest.ExitFound, "vault", "check", "--config", path, "--keeper")
	clitest.WantContains(t, stdout, "keeper.vault.auth.token", "required files are unusable")

	path = clitest.WriteConfig(t, map[string]string{"signet.yaml": configWithVault(vault), "token": "x"})
	_, stderr := signet.Run(t, clitest.ExitUsage, "vault", "check", "--config", path, "--keeper")
	clitest.WantContains(t, stderr, "has no keeper section")
}

// The error must mention VAULT_ADDR only if the check sends requests to a different server
// because of that variable.
func TestVaultCheckMentionsVaultAddr(t *testing.T) {
	configured, other := "http://"+clitest.ClosedAddr(t), "http://"+clitest.ClosedAddr(t)
	path := clitest.WriteConfig(t, map[string]string{"signet.yaml": configWithVault(configured), "token": "x"})
	t.Setenv("VAULT_TOKEN", "operator-token")
	for vaultAddr, want := range map[string]string{"": "", configured: "", other: ", VAULT_ADDR is " + other} {
		t.Setenv("VAULT_ADDR", vaultAddr)
		_, stderr := signet.Run(t, clitest.ExitFailed, "vault", "check", "--config", path)
		clitest.WantContains(t, stderr, "(vault.address is "+configured+want+")")
	}
	t.Setenv("VAULT_NAMESPACE", "team")
	_, stderr := signet.Run(t, clitest.ExitFailed, "vault", "check", "--config", path)
	clitest.WantContains(t, stderr, "VAULT_NAMESPACE selects the ")
}

// A missing secret yields two findings. The first is about the secret, and the second
// reports that Vault was not checked.
func TestVaultCheckJSON(t *testing.T) {
	path := clitest.WriteConfig(t, map[string]string{"signet.yaml": configWithVault("http://" + clitest.ClosedAddr(t))})
	stdout, _ := signet.Run(t, clitest.ExitFound, "vault", "check", "--config", path, "-o", "json")
	var report vaultcheck.Report
	if err := json.Unmarshal([]byte(stdout), &report); err != nil {
		t.Fatalf("parsing output: %v\n%s", err, stdout)
	}
	if len(report.Findings) != 2 {
		t.Fatalf("got %d findings, want 2: %s", len(report.Findings), stdout)
	}
	f := report.Findings[0]
	clitest.WantContains(t, f.Where, path+":3: vault.auth.token")
	clitest.WantContains(t, f.Problem, filepath.Join(filepath.Dir(path), "token"))
	if f.Severity != finding.Fail || f.Remedy == "" {
		t.Errorf("got %+v, want severity %s and a remedy", f, finding.Fail)
	}
}

func TestVaultCheckNotesPerformanceSecondaries(t *testing.T) {
	for name, c := range map[string]struct {
		version, mode string
		want          bool
	}{
		"primary":               {"1.21.2+ent", "primary", true},
		"secondary":             {"1.21.2+ent.hsm", "secondary", true},
		"no replication":        {"1.21.2+ent", "disabled", false},
		"OpenBao's active node": {"2.6.2", "primary", false},
	} {
		t.Run(name, func(t *testing.T) {
			fake, _ := clitest.FakeTransit(t)
			mux := http.NewServeMux()
			mux.Handle("/", fake)
			mux.Handle("/v1/sys/health", clitest.Respond(http.StatusOK, fmt.Sprintf(`{"version":%q,"replication_performance_mode":%q}`, c.version, c.mode)))
			server := httptest.NewServer(mux)
			defer server.Close()
			path := clitest.WriteConfig(t, map[string]string{"signet.yaml": configWithVault(server.URL), "token": "x"})

			stdout, stderr := signet.Run(t, clitest.ExitFound, "vault", "check", "--config", path) // the fake has no policies

			clitest.WantContains(t, stderr, "the server version is "+c.version)
			expect.Equal(t, "the text names the secondaries", strings.Contains(stdout, "every secondary can sign"), c.want)
			expect.Equal(t, "stderr names the secondaries", strings.Contains(stderr, "every secondary can sign"), false)
		})
	}
}

func TestSecretIDExpiryNotes(t *testing.T) {
	const week = 7 * 24 * time.Hour
	now := time.Date(2026, 1, 31, 12, 0, 0, 0, time.UTC)
	for expiry, want := range map[time.Time]int{{}: 0, now.Add(week): 0, now.Add(week - time.Second): 1, now.Add(-time.Hour): 1} {
		if got := secretIDExpiryNotes("vault.auth", "signet vault secret-id new", expiry, now); len(got) != want {
			t.Errorf("expiry %v: got %v, want %d notes", expiry, got, want)
		}
	}
}

func TestEmptyFindingsEncodeAsList(t *testing.T) {
	var out strings.Builder
	var cmd cobra.Command
	cmd.SetOut(&out)
	if err := printFindings(&cmd, vaultReport{Report: vaultcheck.Report{Passed: 2}}, cli.FormatJSON); err != nil {
		t.Error(err)
	}
	clitest.WantContains(t, out.String(), `"findings": []`)
}
