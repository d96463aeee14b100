package clientcmd

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"signet/admin/clientsfile"
	"signet/clients"
	"signet/cmd/signet/internal/cli"
	"signet/config"
	"signet/internal/regularfile"
)

// New returns the `signet client` command.
func New() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "client",
		Aliases: []string{"clients"},
		Short:   "Manage clients, and show or compare their access",
		Example: "  signet client new --id orders --grant client_credentials --audience https://billing.example.com",
	}
	cmd.AddCommand(newListCommand(), newAccessCommand(), newDiffCommand(), newCreateCommand(), newSecretCommand())
	return cmd
}

func newCreateCommand() *cobra.Command {
	var entry clientsfile.Entry
	var format cli.Format
	var file string
	cmd := &cobra.Command{
		Use:        "new --id ID",
		Short:      "Create a client and its secret",
		SuggestFor: []string{"add", "create"},
		Long: `Generate a 256-bit client secret and an entry for the clients file.

The secret is printed once and never stored; the entry holds only its hash. With
--file, the entry is added to that clients file, and every replica picks it up. If the
file does not exist, it is created and made readable by everyone who can list its
directory. Without --file, the entry is only printed.

With --assertion or --certificate, the client authenticates with a workload JWT or a
certificate, and no secret is generated. A relative ca_cert path is resolved against
the directory of --file.

If replicas would reject the entry, the command adds it anyway and prints a warning.
To check the entry, the command needs a signet.yaml that refers to the clients file. It
looks in the clients file's directory, in that directory's parent, in the current directory,
and at ` + cli.InstalledConfig + `. If it finds no such signet.yaml, it prints a warning.

To rotate an existing client's secret, use "signet client secret".`,
		Example: `  signet client new --file clients.yaml --id orders --grant client_credentials \
    --audience https://billing.example.com --scope billing:read

  signet client new --id login --grant issue --grant refresh_token --subject 'user:*' \
    --audience https://api.example.com --scope profile --claim tenant --introspect --sessions own -o json

  signet client new --id portal --grant token_exchange --grant refresh_token \
    --users '{issuer: okta, audience: 0oa1portal}' --audience https://api.example.com --claim groups

  signet client new --id batch --grant client_credentials --audience https://api.example.com \
    --assertion '{issuer: cluster, subject: "system:serviceaccount:batch:nightly"}'

  signet client new --id cart --grant client_credentials --audience https://api.example.com \
    --certificate '{ca_cert: pki-ca.pem, uri: "spiffe://example.com/shop/cart"}' --certificate-bound`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := createClient(cmd, entry, file, format); err != nil {
				return err
			}
			var cfg *config.Config
			if file != "" {
				cfg = findConfigFor(file)
			}
			warnAboutEntry(cmd, cfg, file, &entry)
			switch {
			case format == cli.FormatJSON:
			case file == "": // scripts copy the entry from the end of standard output
				cmd.PrintErr(firstRequest(&entry, cfg))
			default:
				cmd.Print(firstRequest(&entry, cfg))
			}
			return nil
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&file, "file", "", "clients file to add the entry to")
	flags.StringVar(&entry.ID, "id", "", "client ID (required)")
	flags.StringArrayVar(&entry.Assertions, "assertion", nil, "rule matching the workload JWTs that the client may present instead of a secret, such as '{issuer: ci, subject: deploy}' (repeatable)")
	flags.StringArrayVar(&entry.Certificates, "certificate", nil, "rule matching the certificates that the client may present instead of a secret, such as '{ca_cert: ca.pem, dns: orders.example.com}' (repeatable)")
	flags.BoolVar(&entry.CertificateBound, "certificate-bound", false, "bind the client's tokens to its certificate")
	flags.StringArrayVar(&entry.Grants, "grant", nil, "allowed grant (repeatable): "+strings.Join(clients.GrantNames(), ", "))
	cli.Complete(cmd, "grant", clients.GrantNames()...)
	flags.StringArrayVar(&entry.Audiences, "audience", nil, "audience that the client may request; the first is the default (repeatable)")
	flags.StringArrayVar(&entry.Scopes, "scope", nil, "scope that the client may request, such as profile or 'orders:*'; 'read:\\*' matches a literal * (repeatable)")
	flags.StringArrayVar(&entry.Subjects, "subject", nil, "subject for which the client may issue tokens, such as 'user:*' (repeatable)")
	flags.StringArrayVar(&entry.Claims, "claim", nil, "custom claim that the client may set (repeatable)")
	flags.StringArrayVar(&entry.Exchanges, "exchange", nil, "audience that identifies this client; the client may exchange tokens that were issued for that audience (repeatable)")
	flags.StringArrayVar(&entry.JWTs, "jwt", nil, "JWT profile that the client may request, as defined under jwts in signet.yaml (repeatable)")
	flags.StringArrayVar(&entry.Users, "users", nil, "rule matching the federated users whose tokens the client may exchange, such as '{issuer: okta, audience: 0oa1}' (repeatable)")
	flags.StringVar(&entry.OwnClaims, "own-claims", "", "custom claims to add to the client's own tokens (client_credentials grant), such as '{tenant: acme}'")
	flags.DurationVar(&entry.TTL, "ttl", time.Duration(0), "token lifetime, such as 5m (default: tokens.ttl)")
	flags.DurationVar(&entry.Absolute, "absolute", time.Duration(0), "maximum session lifetime, such as 8h (default: refresh.absolute, or 12h with --users)")
	flags.StringVar(&entry.Ring, "ring", "", "key ring that signs the client's tokens (default: the first ring)")
	flags.StringVar(&entry.Type, "typ", "", "typ header of the client's tokens; use JWT for verifiers that reject at+jwt (default at+jwt)")
	flags.BoolVar(&entry.DPoP, "dpop", false, "bind the client's tokens to the sender's key with DPoP")
	flags.StringArrayVar(&entry.DPoPURLs, "dpop-url", nil, "with --dpop, a URL where the client receives DPoP proofs from browsers, such as https://login.example.com/refresh (repeatable)")
	flags.StringVar(&entry.Sessions, "sessions", "", "which sessions the client may list and revoke: none, own or all (default none)")
	cli.Complete(cmd, "sessions", string(clients.SessionsNone), string(clients.SessionsOwn), string(clients.SessionsAll))
	flags.BoolVar(&entry.Introspect, "introspect", false, "allow the client to introspect tokens for its audiences")
	format.AddFlags(cmd)
	cli.RequireFlags(cmd, "id")
	return cmd
}

// createClient prints the client's entry, along with a new secret unless the client uses
// another type of credential. If a file is given, createClient adds the entry to it before
// printing anything, so that no secret is printed if the write fails.
func createClient(cmd *cobra.Command, entry clientsfile.Entry, file string, format cli.Format) error {
	var secret, hash, header string
	if len(entry.Assertions)+len(entry.Certificates) == 0 {
		secret, hash = clients.NewSecret()
		entry.Secrets = []string{hash}
		header = "Client secret (shown only once):\n\n  " + secret + "\n\n"
	}
	text, err := entry.YAMLFor(regularfile.FollowLinks(file))
	if err != nil {
		return cli.Usagef("invalid client: %w", cli.WithoutLineNumbers(err))
	}
	footer := "Add this entry under `clients:` in the clients file:\n\n" + text
	if file != "" {
		footer = fmt.Sprintf("Updated %s: added client %s.\n", file, entry.ID)
		err := editClients(file, entry.ID, func(path, text string) (string, error) {
			otherFile, err := clientsfile.FindDuplicate(path, entry.ID)
			if err != nil {
				return "", err
			}
			if otherFile != "" {
				cmd.PrintErrf("note: %s also defines client %s; replicas will reject the duplicate if clients.file points to the directory that holds both files\n", otherFile, entry.ID)
			}
			if clients.ParseDocument(path, text).Defines(entry.ID) {
				return "", fmt.Errorf("client %s already exists in %s; choose another --id, or use `signet client secret` to give the existing client a new secret", entry.ID, file)
			}
			text, err = entry.AddTo(path, text)
			if err != nil {
				return "", fmt.Errorf("cannot add the entry (omit --file to print it, then add it manually): %w", cli.WithoutLineNumbers(err))
			}
			return text, nil
		})
		if err != nil {
			return err
		}
	}
	if format == cli.FormatJSON {
		err = cli.EncodeJSON(cmd.OutOrStdout(), secretOutput{ID: entry.ID, Secret: secret, Hash: hash, Entry: text})
	} else {
		_, err = fmt.Fprint(cmd.OutOrStdout(), header, footer)
	}
	if err != nil && file != "" && secret != "" {
		return fmt.Errorf("updated %s with client %s but could not print the secret; remove the entry and try again: %w", file, entry.ID, err)
	}
	return err
}

// secretOutput is the JSON output of `signet client new` and `signet client secret`.
type secretOutput struct {
	ID     string `json:"id"`
	Secret string `json:"secret,omitempty"` // empty if the client uses another type of credential
	Hash   string `json:"hash,omitempty"`
	Entry  string `json:"entry,omitempty"` // YAML for the clients file; new clients only
}

// editClients edits or creates the clients file at path; see [clientsfile.Edit]. If path is
// a directory, the returned error suggests a file name for the client with the given ID.
func editClients(path, id string, edit func(path, text string) (string, error)) error {
	path = regularfile.FollowLinks(path)
	if info, err := os.Stat(path); err == nil && info.IsDir() {
		file := filepath.Join(path, id+".yaml")
		if other, err := clientsfile.FindDuplicate(file, id); err == nil && other != "" {
			file = other // the client is already defined there
		}
		return cli.Usagef("--file %s is a directory: specify a file in it, such as %s", path, file)
	}
	return clientsfile.Edit(path, edit)
}

// findConfigFor returns the configuration that refers to the given clients file, or nil if
// no such configuration can be loaded. It does not require the service's environment
// variables, which might not be set in an operator's shell.
func findConfigFor(file string) *config.Config {
	dir := filepath.Dir(file)
	for _, path := range []string{filepath.Join(dir, cli.LocalConfig), filepath.Join(dir, "..", cli.LocalConfig), cli.LocalConfig, cli.InstalledConfig} {
		// Skip shared directories such as /tmp, where another user could plant a
		// configuration. That configuration could name any file as the Redis password file
		// and so leak the file to that user's Redis server.
		if info, err := os.Stat(filepath.Dir(path)); err != nil || info.Mode()&os.ModeSticky != 0 {
			continue
		}
		cfg, err := config.LoadForCheck(path)
		if err == nil && (cli.IsSameFile(cfg.Clients.File, file) || cli.IsSameFile(cfg.Clients.File, dir)) {
			return cfg
		}
	}
	return nil
}
