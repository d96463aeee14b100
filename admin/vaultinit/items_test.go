package vaultinit_test

import (
	"path/filepath"
	"strings"
	"testing"

	"signet/admin/vaultinit"
	"signet/signer"
	"signet/testutil/expect"
	"signet/vaultkeys/vaultapi"
	"signet/vaultkeys/vaultspec"
)

// rows returns the lines of a report, without the padding of its columns.
func rows(report string) (all []string) {
	for line := range strings.Lines(report) {
		all = append(all, strings.Join(strings.Fields(line), " "))
	}
	return all
}

func withLayout(layout vaultinit.Layout) func(*vaultinit.Config) {
	return func(c *vaultinit.Config) { c.Layout, c.Brief = layout, true }
}

func TestByKindGivesEachKindOneRow(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()

	out := mustRun(t, newFakeVault(), func(c *vaultinit.Config) {
		withLayout(vaultinit.ByKind)(c)
		c.CredentialsDir, c.KeeperCredentialsDir = filepath.Join(dir, "issuer"), filepath.Join(dir, "keeper")
	})

	expect.Equal(t, "report", rows(strings.ReplaceAll(out, dir, "DIR")), []string{
		"created transit engine transit/",
		"created 3 keys in transit/keys/",
		"created KV engine signet-revocations/ (revocation log)",
		"created 4 policies (--dry-run lists each one)",
		"created auth method approle/",
		"created 2 AppRoles in auth/approle/role/",
		"created KV settings signet-revocations/config (keeps no old versions)",
		"written 4 credentials in DIR/issuer/ and in DIR/keeper/",
	})
}

func TestByKindShowsTheStepsBeforeAFailure(t *testing.T) {
	t.Parallel()
	f := newFakeVault()
	f.fail["write transit/keys/legacy"] = vaultapi.ErrPermissionDenied

	out, err := run(t, f, withLayout(vaultinit.ByKind))

	wantError(t, err, "transit/keys/legacy")
	expect.Equal(t, "report", rows(out), []string{
		"created transit engine transit/",
		"created key transit/keys/web (ecdsa-p256, key ring for ES256)",
	})
}

func TestOnlyChangesEndsWithACount(t *testing.T) {
	t.Parallel()
	f := newFakeVault()

	first := rows(mustRun(t, f, withLayout(vaultinit.OnlyChanges)))
	second := rows(mustRun(t, f, withLayout(vaultinit.OnlyChanges)))
	f.stored["sys/policies/acl/signet-auditor"]["policy"] = "# edited"
	third := rows(mustRun(t, f, withLayout(vaultinit.OnlyChanges)))

	expect.Equal(t, "end of the first report", first[len(allResources):], []string{"", "13 created"})
	expect.Equal(t, "second report", second, []string{"13 already present; --dry-run lists each one"})
	expect.Equal(t, "third report", third, []string{
		"changed policy signet-auditor (the stored text differed)",
		"",
		"1 changed, 12 already present; --dry-run lists each one",
	})
}

func TestPlanHasEveryItem(t *testing.T) {
	t.Parallel()
	plan := func(layout vaultinit.Layout) string {
		return mustRun(t, newFakeVault(), func(c *vaultinit.Config) { c.Layout, c.DryRun = layout, true })
	}

	expect.Equal(t, "plan by kind", plan(vaultinit.ByKind), plan(vaultinit.EveryItem))
	expect.Equal(t, "plan with only changes", plan(vaultinit.OnlyChanges), plan(vaultinit.EveryItem))
}

func TestEveryLayoutKeepsWarningsAndNextSteps(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		prepare func(*fakeVault, *vaultinit.Config)
		want    string
	}{
		"imported ring": {
			prepare: func(f *fakeVault, _ *vaultinit.Config) { f.stored["transit/keys/web"]["imported_key"] = true },
			want:    "its private key has been outside Vault",
		},
		"deletable keys": {
			prepare: func(f *fakeVault, _ *vaultinit.Config) {
				f.stored["transit/keys/web"]["deletion_allowed"] = true
				f.stored["transit/keys/legacy"]["deletion_allowed"] = true
			},
			want: "resets deletion_allowed",
		},
		"key operator lacks a ring": {
			prepare: func(f *fakeVault, _ *vaultinit.Config) { f.stored[keyOperatorPath]["policy"] = `path "other" {}` },
			want:    "a key operator cannot complete a revocation",
		},
		"key operator policy denied": {
			prepare: func(f *fakeVault, _ *vaultinit.Config) {
				f.fail["read "+keyOperatorPath] = vaultapi.ErrPermissionDenied
			},
			want: "ask an administrator",
		},
		"keys to import": {
			prepare: func(_ *fakeVault, cfg *vaultinit.Config) {
				cfg.JWTs = vaultspec.KeysOf([]signer.Profile{
					{Key: "github", Version: 1, Algorithm: signer.RS256, Imported: true},
					{Key: "okta", Version: 1, Algorithm: signer.RS256, Imported: true},
				})
			},
			want: "vault transit import transit/keys/okta",
		},
		"deleted MAC key": {
			prepare: func(f *fakeVault, _ *vaultinit.Config) { delete(f.stored, "transit/keys/signet-refresh") },
			want:    "logs out all users",
		},
		"no credentials yet": {
			prepare: func(*fakeVault, *vaultinit.Config) {},
			want:    "On each Signet host that has no credentials yet",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			report := func(layout vaultinit.Layout) string {
				f := newFakeVault()
				mustRun(t, f, nil)
				return mustRun(t, f, func(cfg *vaultinit.Config) {
					cfg.Layout = layout
					c.prepare(f, cfg)
				})
			}
			full := report(vaultinit.EveryItem)
			if !strings.Contains(full, c.want) {
				t.Fatalf("the full report lacks %q:\n%s", c.want, full)
			}

			for _, layout := range []vaultinit.Layout{vaultinit.OnlyChanges, vaultinit.ByKind} {
				folded := report(layout)
				for line := range strings.Lines(full) {
					mayFold := strings.HasPrefix(line, "present ") && !strings.Contains(line, c.want)
					if !mayFold && !strings.Contains(folded, line) {
						t.Errorf("layout %d lacks %q:\n%s", layout, line, folded)
					}
				}
			}
		})
	}
}
