package clientcmd

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"signet/clients"
	"signet/cmd/signet/internal/cli"
	"signet/config"
	"signet/internal/regularfile"
)

// New returns the command `signet client`.
func New() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "client",
		Short:   "List the clients, and work on their files",
		Example: "  signet client new --id orders --grant client_credentials --audience https://billing.example.com",
	}
	cmd.AddCommand(newClientListCommand(), newClientNewCommand(), newClientSecretCommand())
	return cmd
}

func newClientNewCommand() *cobra.Command {
	var entry clients.Entry
	var format cli.Format
	var file string
	cmd := &cobra.Command{
		Use:   "new --id ID",
		Short: "Make a client secret and the entry for the clients file",
		Long: `Make a client secret of 256 random bits and the entry for the clients file.

The secret is printed once and stored nowhere, and the entry holds only its hash.
With --file, the command adds the entry to the clients file, and every replica picks
it up. Without --file, it writes nothing.

If replicas would refuse the entry, the command warns, and adds it all the same. It
knows that from the signet.yaml that names the file: the one beside the file or its
directory, the one here, or ` + cli.InstalledConfig + `.

To change the secret of a client, use signet client secret.`,
		Example: `  signet client new --file clients.yaml --id orders --grant client_credentials \
    --audience https://billing.example.com --scope billing:read

  signet client new --id login --grant issue --grant refresh_token --subject 'user:*' \
    --audience https://api.example.com --scope profile --claim tenant --introspect --sessions own -o json

  signet client new --id portal --grant token_exchange --grant refresh_token \
    --users '{issuer: okta, audience: 0oa1portal}' --audience https://api.example.com --claim groups`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := clientNew(cmd, entry, file, format); err != nil {
				return err
			}
			if file != "" {
				warnOfRefusal(cmd, file, entry.ID)
			}
			for _, note := range withoutEffect(entry) {
				cmd.PrintErrln("note: " + note)
			}
			return nil
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&file, "file", "", "the clients file to add the entry to")
	flags.StringVar(&entry.ID, "id", "", "the client's id (required)")
	flags.StringArrayVar(&entry.Grants, "grant", nil, fmt.Sprintf("one of %s; may repeat", clients.GrantNames()))
	cli.Complete(cmd, "grant", clients.GrantNames()...)
	flags.StringArrayVar(&entry.Audiences, "audience", nil, "an audience it may ask for, the first is the default; may repeat")
	flags.StringArrayVar(&entry.Scopes, "scope", nil, "a scope it may ask for, such as profile or 'orders:*' ('read:\\*' is the scope read:* itself); may repeat")
	flags.StringArrayVar(&entry.Subjects, "subject", nil, "a subject it may issue for, such as 'user:*'; may repeat")
	flags.StringArrayVar(&entry.Claims, "claim", nil, "a custom claim it may set; may repeat")
	flags.StringArrayVar(&entry.Exchanges, "exchange", nil, "an audience that it is itself, whose tokens it may exchange; may repeat")
	flags.StringArrayVar(&entry.JWTs, "jwt", nil, "a profile of the configuration's jwts that it may have; may repeat")
	flags.StringArrayVar(&entry.Users, "users", nil, "users of another issuer that it may bring, such as '{issuer: okta, audience: 0oa1}'; may repeat")
	flags.StringVar(&entry.OwnClaims, "own-claims", "", "claims that its own tokens always have, such as '{tenant: acme}'")
	flags.DurationVar(&entry.TTL, "ttl", time.Duration(0), "the life of its tokens, such as 5m (default: the configuration's tokens.ttl)")
	flags.DurationVar(&entry.Absolute, "absolute", time.Duration(0), "how long its sessions last at most, such as 8h (default: the configuration's refresh.absolute; 12h with --users)")
	flags.StringVar(&entry.Ring, "ring", "", "the key ring that signs its tokens (default: the first)")
	flags.StringVar(&entry.Type, "typ", "", "the typ of its tokens: JWT for verifiers that refuse at+jwt (default at+jwt)")
	flags.BoolVar(&entry.DPoP, "dpop", false, "bind its tokens to a key that only their sender has")
	flags.StringArrayVar(&entry.DPoPURLs, "dpop-url", nil, "with --dpop: its own URL at which browsers call it, such as https://login.example.com/refresh; may repeat")
	flags.StringVar(&entry.Sessions, "sessions", "", "whose sessions it may list and end: none, own or all (default none)")
	cli.Complete(cmd, "sessions", string(clients.SessionsNone), string(clients.SessionsOwn), string(clients.SessionsAll))
	flags.BoolVar(&entry.Introspect, "introspect", false, "let it introspect tokens for its audiences")
	format.AddFlags(cmd)
	cli.RequireFlags(cmd, "id")
	return cmd
}

// clientNew makes a secret and prints it with the client's entry. If file is not "", clientNew
// first adds the entry to that file. So if the file cannot be written, no secret is printed.
func clientNew(cmd *cobra.Command, entry clients.Entry, file string, format cli.Format) error {
	secret, hash := clients.NewSecret()
	entry.Secrets = []string{hash}
	text, err := entry.YAML()
	if err != nil {
		return cli.Usagef("no such client can be: %w", cli.WithoutLineNumbers(err))
	}
	where := "Entry for the clients file, below `clients:`:\n\n" + text
	if file != "" {
		where = fmt.Sprintf("%s has the client %s now.\n", file, entry.ID)
		err := editClients(file, entry.ID, func(path, text string) (string, error) {
			otherFile, err := clients.FindDuplicate(path, entry.ID)
			if err != nil {
				return "", err
			}
			if otherFile != "" {
				cmd.PrintErrf("note: %s has a client %s too: if clients.file names their directory, replicas refuse that\n", otherFile, entry.ID)
			}
			text, err = entry.AddTo(path, text)
			if err != nil {
				return "", fmt.Errorf("the entry cannot be added to it; without --file it is printed, to be added by hand: %w", cli.WithoutLineNumbers(err))
			}
			return text, nil
		})
		if err != nil {
			return err
		}
	}
	if format == cli.FormatJSON {
		err = cli.EncodeJSON(cmd.OutOrStdout(), newClient{ID: entry.ID, Secret: secret, Hash: hash, Entry: text})
	} else {
		_, err = fmt.Fprintf(cmd.OutOrStdout(), "Client secret, shown only now:\n\n  %s\n\n%s", secret, where)
	}
	if err != nil && file != "" {
		return fmt.Errorf("%s has the client %s now, but its secret could not be printed: take the entry out and try again: %w", file, entry.ID, err)
	}
	return err
}

// newClient is what `signet client new` and `signet client secret` print with -o json.
type newClient struct {
	ID     string `json:"id"`
	Secret string `json:"secret"`
	Hash   string `json:"hash"`
	Entry  string `json:"entry,omitempty"` // of a new client, for the clients file, in YAML
}

// editClients changes the text of the clients file at --file, or makes the file; see [clients.EditFile]. id is
// that of the client that the edit is about.
func editClients(path, id string, edit func(path, text string) (string, error)) error {
	path = regularfile.FollowLinks(path)
	if info, err := os.Stat(path); err == nil && info.IsDir() {
		file := filepath.Join(path, id+".yaml")
		if other, err := clients.FindDuplicate(file, id); err == nil && other != "" {
			file = other // which has the client
		}
		return cli.Usagef("--file %s is a directory: name a file in it, such as %s", path, file)
	}
	return clients.EditFile(path, edit)
}

// configOf returns the configuration of the replicas that read a clients file; nil if it is not found, or cannot be read.
func configOf(file string) *config.Config {
	dir := filepath.Dir(file)
	for _, path := range []string{filepath.Join(dir, cli.LocalConfig), filepath.Join(dir, "..", cli.LocalConfig), cli.LocalConfig, cli.InstalledConfig} {
		// In a directory such as /tmp, another user could have it send any file to a Redis as the password.
		if info, err := os.Stat(filepath.Dir(path)); err != nil || info.Mode()&os.ModeSticky != 0 {
			continue
		}
		cfg, err := config.Load(path)
		if err == nil && (cli.IsSameFile(cfg.Clients.File, file) || cli.IsSameFile(cfg.Clients.File, dir)) {
			return cfg
		}
	}
	return nil
}

// warnOfRefusal prints what replicas will log about a client's entry. It is no error: a script may add the issuer next.
func warnOfRefusal(cmd *cobra.Command, file, id string) {
	cfg := configOf(file)
	if cfg == nil {
		return
	}
	registry, err := cli.ReadClients(cfg)
	if err == nil {
		if _, isListed := registry.Lookup(id); !isListed {
			cmd.PrintErrf("warning: replicas do not find the client in %s: they read only files that end in .yaml or .yml\n", file)
		}
		err = errors.Join(registry.Errors()...)
	}
	if err == nil {
		return
	}
	for line := range strings.SplitSeq(err.Error(), "\n") {
		if strings.Contains(line, ": clients["+id+"].") {
			cmd.PrintErrln("warning: replicas refuse the client: " + line)
		}
	}
}

// withoutEffect returns a note for each part of an entry that can have no effect. This is no error:
// the operator may want to complete the entry later.
func withoutEffect(e clients.Entry) (notes []string) {
	noSessions := e.Sessions == "" || e.Sessions == string(clients.SessionsNone)
	if len(e.Grants) == 0 && len(e.JWTs) == 0 && !e.Introspect && noSessions {
		notes = append(notes, "without --grant, --introspect or --sessions, and without --jwt, this client may do nothing but revoke")
	}
	if slices.Contains(e.Grants, string(clients.GrantIssue)) && len(e.Subjects) == 0 {
		notes = append(notes, "without --subject it may issue tokens for nobody")
	}
	if len(e.Audiences) == 0 && (len(e.Grants) > 0 || e.Introspect) {
		notes = append(notes, "without --audience it gets no token, and sees no one else's at introspection")
	}
	if len(e.DPoPURLs) > 0 && !e.DPoP {
		notes = append(notes, "without --dpop its tokens are bound to no key, so --dpop-url has no effect")
	}
	return notes
}
