package vaultinit_test

import (
	"regexp"
	"strings"
	"testing"

	"signet/admin/vaultinit"
	"signet/testutil/expect"
	"signet/vaultkeys/vaultapi"
)

const (
	logHead     = "signet-revocations/data/log/head"
	logSettings = "signet-revocations/config"
)

func withLog(path string) func(*vaultinit.Config) {
	return func(c *vaultinit.Config) { c.RevocationLog = path }
}

func kvEngine(version string) map[string]any {
	return map[string]any{"type": "kv", "options": map[string]string{"version": version}}
}

func TestLogInAnotherTeamsEngineLeavesItAlone(t *testing.T) {
	t.Parallel()
	f := newFakeVault()
	f.stored["sys/mounts"]["team/"] = kvEngine("2")

	mustRun(t, f, withLog("team/data/signet"))

	for _, path := range f.writes {
		if strings.Contains(path, "team") || strings.Contains(path, "revocations") {
			t.Errorf("%s was written", path)
		}
	}
	if policy, _ := f.stored["sys/policies/acl/signet-issuer"]["policy"].(string); !strings.Contains(policy, `"team/data/signet/*"`) {
		t.Errorf("the issuer's policy lacks the log:\n%s", policy)
	}
}

func TestUnusableLogEngineStopsBeforeAnyWrite(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		engine map[string]any
		want   string
	}{
		"missing":   {nil, "vault secrets enable -path=team kv-v2"},
		"version 1": {kvEngine("1"), "is not a KV engine of version 2"},
		"transit":   {map[string]any{"type": "transit"}, "is not a KV engine of version 2"},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFakeVault()
			if c.engine != nil {
				f.stored["sys/mounts"]["team/"] = c.engine
			}

			_, err := run(t, f, withLog("team/data/signet"))

			wantError(t, err, c.want)
			wantWrites(t, f)
		})
	}
}

func TestLogSettingsAreCorrected(t *testing.T) {
	t.Parallel()
	f := newFakeVault()
	mustRun(t, f, nil)
	f.stored[logSettings]["delete_version_after"] = "720h0m0s"

	mustRun(t, f, nil)

	wantWrites(t, f, logSettings)
	expect.Equal(t, "delete_version_after", f.stored[logSettings]["delete_version_after"], any("0s"))
}

func TestLogSettingsThatForbidDeletionStay(t *testing.T) {
	t.Parallel()
	f := newFakeVault()
	mustRun(t, f, nil)
	f.stored[logSettings]["delete_version_after"] = "-1s"

	mustRun(t, f, nil)

	wantWrites(t, f)
}

func TestUnreadableLogIsReplaced(t *testing.T) {
	t.Parallel()
	f := newFakeVault()
	mustRun(t, f, nil)
	f.stored[logHead] = map[string]any{"data": map[string]any{"segment": "not JSON"}, "metadata": map[string]any{"version": 3}}
	f.stored["signet-revocations/metadata/log/head"] = map[string]any{"current_version": 3}

	out := mustRun(t, f, nil)

	wantWrites(t, f, logHead, "signet-revocations/data/log/0")
	if want := "Redis now has the only copy"; !strings.Contains(out, want) {
		t.Errorf("the report lacks %q:\n%s", want, out)
	}
}

func TestDeletedLogStopsBeforeAnyWrite(t *testing.T) {
	t.Parallel()
	f := newFakeVault()
	mustRun(t, f, nil)
	f.stored[logSettings]["max_versions"] = 0 // the correction must wait too
	f.stored["signet-revocations/metadata/log/head"] = map[string]any{"current_version": 3}

	_, err := run(t, f, nil)

	wantError(t, err, "`vault kv undelete -versions=3 signet-revocations/log/head`")
	wantWrites(t, f)
}

// The command adds the remedy to any denial, so Run must not add it too.
func TestDeniedLogMountLeavesRemedyToCommand(t *testing.T) {
	t.Parallel()
	f := newFakeVault()
	f.fail["write sys/mounts/signet-revocations"] = vaultapi.ErrPermissionDenied

	_, err := run(t, f, nil)

	if !vaultapi.DeniedByPolicy(err) || strings.Contains(err.Error(), "operator.hcl") {
		t.Errorf("got %v, want a denial without a remedy", err)
	}
}

func TestMovingLogRequiresNarrowPolicies(t *testing.T) {
	t.Parallel()
	for _, path := range []string{"team/data/signet", "signet-revocations/data/other"} {
		t.Run(path, func(t *testing.T) {
			f := newFakeVault()
			f.stored["sys/mounts"]["team/"] = kvEngine("2")
			mustRun(t, f, nil)

			_, err := run(t, f, withLog(path))

			wantError(t, err, "revocation log is in signet-revocations/data/log,", "--narrow-policies")
			expect.Equal(t, "problems", strings.Count(err.Error(), "--narrow-policies"), 1)
			wantWrites(t, f)
			mustRun(t, f, func(c *vaultinit.Config) { c.RevocationLog, c.NarrowPolicies = path, true })
		})
	}
}

func TestAddedKVRuleIsNotAMovedLog(t *testing.T) {
	t.Parallel()
	const issuerPolicy = "sys/policies/acl/signet-issuer"
	f := newFakeVault()
	mustRun(t, f, nil)
	current, _ := f.stored[issuerPolicy]["policy"].(string)
	f.stored[issuerPolicy]["policy"] = `path "signet-revocations/data/other/*" {}` + "\n" + current

	mustRun(t, f, nil)

	wantWrites(t, f, issuerPolicy)
}

func TestDeniedLogIsReportedWithItsPaths(t *testing.T) {
	t.Parallel()
	f := newFakeVault()
	f.stored["sys/mounts"]["team/"] = kvEngine("2")
	f.fail["read team/data/signet/head"] = vaultapi.ErrPermissionDenied

	out := mustRun(t, f, withLog("team/data/signet"))

	if want := "team/data/signet/* and team/metadata/signet/*"; !strings.Contains(out, want) {
		t.Errorf("the report lacks %q:\n%s", want, out)
	}
}

func TestKeyOperatorPolicyGainsLog(t *testing.T) {
	t.Parallel()
	f := newFakeVault()
	mustRun(t, f, nil)
	current, _ := f.stored[keyOperatorPath]["policy"].(string)
	logRule := regexp.MustCompile(`(?s)\npath "signet-revocations/[^}]*}\n`)
	f.stored[keyOperatorPath] = map[string]any{"policy": logRule.ReplaceAllString(current, "\n")}

	mustRun(t, f, nil)

	wantWrites(t, f, keyOperatorPath)
	if got, _ := f.stored[keyOperatorPath]["policy"].(string); !logRule.MatchString(got) {
		t.Errorf("the policy lacks the log:\n%s", got)
	}
}

func withoutLogRules(policy string) string {
	return regexp.MustCompile(`path "signet-revocations/[^}]*\}\n`).ReplaceAllString(policy, "")
}

// removeLog leaves the issuer policy and the mounts as release 0.21.0 did.
func (f *fakeVault) removeLog() {
	policy := f.stored["sys/policies/acl/signet-issuer"]
	text, _ := policy["policy"].(string)
	policy["policy"] = withoutLogRules(text)
	delete(f.stored["sys/mounts"], "signet-revocations/")
}
