package setupcmd

import (
	"archive/tar"
	"errors"
	"io"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"signet/cmd/signet/internal/clitest"
	"signet/testutil"
	"signet/testutil/doctest"
)

// unpack returns the regular files of a tar archive.
func unpack(t *testing.T, archive string) map[string]string {
	t.Helper()
	files := map[string]string{}
	for in := tar.NewReader(strings.NewReader(archive)); ; {
		header, err := in.Next()
		if errors.Is(err, io.EOF) {
			return files
		}
		text, readErr := io.ReadAll(in)
		if err := errors.Join(err, readErr); err != nil {
			t.Fatal(err)
		}
		if header.Typeflag == tar.TypeReg {
			files[header.Name] = string(text)
		}
	}
}

// jobCommand returns the packaged unit's AUDIT_COMMAND on a host with these files in /etc/signet.
func jobCommand(t *testing.T, files map[string]string) string {
	t.Helper()
	settings := doctest.Read(t, "deploy/package/signet-audit-reconcile.service").Text
	for _, name := range regexp.MustCompile(`(?m)^EnvironmentFile=-/etc/signet/(.*)`).FindAllStringSubmatch(settings, -1) {
		settings += files[name[1]]
	}
	values := regexp.MustCompile(`(?m)^(?:Environment=")?AUDIT_COMMAND=([^"\n]*)`).FindAllStringSubmatch(settings, -1)
	return values[len(values)-1][1]
}

func TestInitSelectsTheAuditJob(t *testing.T) {
	withoutJob := []string{"auditor/.gitignore", "signet.yaml"}
	withJob := append([]string{"audit-job"}, withoutJob...) // outside the directory that Git ignores

	for name, c := range map[string]struct {
		flags, ownSettings string
		wantFiles          []string
		wantCommand        string
	}{
		"by default":                       {"", "", withoutJob, "reconcile --since yesterday --until today"},
		"with --days":                      {"--days", "", withJob, "days"},
		"the operator's file overrides it": {"--days", "AUDIT_COMMAND=reconcile\n", withJob, "reconcile"},
	} {
		t.Run(name, func(t *testing.T) {
			config, _ := tenantVault(t, "", nil)
			args := []string{"init", "--for", "auditor", "--ticket", "--dir", filepath.Dir(config)}

			archive, stderr := signet.Run(t, clitest.ExitOK, append(args, strings.Fields(c.flags)...)...)
			if strings.Contains(stderr, "add --days") != (c.flags == "") {
				t.Errorf("got %q, want a note only if --days is missing", stderr)
			}

			files := unpack(t, archive)
			if got := slices.Sorted(maps.Keys(files)); !slices.Equal(got, c.wantFiles) {
				t.Errorf("got the files %q, want %q", got, c.wantFiles)
			}

			files["reconcile"] = c.ownSettings
			if got := jobCommand(t, files); got != c.wantCommand {
				t.Errorf("got the command %q, want %q", got, c.wantCommand)
			}
		})
	}
}

func TestInitRejectsDaysThatCannotRun(t *testing.T) {
	for role, want := range map[string]string{
		"replica": "--days requires --for auditor",
		"auditor": "--days requires vault_log, records, results and since",
	} {
		t.Run(role, func(t *testing.T) {
			config, requested := tenantVault(t, "", nil)
			section := "auditor: {vault: {auth: {method: approle, role_id: {file: a}, secret_id: {file: b}}}}\n"
			testutil.WriteFile(t, config, string(testutil.ReadFile(t, config))+section)
			archive, stderr := signet.Run(t, clitest.ExitUsage, "init", "--for", role, "--days", "--dir", filepath.Dir(config))
			clitest.WantContains(t, stderr, want)
			if archive != "" || requested("auth/approle/role/signet-auditor") {
				t.Error("the command failed, but created an archive or a role")
			}
		})
	}
}
