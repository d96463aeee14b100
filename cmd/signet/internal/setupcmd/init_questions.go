package setupcmd

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"signet/cmd/signet/internal/cli"
	"signet/internal/deployment"
	"signet/internal/strictyaml"
	"signet/signer"
)

// An initSetting is a signet.yaml value that the user sets with a flag or at a prompt.
//
// To add a setting:
//   - Add a field to setup.Options, and a row to settings below.
//   - Render it in Options.Configuration in admin/setup/configuration.go, and add a case to
//     TestConfiguration.
//   - If package config can reject its value, add it to attributeToFlags.
//   - If it has a question, update TestInitPrompts and TestInitPromptsOnlyForMissingSettings.
//
// A setting that has a question is required, so `signet init` fails if the setting is missing
// and there is no terminal. Add such a setting's flag to every command line that
// contains --redis. Those lines are in NewInit, cli.NewRoot, README.md, the docs and the
// integration tests.
//
// The flags for the first client are not settings. They have defaults and are never prompted
// for; see NewInit.
type initSetting struct {
	value    *string // points into setup.Options
	flag     string  // without dashes
	help     string
	defValue string // flag default
	question string // prompt text, without the colon; empty for an optional setting
}

// settings returns the settings in prompt order.
func (o *initOptions) settings() []initSetting {
	return []initSetting{
		{
			value:    (*string)(&o.Name),
			flag:     "name",
			help:     "deployment name, which keeps deployments apart when they share Vault and Redis",
			defValue: string(deployment.Default),
		},
		{
			value:    &o.Issuer,
			flag:     "issuer",
			help:     "issuer URL for tokens; use http://127.0.0.1:PORT to try Signet locally",
			question: "Issuer URL (http://127.0.0.1:8080 to try Signet locally)",
		},
		{
			value:    &o.Vault,
			flag:     "vault",
			help:     "Vault URL (default: VAULT_ADDR)",
			question: "Vault URL",
		},
		{
			value:    &o.Redis,
			flag:     "redis",
			help:     "Redis [USER@]HOST[:PORT] or URL; use rediss:// for TLS or redis:// for plaintext (default: TLS unless Redis is local)",
			question: "Redis host:port",
		},
		{
			value: &o.RedisCA,
			flag:  "redis-ca",
			help:  "PEM file of CAs to trust for Redis (default: the system roots)",
		},
		{
			value:    &o.Algorithm,
			flag:     "algorithm",
			help:     "signing algorithm: " + signer.AlgorithmList(),
			defValue: string(signer.ES256),
		},
		{
			value: &o.RSABits,
			flag:  "rsa-bits",
			help:  "key size for an RS or PS algorithm: 2048, 3072 or 4096 (default: 3072)",
		},
	}
}

// prompt reads a value from the terminal for each required setting that is still empty.
func (o *initOptions) prompt(ctx context.Context, terminal *bufio.Reader, out io.Writer) error {
	for _, s := range o.settings() {
		if s.question == "" || *s.value != "" {
			continue
		}
		o.terminal = terminal
		_, _ = fmt.Fprintf(out, "%s: ", s.question) // read the answer even if the prompt cannot be written
		answer, err := cli.ReadLine(ctx, terminal)
		if err != nil {
			return err
		}
		*s.value = answer
	}
	return nil
}

// missingFlags returns the flags of the required settings that are still empty.
func (o *initOptions) missingFlags() (flags []string) {
	for _, s := range o.settings() {
		if s.question != "" && *s.value == "" {
			flags = append(flags, "--"+s.flag)
		}
	}
	return flags
}

// attributeToFlags rewrites the violations in a generated signet.yaml, which has not been
// written yet, so that they name the flag or environment variable that supplied each value.
func (o *initOptions) attributeToFlags(cmd *cobra.Command, err error) error {
	invalid, ok := errors.AsType[*strictyaml.Error](err)
	if !ok {
		return err
	}
	sources := map[string]string{
		"name":                  "--name",
		"issuer":                "--issuer",
		"vault.address":         "--vault",
		"vault.namespace":       "VAULT_NAMESPACE",
		"vault.tls.server_name": "VAULT_TLS_SERVER_NAME",
		"redis.addresses":       "--redis",
		"redis.addresses[0]":    "--redis",
	}
	if !cmd.Flags().Changed("vault") && os.Getenv("VAULT_ADDR") != "" {
		sources["vault.address"] = "VAULT_ADDR"
	}
	// Other settings, such as the ring's name, are derived from these values. Violations in
	// derived settings are only side effects, so they are shown only if there is nothing
	// else to report.
	var direct []error
	for _, v := range invalid.Violations {
		if source, ok := sources[v.Where]; ok {
			v.Where = source
			direct = append(direct, errors.New(v.Text()))
		}
	}
	if len(direct) == 0 {
		return fmt.Errorf("the flags produce an invalid configuration: %w", cli.WithoutLineNumbers(err))
	}
	return errors.Join(direct...)
}
