package keyscmd

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/go-jose/go-jose/v4"
	"github.com/spf13/cobra"

	"signet/admin/jwkscopy"
	"signet/clients"
	"signet/cmd/signet/internal/cli"
	"signet/config"
	"signet/internal/tlsutil"
	"signet/signer"
)

func newKeysPublishCommand() *cobra.Command {
	var p publication
	cmd := &cobra.Command{
		Use:   "publish --from URL --out DIR",
		Short: "Write the public keys as files, for clouds that cannot reach Signet",
		Long: `Write the discovery document and the JWK set of a running replica as files. Their
paths below DIR are the paths below the issuer's URL. Upload DIR to where the
internet finds the issuer's name. Then clouds accept Signet's tokens: docs/recipes/clouds.md
says how.

Run the command every hour. It needs no login to Vault. If the replica no longer has
a key, the command removes the key, because it may be revoked. A file is written
only if its content has changed, and always as a whole. If anything is wrong, no
file is written.

With --ring, the JWK set has only the keys with that ring's algorithm, which the
command reads from the configuration. A JWK does not name its ring, so it also has
the keys of other rings with that algorithm.`,
		Example: `  signet keys publish --from https://signet.internal --out public
  signet keys publish --from https://signet.internal --out google --ring signet-rs256`,
		RunE: func(cmd *cobra.Command, _ []string) error { return p.write(cmd) },
	}
	flags := cmd.Flags()
	flags.StringVar(&p.from, "from", "", "where a replica answers, such as https://signet.internal (required)")
	flags.StringVar(&p.out, "out", "", "the directory to write to (required)")
	flags.StringVar(&p.ring, "ring", "", "only keys with this ring's algorithm (default: all keys)")
	flags.StringVar(&p.config, "config", cli.LocalConfig, "for --ring: "+cli.ConfigHelp)
	flags.StringVar(&p.caCert, "ca-cert", "", "a PEM file of the authorities that may vouch for Signet (default: the system's)")
	cli.RequireFlags(cmd, "from", "out")
	return cmd
}

// publication copies an issuer's discovery document and JWK set from a replica to a directory.
// Its fields are the flags of `signet keys publish`.
type publication struct{ from, out, ring, config, caCert string }

func (p *publication) write(cmd *cobra.Command) error {
	if !clients.IsSecureURL(p.from) || strings.Contains(p.from, "?") {
		return cli.Usagef("--from must be an https URL, such as https://signet.internal: whoever changes a key on its way can forge tokens")
	}
	if p.out == "" { // below, an empty path would lead to the root directory
		return cli.Usagef("--out is empty: name a directory, such as public")
	}
	issuer, served, err := p.readServed(cmd.Context())
	if err != nil {
		return fmt.Errorf("%s serves no issuer's documents, and nothing was written: %w", p.from, err)
	}
	keys, err := p.choose(served)
	if err != nil {
		return err
	}
	dir, err := jwkscopy.Directory(p.out, issuer)
	if err != nil {
		return err
	}
	before, err := jwkscopy.Write(dir, issuer, keys)
	if errors.Is(err, jwkscopy.ErrOtherIssuer) {
		return fmt.Errorf("%w: name another directory with --out", err)
	}
	if err != nil {
		return err
	}
	printKeyChanges(cmd, before, keys)
	cmd.Printf("%s has %s of %s\n", dir, cli.Plural(len(keys), "key"), issuer)
	return nil
}

// readServed ignores the jwks_uri in the discovery document, because that URL may lead to the published copy and
// not to the replica.
func (p *publication) readServed(ctx context.Context) (issuer string, set jose.JSONWebKeySet, err error) {
	issuer, set, err = jwkscopy.Read(func(name string) ([]byte, error) {
		// The last argument is a bearer token. The documents are public and need none.
		return tlsutil.Get(ctx, strings.TrimRight(p.from, "/")+"/.well-known/"+name, p.caCert, "")
	})
	if _, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return "", set, fmt.Errorf("%w; %s", err, tlsutil.Remedy(err, "name the PEM file of its authority with --ca-cert"))
	}
	if err != nil {
		return "", set, err
	}
	if !clients.IsSecureURL(issuer) { // also if the document names no issuer
		return "", set, errors.New("--from must lead to Signet")
	}
	return issuer, set, nil
}

func printKeyChanges(cmd *cobra.Command, before jose.JSONWebKeySet, keys []signer.Key) {
	for _, k := range keys {
		if len(before.Key(k.KID)) == 0 {
			cmd.Printf("new: %s, %s\n", k.KID, k.Algorithm)
		}
	}
	for _, old := range before.Keys {
		if !slices.ContainsFunc(keys, func(k signer.Key) bool { return k.KID == old.KeyID }) {
			cmd.Printf("gone: %s, %s: it may be revoked, so upload this now\n", old.KeyID, old.Algorithm)
		}
	}
}

// choose returns the keys with the algorithm of the ring --ring, or all keys.
func (p *publication) choose(served jose.JSONWebKeySet) ([]signer.Key, error) {
	only := signer.Algorithm("") // any
	if p.ring != "" {
		cfg, err := config.Load(p.config)
		if err != nil {
			return nil, fmt.Errorf("--ring needs the configuration: %w", err)
		}
		i := slices.Index(cfg.RingNames(), p.ring)
		if i < 0 {
			return nil, cli.Usagef("%s has no ring %q", p.config, p.ring)
		}
		only = cfg.Rings[i].Algorithm
	}
	keys := jwkscopy.Keys(served, only)
	if len(keys) == 0 {
		return nil, fmt.Errorf("%s has no such key, and nothing was written: with an empty set, clouds refuse every token", p.from)
	}
	return keys, nil
}
