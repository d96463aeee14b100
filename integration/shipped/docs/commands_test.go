package docs_test

import (
	"regexp"
	"strings"
	"testing"

	"signet/testutil/doctest"
)

// TestShellExamplesHaveNoComments checks that the shell commands in the documentation
// contain no comments. A pasted comment would break the command in an interactive zsh,
// which treats # as an ordinary argument unless INTERACTIVE_COMMENTS is set.
func TestShellExamplesHaveNoComments(t *testing.T) {
	t.Parallel()
	for _, page := range append(manualPages(t), "README.md") {
		for _, code := range doctest.Read(t, page).Blocks("", "sh") {
			if comment := regexp.MustCompile(`(?m)^(.*\s)?#.*$`).FindString(code); comment != "" {
				t.Errorf("%s: comment in a command block: %s", page, comment)
			}
		}
	}
}

// On a packaged host, only root can read the configuration. The signet user may not even be able
// to search the working directory, and then does not fall back to the installed configuration.
func TestIncidentCommandsWorkFromAnyDirectory(t *testing.T) {
	t.Parallel()
	works := regexp.MustCompile(`^(sudo -E signet |sudo -E -u signet signet .*--config /etc/signet/)|\bsignet token `)
	relativeConfig := regexp.MustCompile(`--config [^/]`)
	var code string
	for _, path := range []string{
		"docs/incidents/README.md",
		"docs/incidents/signing-keys.md",
		"docs/incidents/vault-credentials.md",
		"docs/incidents/clients-and-users.md",
	} {
		code += strings.Join(doctest.Read(t, path).Blocks("", "sh"), "")
	}

	commands := regexp.MustCompile(`(?m)^(.* )?signet .*$`).FindAllString(code, -1)

	if len(commands) == 0 {
		t.Fatal("found no commands")
	}
	for _, command := range commands {
		if !works.MatchString(command) || relativeConfig.MatchString(command) {
			t.Errorf("%s does not find /etc/signet/signet.yaml from every directory", command)
		}
	}
}
