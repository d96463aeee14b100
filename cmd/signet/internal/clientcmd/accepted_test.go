package clientcmd

import (
	"path/filepath"
	"strings"
	"testing"

	"signet/cmd/signet/internal/clitest"
	"signet/testutil"
	"signet/testutil/expect"
)

func TestRejectedEntryIsNotSaved(t *testing.T) {
	t.Parallel()
	const gitlab = "issuers: [{name: ci, issuer: 'https://gitlab.com'}]\nclients:\n  - id: other\n"
	const ownerless, users = "--assertion={issuer: ci, claims: {environment: production}}", "--users={issuer: sso}"
	team := func(url string) string { return "issuers: [{name: sso, issuer: '" + url + "'}]\nclients:\n" }

	for name, c := range map[string]struct {
		text, otherFile string
		args            []string
		want            string
	}{
		"add":    {gitlab, "", []string{"add", "x", "--audience=api", ownerless}, "another GitLab.com customer"},
		"new":    {gitlab, "", []string{"new", "--id=x", ownerless}, "another GitLab.com customer"},
		"secret": {gitlab + "  - id: x\n    assertions: [{issuer: ci, subject: job}]\n", "", []string{"secret", "x"}, "another GitLab.com customer"},
		"another provider's subjects": {
			team("https://one") + "  - id: other\n",
			team("https://two") + "  - {id: y, grants: [token_exchange], audiences: [api], users: [{issuer: sso}]}\n",
			[]string{"add", "x", "--audience=api", "--grant=token_exchange", users},
			"also calls that issuer sso",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			if c.otherFile != "" {
				dir = filepath.Join(filepath.Dir(newTree(t).write(t)), "clients")
				testutil.WriteIn(t, dir, "z.yaml", c.otherFile)
			}
			file := filepath.Join(dir, "a.yaml")
			testutil.WriteFile(t, file, c.text)

			out := runClient(t, clitest.ExitFailed, append(c.args, "--file", file)...)

			clitest.WantContains(t, out, c.want)
			expect.Equal(t, "the file", string(testutil.ReadFile(t, file)), c.text)
			expect.Equal(t, "a secret was printed", strings.Contains(out, "sgc_"), false)
		})
	}
}

// Without signet.yaml, the issuer may be in another file.
func TestEntryWithUnknownIssuerIsSavedWithoutConfiguration(t *testing.T) {
	t.Parallel()
	file := testutil.TempFile(t, "clients.yaml", "clients: []\n")

	out := runClient(t, clitest.ExitOK, "new", "--id=x", "--assertion={issuer: ci, subject: job}", "--file", file)

	clitest.WantContains(t, out, "warning: could not find a signet.yaml")
}
