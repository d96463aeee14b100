package setupcmd

import (
	"bufio"
	"context"
	"fmt"
	"io"

	"signet/cmd/signet/internal/cli"
	"signet/internal/deployment"
)

// initSetting is a value of a new signet.yaml that the user chooses: by a flag of `signet init`
// or, if the flag is not given, by the answer to a question on the terminal.
//
// To add a setting, write
//   - a field of setup.Options,
//   - its row in settings, below, which makes the flag and asks the question,
//   - the lines of signet.yaml that it leads to, in Options.Configuration of
//     admin/setup/configuration.go,
//   - a row in TestInitAsks of init_test.go, if it has a question, and the number of questions in
//     TestInitAsksOnlyWhatIsMissing,
//   - a row in TestConfiguration of admin/setup/configuration_test.go.
//
// A question needs an answer: without a terminal, `signet init` fails if the flag is missing. So a
// new question also means a new flag in every command line that has --redis: those of
// NewInit and newRootCommand, README.md, docs and the tests in integration.
//
// The first client has flags with defaults and no questions: see NewInit.
type initSetting struct {
	value    *string // of setup.Options
	flag     string  // without its dashes
	help     string  // of the flag
	preset   string  // the flag's default
	question string  // without the colon; "" = there is no question, because the value may stay empty
}

// settings returns the values of a new signet.yaml that the user chooses, in the order in which
// the questions are asked.
func (o *initOptions) settings() []initSetting {
	return []initSetting{
		{
			value:  (*string)(&o.Name),
			flag:   "name",
			help:   "tells this deployment from others on the same Vault and Redis, which share nothing with it",
			preset: string(deployment.Default),
		},
		{
			value:    &o.Issuer,
			flag:     "issuer",
			help:     "the URL that tokens name as their issuer; http://127.0.0.1:PORT to try it on this machine",
			question: "The URL that tokens name as their issuer (http://127.0.0.1:8080 to try it here)",
		},
		{
			value:    &o.Vault,
			flag:     "vault",
			help:     "Vault's URL (default: VAULT_ADDR)",
			question: "Vault's URL",
		},
		{
			value:    &o.Redis,
			flag:     "redis",
			help:     "Redis's host:port, or USER@host:port; rediss:// before it for TLS, redis:// for none (default: TLS, but for this machine's)",
			question: "Redis's host:port",
		},
		{
			value: &o.RedisCA,
			flag:  "redis-ca",
			help:  "a PEM file of the authorities that Redis's certificate is from (default: the system's)",
		},
	}
}

// ask asks each question of settings whose value is still empty, and reads the answer from the
// terminal.
func (o *initOptions) ask(ctx context.Context, terminal *bufio.Reader, out io.Writer) error {
	for _, s := range o.settings() {
		if s.question == "" || *s.value != "" {
			continue
		}
		o.answers = terminal
		_, _ = fmt.Fprintf(out, "%s: ", s.question) // a user who does not see the question gives no answer
		answer, err := cli.ReadLine(ctx, terminal)
		if err != nil {
			return err
		}
		*s.value = answer
	}
	return nil
}

// unanswered returns the flags, with their dashes, of the questions that have no answer.
func (o *initOptions) unanswered() (flags []string) {
	for _, s := range o.settings() {
		if s.question != "" && *s.value == "" {
			flags = append(flags, "--"+s.flag)
		}
	}
	return flags
}
