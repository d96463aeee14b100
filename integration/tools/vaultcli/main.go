// Command vaultcli emulates the Vault CLI for tests, because the real CLI may not be
// installed. See [signet/integration/harness.InstallVaultCommand].
package main

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	hashicorp "github.com/hashicorp/vault/api"

	"signet/testutil/keywrap"
)

func main() {
	if err := runVaultCommand(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(2)
	}
}

// A missingError has the words by which a ticket recognizes a missing path.
type missingError string

func (e missingError) Error() string { return string(e) }

var errUsage = errors.New("no such command")

// runVaultCommand emulates the Vault CLI commands that appear in Signet's output and
// documentation. See https://developer.hashicorp.com/vault/docs/commands.
func runVaultCommand(args []string) error {
	client, err := hashicorp.NewClient(hashicorp.DefaultConfig()) // reads VAULT_ADDR, VAULT_CACERT and VAULT_TOKEN
	if err != nil {
		return err
	}
	flags := map[string]string{} // by name, without the dash
	var words []string           // positional arguments
	for _, arg := range args {
		if flag, ok := strings.CutPrefix(arg, "-"); ok && flag != "" {
			name, value, _ := strings.Cut(flag, "=")
			flags[name] = value
		} else {
			words = append(words, arg)
		}
	}
	if ttl := flags["wrap-ttl"]; ttl != "" {
		client.SetWrappingLookupFunc(func(string, string) string { return ttl })
	}
	for name, execute := range vaultCommands {
		command := strings.Fields(name)
		if len(words) < len(command) || !slices.Equal(words[:len(command)], command) {
			continue
		}
		secret, err := execute(client, flags, words[len(command):])
		if err != nil {
			return err
		}
		return printSecret(secret, flags["field"])
	}
	return fmt.Errorf("%w: %q", errUsage, words)
}

// vaultCommands maps each supported command to a function that runs it with the given flags
// and remaining arguments.
var vaultCommands = map[string]func(client *hashicorp.Client, flags map[string]string, words []string) (*hashicorp.Secret, error){
	"policy write": func(client *hashicorp.Client, _ map[string]string, words []string) (*hashicorp.Secret, error) {
		text, err := os.ReadFile(words[1])
		if err != nil {
			return nil, err
		}
		return nil, client.Sys().PutPolicy(words[0], string(text))
	},
	"policy read": func(client *hashicorp.Client, _ map[string]string, words []string) (*hashicorp.Secret, error) {
		text, err := client.Sys().GetPolicy(words[0])
		if err != nil {
			return nil, err
		}
		if text == "" {
			return nil, missingError("No policy named: " + words[0])
		}
		_, err = fmt.Println(strings.TrimSpace(text))
		return nil, err
	},
	"policy delete": func(client *hashicorp.Client, _ map[string]string, words []string) (*hashicorp.Secret, error) {
		return nil, client.Sys().DeletePolicy(words[0])
	},
	"token create": func(client *hashicorp.Client, flags map[string]string, _ []string) (*hashicorp.Secret, error) {
		uses, err := strconv.Atoi(cmp.Or(flags["use-limit"], "0"))
		if err != nil {
			return nil, err
		}
		// Without a policy, the token gets those of its creator.
		return client.Auth().Token().Create(&hashicorp.TokenCreateRequest{Policies: strings.Fields(flags["policy"]), TTL: flags["ttl"], NumUses: uses})
	},
	"token revoke": func(client *hashicorp.Client, flags map[string]string, words []string) (*hashicorp.Secret, error) {
		if _, byAccessor := flags["accessor"]; !byAccessor {
			return nil, errUsage
		}
		return nil, client.Auth().Token().RevokeAccessor(words[0])
	},
	"auth enable": func(client *hashicorp.Client, flags map[string]string, words []string) (*hashicorp.Secret, error) {
		return nil, client.Sys().EnableAuthWithOptions(flags["path"], &hashicorp.EnableAuthOptions{Type: words[0]})
	},
	"audit enable": func(client *hashicorp.Client, flags map[string]string, words []string) (*hashicorp.Secret, error) {
		_, path, _ := strings.Cut(words[1], "file_path=")
		return nil, client.Sys().EnableAuditWithOptions(flags["path"], &hashicorp.EnableAuditOptions{Type: words[0], Options: map[string]string{"file_path": path}})
	},
	"secrets enable": func(client *hashicorp.Client, flags map[string]string, words []string) (*hashicorp.Secret, error) {
		return nil, client.Sys().Mount(words[0], &hashicorp.MountInput{Type: words[0], Config: hashicorp.MountConfigInput{MaxLeaseTTL: flags["max-lease-ttl"]}})
	},
	"secrets move": func(client *hashicorp.Client, _ map[string]string, words []string) (*hashicorp.Secret, error) {
		return nil, client.Sys().Remount(words[0], words[1])
	},
	"lease revoke": func(client *hashicorp.Client, flags map[string]string, words []string) (*hashicorp.Secret, error) {
		_, prefix := flags["prefix"]
		_, sync := flags["sync"]
		return nil, client.Sys().RevokeWithOptions(&hashicorp.RevokeOptions{LeaseID: words[0], Prefix: prefix, Sync: sync})
	},
	"write": func(client *hashicorp.Client, _ map[string]string, words []string) (*hashicorp.Secret, error) {
		data, err := parseData(words[1:])
		if err != nil {
			return nil, err
		}
		return client.Logical().Write(words[0], data)
	},
	"read": func(client *hashicorp.Client, _ map[string]string, words []string) (*hashicorp.Secret, error) {
		secret, err := client.Logical().Read(words[0])
		if err == nil && secret == nil {
			err = missingError("No value found at " + words[0])
		}
		return secret, err
	},
	"list": func(client *hashicorp.Client, flags map[string]string, words []string) (*hashicorp.Secret, error) {
		secret, err := client.Logical().List(words[0])
		switch {
		case err != nil:
			return nil, err
		case secret == nil:
			return nil, missingError("No value found at " + words[0])
		case flags["format"] == "json":
			return nil, json.NewEncoder(os.Stdout).Encode(secret.Data["keys"])
		}
		fmt.Println("Keys\n----")
		keys, _ := secret.Data["keys"].([]any)
		for _, key := range keys {
			fmt.Println(key)
		}
		return nil, nil //nolint:nilnil // no secret is left to print
	},
	"delete": func(client *hashicorp.Client, _ map[string]string, words []string) (*hashicorp.Secret, error) {
		return client.Logical().Delete(words[0])
	},
	"unwrap": func(client *hashicorp.Client, _ map[string]string, words []string) (*hashicorp.Secret, error) {
		return client.Logical().Unwrap(words[0])
	},
	"transit import": func(client *hashicorp.Client, _ map[string]string, words []string) (*hashicorp.Secret, error) {
		return nil, transitImport(client, words[0], words[1], words[2:])
	},
}

// printSecret prints a Vault response as a table. If field is not empty, it prints only
// that field's value.
func printSecret(secret *hashicorp.Secret, field string) error {
	if secret == nil {
		return nil
	}
	fields := secret.Data
	if secret.WrapInfo != nil {
		fields = map[string]any{"wrapping_token:": secret.WrapInfo.Token} // the Vault CLI prints the colon
	}
	if secret.Auth != nil {
		fields = map[string]any{"token": secret.Auth.ClientToken}
	}
	if field != "" {
		if fields[field] == nil {
			return fmt.Errorf("field %q not present in secret", field)
		}
		fmt.Print(fields[field])
		return nil
	}
	for name, value := range fields {
		fmt.Printf("%-20s %v\n", name, value)
	}
	return nil
}

// transitImport imports a base64-encoded PKCS #8 private key from file, as Vault's
// command/transit_import_key.go does.
func transitImport(client *hashicorp.Client, path, file string, args []string) error {
	text, err := os.ReadFile(strings.TrimPrefix(file, "@"))
	if err != nil {
		return err
	}
	privateKey, err := base64.StdEncoding.DecodeString(string(text))
	if err != nil {
		return err
	}
	mount, _, _ := strings.Cut(path, "/keys/")
	client.SetClientTimeout(keywrap.RSATimeout)
	wrappingKey, err := client.Logical().Read(mount + "/wrapping_key")
	if err != nil {
		return err
	}
	data, err := parseData(args)
	if err != nil {
		return err
	}
	if data["ciphertext"], err = keywrap.Wrap(fmt.Sprint(wrappingKey.Data["public_key"]), privateKey); err != nil {
		return err
	}
	_, err = client.Logical().Write(path+"/import", data)
	return err
}

// parseData parses the arguments of "vault write". Each argument is NAME=VALUE, NAME=@FILE,
// or "-" to read JSON from stdin.
func parseData(args []string) (map[string]any, error) {
	data := map[string]any{}
	for _, arg := range args {
		name, value, ok := strings.Cut(arg, "=")
		switch {
		case arg == "-":
			if err := json.NewDecoder(os.Stdin).Decode(&data); err != nil {
				return nil, err
			}
		case !ok || value == "-" || data[name] != nil:
			// The Vault CLI accepts NAME=- and repeated names, but no test needs them.
			return nil, fmt.Errorf("%w: %q", errUsage, arg)
		case strings.HasPrefix(value, "@"):
			text, err := os.ReadFile(value[1:])
			if err != nil {
				return nil, err
			}
			data[name] = string(text)
		default:
			data[name] = value
		}
	}
	return data, nil
}
