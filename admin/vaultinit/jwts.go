package vaultinit

import (
	"context"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"signet/vaultkeys"
	"signet/vaultkeys/transit"
	"signet/vaultkeys/transitparams"
	"signet/vaultkeys/vaultapi"
	"signet/vaultkeys/vaultspec"
)

// printPublicKeys prints the public keys of c.JWTs, so that they can be passed to the third
// parties that need them. For a key that has not been imported yet, it prints the import
// commands instead.
func (c *Config) printPublicKeys(ctx context.Context, r *report) error {
	paths := transit.Paths{Mount: c.Mount}
	for i := range c.JWTs {
		k := &c.JWTs[i]
		keyRead, err := vaultkeys.ReadRing(ctx, c.vault, paths, &k.RingConfig, time.Now)
		if errors.Is(err, vaultapi.ErrNotFound) {
			// A key that Run creates itself can be missing only in a dry run, and there is
			// nothing to print for it.
			if k.Imported {
				r.line("\n%s", importCommands(k, paths, "", privateKeyFile))
			}
			continue
		}
		if err != nil {
			return fmt.Errorf("reading the public key of %s: %w", k.Name, err)
		}

		// Also print versions that are newer than those in use, because the third party
		// must have a version's public key before a profile switches to it.
		oldestUsed := slices.Min(slices.Collect(maps.Keys(k.KIDs)))
		for _, v := range keyRead.ListedVersions {
			if v.Version < oldestUsed {
				continue
			}
			der, _ := x509.MarshalPKIXPublicKey(v.Public) // cannot fail for a parsed key
			r.prose("\nThis is the public key of %s, version %d. Give it to the service that verifies JWTs signed with this key:\n", paths.Key(k.Name), v.Version)
			r.line("%s", pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: der}))
			kids, used := k.KIDs[v.Version]
			if !used {
				kids = []string{""} // no profile uses this version, so it has no kid
			}
			for _, kid := range kids {
				v.KID = kid
				r.line("%s", v.JWK())
			}
		}
	}
	return nil
}

// privateKeyFile stands for the file that an operator imports.
const privateKeyFile = "PRIVATE-KEY.pem"

// importCommands returns the commands that import a private key from a PEM file. Vault
// expects base64-encoded PKCS#8 DER, but some keys (such as GitHub's) are in PKCS#1 format,
// so the commands first convert the key with openssl
// (https://developer.hashicorp.com/vault/docs/commands/transit/import). The prefix, which may be
// empty, precedes the commands.
func importCommands(k *vaultspec.JWTKey, paths transit.Paths, prefix, file string) string {
	return fmt.Sprintf("# Import the private key for %[1]s, and then destroy the file:\n"+
		"%[3]sopenssl pkcs8 -topk8 -nocrypt -outform DER -in %[4]s | base64 | vault transit import %[1]s @/dev/stdin type=%[2]s",
		paths.Key(k.Name), transitparams.Of(k.Algorithm, k.RSABits).KeyType, prefix, file)
}
