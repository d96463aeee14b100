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

func newPublishCommand() *cobra.Command {
	var o publishOptions
	cmd := &cobra.Command{
		Use:   "publish --from URL --out DIR",
		Short: "Export the JWKS and discovery document as static files",
		Long: `Write a running replica's discovery document and JWKS to DIR, for cloud providers that
cannot reach Signet. Paths under DIR mirror the paths under the issuer URL. Upload DIR to
the public web server that serves the issuer's host name; see docs/recipes/clouds.md.

Run the command every hour. It does not need Vault credentials. Keys that the replica has
stopped serving are removed, because they may have been revoked. Files are replaced
atomically and only when they change. If any check fails, nothing is written.

With --ring, the JWKS includes only keys with that ring's algorithm, as given in the
configuration. Because a JWK does not name its ring, keys from other rings with the same
algorithm are included too.`,
		Example: `  signet keys publish --from https://signet.internal --out public
  signet keys publish --from https://signet.internal --out google --ring signet-rs256`,
		RunE: func(cmd *cobra.Command, _ []string) error { return o.run(cmd) },
	}
	flags := cmd.Flags()
	flags.StringVar(&o.from, "from", "", "URL of a replica, such as https://signet.internal (required)")
	flags.StringVar(&o.out, "out", "", "output directory (required)")
	flags.StringVar(&o.ring, "ring", "", "include only keys with this ring's algorithm (default: all keys)")
	flags.StringVar(&o.config, "config", cli.LocalConfig, "with --ring, the "+cli.ConfigHelp)
	flags.StringVar(&o.caCert, "ca-cert", "", "PEM file of CAs for verifying the replica's TLS certificate (default: the system roots)")
	cli.RequireFlags(cmd, "from", "out")
	return cmd
}

// publishOptions holds the flags of `signet keys publish`.
type publishOptions struct{ from, out, ring, config, caCert string }

func (o *publishOptions) run(cmd *cobra.Command) error {
	if !clients.IsSecureURL(o.from) || strings.Contains(o.from, "?") {
		return cli.Usagef("--from must be an https URL with no credentials, query or fragment, such as https://signet.internal; without TLS, an attacker on the network could add their own key to the JWKS and forge tokens")
	}
	if o.out == "" { // an empty path would resolve to the root directory
		return cli.Usagef("--out is empty: specify a directory, such as ./public")
	}
	issuer, servedKeys, err := o.fetch(cmd.Context())
	if err != nil {
		return fmt.Errorf("cannot fetch the discovery document and JWKS from %s; nothing was written: %w", o.from, err)
	}
	keys, err := o.selectKeys(servedKeys)
	if err != nil {
		return err
	}
	dir, err := jwkscopy.Directory(o.out, issuer)
	if err != nil {
		return err
	}
	previousKeys, err := jwkscopy.Write(dir, issuer, keys)
	if errors.Is(err, jwkscopy.ErrOtherIssuer) {
		return fmt.Errorf("%w: choose another directory with --out", err)
	}
	if err != nil {
		return err
	}
	printKeyChanges(cmd, previousKeys, keys)
	cmd.Printf("%s has %s for %s\n", dir, cli.Plural(len(keys), "key"), issuer)
	return nil
}

// fetch downloads the discovery document and the JWKS from the --from URL. It ignores the
// document's jwks_uri, which might point to the published copy of the JWKS rather than to
// the replica.
func (o *publishOptions) fetch(ctx context.Context) (issuer string, set jose.JSONWebKeySet, err error) {
	issuer, set, err = jwkscopy.Read(func(name string) ([]byte, error) {
		// The documents are public, so no bearer token is needed.
		return tlsutil.Get(ctx, strings.TrimRight(o.from, "/")+"/.well-known/"+name, o.caCert, "")
	})
	if _, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return "", set, fmt.Errorf("%w; %s", err, tlsutil.Remedy(err, "pass the PEM file of its CA with --ca-cert"))
	}
	if err != nil {
		return "", set, err
	}
	if !clients.IsSecureURL(issuer) { // also catches a missing issuer
		return "", set, errors.New("the discovery document has no valid issuer URL; --from must point to Signet")
	}
	return issuer, set, nil
}

func printKeyChanges(cmd *cobra.Command, previousKeys jose.JSONWebKeySet, keys []signer.Key) {
	for _, k := range keys {
		if len(previousKeys.Key(k.KID)) == 0 {
			cmd.Printf("new: %s, %s\n", k.KID, k.Algorithm)
		}
	}
	for _, old := range previousKeys.Keys {
		if !slices.ContainsFunc(keys, func(k signer.Key) bool { return k.KID == old.KeyID }) {
			cmd.Printf("removed: %s, %s: the key may have been revoked, so upload the files immediately\n", old.KeyID, old.Algorithm)
		}
	}
}

// selectKeys returns the keys that the replica serves. If --ring is set, it returns only
// the keys with that ring's algorithm.
func (o *publishOptions) selectKeys(servedKeys jose.JSONWebKeySet) ([]signer.Key, error) {
	algorithm := signer.Algorithm("") // empty matches any algorithm
	if o.ring != "" {
		cfg, err := config.Load(o.config)
		if err != nil {
			return nil, fmt.Errorf("--ring requires the configuration: %w", err)
		}
		i := slices.Index(cfg.RingNames(), o.ring)
		if i < 0 {
			return nil, cli.Usagef("%s has no ring %q", o.config, o.ring)
		}
		algorithm = cfg.Rings[i].Algorithm
	}
	keys := jwkscopy.Keys(servedKeys, algorithm)
	if len(keys) == 0 {
		return nil, fmt.Errorf("%s serves no matching keys; nothing was written, because an empty JWKS would make cloud providers reject every token", o.from)
	}
	return keys, nil
}
