package vaultcheck_test

import (
	"strings"
	"testing"

	"signet/vaultkeys/revocationlog"
	"signet/vaultkeys/vaultapi"
)

func TestRevocationLog(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*testing.T, *fixture)
		want   string
	}{
		"no engine": {
			func(_ *testing.T, f *fixture) { f.issuer.fail[logSettings] = vaultapi.ErrNotFound },
			"fail signet-revocations: no KV engine of version 2",
		},
		"policy of 0.21.0": {
			func(_ *testing.T, f *fixture) { f.issuer.fail[logSettings] = vaultapi.ErrPermissionDenied },
			"fail signet-revocations: the issuer's Vault token cannot use the revocation log",
		},
		"read-only": {
			func(_ *testing.T, f *fixture) { f.issuer.capabilities[logPath+"/head"] = []string{"read", "update"} },
			"fail " + logPath + ": the issuer's Vault token cannot write",
		},
		"versions expire": {
			func(_ *testing.T, f *fixture) { f.issuer.responses[logSettings]["delete_version_after"] = "720h0m0s" },
			"fail " + logSettings + ": delete_version_after is 720h0m0s",
		},
		"old versions stay": {
			func(_ *testing.T, f *fixture) { f.issuer.responses[logSettings]["max_versions"] = 0 },
			"warn " + logSettings + ": max_versions is not 1",
		},
		"can be deleted": {
			func(_ *testing.T, f *fixture) {
				f.issuer.capabilities["signet-revocations/metadata/log/head"] = []string{"delete"}
			},
			"fail issuer: can delete the revocation log",
		},
		"head expires": {
			func(t *testing.T, f *fixture) {
				t.Helper()
				log := revocationlog.New(revocationlog.Config{Vault: f.vault, Path: logPath})
				if _, err := log.Append(t.Context(), revocationlog.Change{}); err != nil {
					t.Fatal(err)
				}
				f.issuer.extra[logPath+"/head"] = map[string]any{"metadata": map[string]any{"deletion_time": "2026-04-01T00:00:00Z"}}
			},
			"fail " + logPath + ": Vault will delete the log's head at 2026-04-01T00:00:00Z",
		},
		"head was deleted": {
			func(_ *testing.T, f *fixture) { f.issuer.fail[logPath+"/head"] = vaultapi.ErrDeleted },
			"fail " + logPath + ": the log's head was deleted",
		},
		"overwritten": {
			func(t *testing.T, f *fixture) {
				t.Helper()
				if _, err := f.vault.Write(t.Context(), logPath+"/head", map[string]any{"data": map[string]int{"a": 1}}, nil); err != nil {
					t.Fatal(err)
				}
			},
			"fail " + logPath + ": reading the revocation log: the revocation log in Vault is unreadable",
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			c.change(t, f)
			f.wantFindings(t, c.want)
		})
	}
}

func TestEngineThatForbidsDeletionPasses(t *testing.T) {
	f := newFixture(t)
	f.issuer.responses[logSettings]["delete_version_after"] = "-1s"

	f.wantFindings(t)
}

func TestMissingLogNamesWhatItsRemedyNeeds(t *testing.T) {
	f := newFixture(t)
	f.issuer.fail[logSettings] = vaultapi.ErrPermissionDenied

	findings, _ := f.run(t)

	for _, want := range []string{"not ready", "operator.hcl", "--dry-run"} {
		if got := strings.Join(findings, "\n"); !strings.Contains(got, want) {
			t.Errorf("got %q, want it to contain %q", got, want)
		}
	}
}
