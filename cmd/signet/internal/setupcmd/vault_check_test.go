package setupcmd

import (
	"encoding/json"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"signet/admin/vaultcheck"
	"signet/cmd/signet/internal/cli"
	"signet/cmd/signet/internal/clitest"
	"signet/internal/finding"
)

// deadConfig is a valid configuration, with the address of a Vault that does not run.
var deadConfig = strings.Replace(clitest.ValidConfig, `"https://vault.example.com:8200"`, clitest.Nowhere+", insecure: true", 1)

// TestVaultCheckWithoutVault runs `signet vault check` where nothing can be checked in Vault.
// Faults in files and a login that Vault refuses are findings, with exit code 3. A Vault that
// does not answer is a failure, with exit code 1 and nothing on stdout.
func TestVaultCheckWithoutVault(t *testing.T) {
	clitest.ClearVaultToken(t)
	vault, _ := clitest.FakeVault(t, 0) // refuses the token "x"
	refusing := strings.Replace(deadConfig, clitest.Nowhere, vault, 1)
	shortDelay := strings.Replace(deadConfig, "algorithm: ES256}", "algorithm: ES256, publish_delay: 10m}", 1)

	for name, c := range map[string]struct {
		files        map[string]string
		wantFindings []string
	}{
		"a publish_delay that is too short": {
			files: map[string]string{"signet.yaml": shortDelay, "token": "x"},
			wantFindings: []string{
				// 1h5m20s is jwks_max_age 5m + stale_if_error 1h + refresh_interval 10s + 2 * clock_skew 5s.
				"signet.yaml:4: rings[0].publish_delay: 10m is shorter than a verifier may keep an old key set", "write publish_delay: 1h5m20s or more",
				"unknown  vault: with this configuration Vault was not asked", "0 checks passed, ",
			},
		},
		"a configuration that is not YAML": {
			files:        map[string]string{"signet.yaml": "{"},
			wantFindings: []string{"fail     "},
		},
		"a missing secret": {
			files:        map[string]string{"signet.yaml": deadConfig},
			wantFindings: []string{"vault.auth.token", "unknown  vault: without these files Vault was not asked"},
		},
		"a token that Vault refuses": {
			files:        map[string]string{"signet.yaml": refusing, "token": "x"},
			wantFindings: []string{"fail     issuer: Vault refuses the login of vault.auth"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			stdout, _ := signet.Run(t, clitest.ExitFound, "vault", "check", "--config", clitest.WriteConfig(t, c.files))
			clitest.WantTexts(t, stdout, c.wantFindings...)
		})
	}

	for name, c := range map[string]struct {
		files     map[string]string
		wantError string
	}{
		"a Vault that does not answer": {
			files:     map[string]string{"signet.yaml": deadConfig, "token": "x"},
			wantError: "vault cannot be asked (vault.address is " + clitest.Nowhere,
		},
		"no configuration": {files: nil, wantError: "signet.yaml"},
	} {
		t.Run(name, func(t *testing.T) {
			stdout, stderr := signet.Run(t, clitest.ExitFailed, "vault", "check", "--config", clitest.WriteConfig(t, c.files))
			clitest.WantTexts(t, stderr, c.wantError)
			if stdout != "" {
				t.Errorf("stdout: %s", stdout)
			}
		})
	}
}

// TestVaultCheckJSON checks a configuration whose secret is missing. The report must have that
// finding, and the one that Vault was not asked.
func TestVaultCheckJSON(t *testing.T) {
	path := clitest.WriteConfig(t, map[string]string{"signet.yaml": deadConfig})
	stdout, _ := signet.Run(t, clitest.ExitFound, "vault", "check", "--config", path, "-o", "json")
	var report vaultcheck.Report
	if err := json.Unmarshal([]byte(stdout), &report); err != nil {
		t.Fatalf("%v in %s", err, stdout)
	}
	if len(report.Findings) != 2 {
		t.Fatalf("%d findings, want 2: %s", len(report.Findings), stdout)
	}
	f := report.Findings[0]
	clitest.WantTexts(t, f.Where, path+":3: vault.auth.token")
	clitest.WantTexts(t, f.Problem, filepath.Join(filepath.Dir(path), "token"))
	if f.Severity != finding.Fail || f.Remedy == "" {
		t.Errorf("%+v, want the severity %s and a remedy", f, finding.Fail)
	}
}

// TestEndingSecretID looks for secret ids that end within a week.
func TestEndingSecretID(t *testing.T) {
	const week = 7 * 24 * time.Hour
	now := time.Date(2026, 1, 31, 12, 0, 0, 0, time.UTC)
	for ends, want := range map[time.Time]int{{}: 0, now.Add(week): 0, now.Add(week - time.Second): 1, now.Add(-time.Hour): 1} {
		if got := endingSecretID("vault.auth", "signet vault secret-id new", ends, now); len(got) != want {
			t.Errorf("ends at %v: %v, want %d notes", ends, got, want)
		}
	}
}

// TestNoFindingsIsAList prints a report without findings as JSON. The JSON must have an empty list,
// and not null.
func TestNoFindingsIsAList(t *testing.T) {
	var out strings.Builder
	var cmd cobra.Command
	cmd.SetOut(&out)
	if err := printFindings(&cmd, vaultcheck.Report{Passed: 2}, cli.FormatJSON); err != nil {
		t.Error(err)
	}
	clitest.WantTexts(t, out.String(), `"findings": []`)
}
