package main

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"signet/cmd/signet/internal/clitest"
)

func TestTypoSuggestions(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]string{
		"kyes":                      `unknown command "kyes" (did you mean keys?); see ` + "`signet --help`",
		"kyes list --config s.yaml": `unknown command "kyes" (did you mean keys?)`,
		"server":                    "(did you mean serve?)",
		"keys rotat --yes":          "(did you mean rotate?); see `signet keys --help`",
		"audit recon":               "(did you mean reconcile?)",
		"status":                    "(did you mean health?)",
		"keys status":               "(did you mean list?)",
		"client create --id a":      "(did you mean add?)",
		"client delete a":           "(did you mean remove?)",
		"client rotate a":           "(did you mean secret?)",
		"client get a":              "(did you mean `signet client show ID`?)",
		"client access a":           "use --client a",
		"client add a --scopes b":   "(did you mean --scope?)",
		"client add a --aud b":      "(did you mean --audience?)",
		"client add a -a b":         "in -a; see",
		"token decode eyJ":          "(did you mean `signet token check FILE`?)",
		"token verify --issuer a":   "(did you mean `signet token check FILE --issuer URL`?)",
		"token verify --jwks a":     "(did you mean `signet token check FILE --issuer URL`?)",
		"token chek":                "(did you mean check?)",
		"validate --config s.yaml":  "(did you mean `signet serve --check`?)",
		"doctor":                    "(did you mean `signet check`?)",
		"frobnicate":                `unknown command "frobnicate"; see ` + "`signet --help`",
	} {
		_, stderr := signet.Run(t, clitest.ExitUsage, strings.Fields(line)...)
		clitest.WantContains(t, stderr, want)
	}
}

func TestGuessedEditPointsToClientsFile(t *testing.T) {
	t.Parallel()
	for line, code := range map[string]int{
		"client edit orders":            clitest.ExitUsage,
		"client set orders ttl 1m":      clitest.ExitUsage,
		"client update orders --ttl 1m": clitest.ExitUsage,
		"clients edit":                  clitest.ExitUsage,
		"client edit --help":            clitest.ExitOK,
	} {
		t.Run(line, func(t *testing.T) {
			t.Parallel()
			stdout, stderr := signet.Run(t, code, strings.Fields(line)...)
			clitest.WantContains(t, stdout+stderr, "in the clients file", "signet serve --check", "clients.md#change-a-client")
		})
	}
}

// Messages and reports quote a command's path, so using an alias must not change the path.
func TestAliases(t *testing.T) {
	t.Parallel()
	for alias, name := range map[string]string{"clients": "client", "key": "keys", "session": "sessions"} {
		cmd, _, err := newRootCommand().Find([]string{alias, "ls"})
		if want := "signet " + name + " list"; err != nil || cmd.CommandPath() != want {
			t.Errorf("%s ls: got %q, %v, want %q", alias, cmd.CommandPath(), err, want)
		}
	}
}

func TestHelpGroupsCommands(t *testing.T) {
	t.Parallel()
	stdout, _ := signet.Run(t, clitest.ExitOK, "--help")
	clitest.WantContains(t, stdout, "Set up:\n  init ", "Operate and audit:\n  audit ", "OAuth 2.0 token service", "check an access token")
	for _, cmd := range newRootCommand().Commands() {
		if cmd.GroupID == "" && cmd.Name() != "version" {
			t.Errorf("%s is not in any help section", cmd.Name())
		}
	}
}

// Help texts are raw string literals, so if they are indented to match the surrounding
// code, the tabs appear in the output.
func TestHelpHasNoTabs(t *testing.T) {
	t.Parallel()
	for queue := []*cobra.Command{newRootCommand()}; len(queue) > 0; queue = queue[1:] {
		cmd := queue[0]
		if strings.Contains(cmd.Long+cmd.Example, "\t") {
			t.Errorf("the help for %s contains a tab", cmd.CommandPath())
		}
		queue = append(queue, cmd.Commands()...)
	}
}

// Every --config flag has a default, so no usage line may present it as required.
func TestUsageLinesOmitConfig(t *testing.T) {
	t.Parallel()
	commands := newRootCommand().Commands()
	for i := 0; i < len(commands); i++ {
		commands = append(commands, commands[i].Commands()...)
		if line := commands[i].UseLine(); strings.Contains(line, " --config") {
			t.Errorf("usage line shows --config as required: %s", line)
		}
	}
}
