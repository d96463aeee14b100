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

	"signet/signer"
	"signet/vaultkeys"
	"signet/vaultkeys/transit"
	"signet/vaultkeys/vaultapi"
)

// JWTKey is a key for JWTs that another server verifies. A profile under jwts in the configuration names
// the key. The other server has a copy of the public half, so the key is not rotated automatically.
type JWTKey struct {
	vaultkeys.RingConfig // only name, algorithm and RSA bits are used

	// Imported says that an operator imports the key, so that Run must not create it.
	Imported bool
	// KIDs has the key versions with which profiles sign, and is never empty. The values are the kids by which
	// other servers know the version. There are several if profiles for different servers share the version.
	// "" = JWTs of a profile have no kid.
	KIDs map[int][]string
}

// KeysOf returns the keys of profiles, each once: several profiles may share a key.
func KeysOf(profiles []signer.Profile) (keys []JWTKey) {
	for _, profile := range profiles {
		i := slices.IndexFunc(keys, func(k JWTKey) bool { return k.Name == profile.Key })
		if i < 0 {
			i = len(keys)
			keys = append(keys, JWTKey{
				RingConfig: vaultkeys.RingConfig{Name: profile.Key, Algorithm: profile.Algorithm, RSABits: profile.RSABits},
				Imported:   profile.Imported,
				KIDs:       map[int][]string{},
			})
		}
		kids := keys[i].KIDs
		if !slices.Contains(kids[profile.Version], profile.KID) {
			kids[profile.Version] = append(kids[profile.Version], profile.KID)
		}
	}
	return keys
}

// SigningKeys returns all keys with which the issuer signs: the rings, and the keys in c.JWTs.
func (c *Config) SigningKeys() []vaultkeys.RingConfig {
	all := slices.Clone(c.Rings)
	for _, k := range c.JWTs {
		all = append(all, k.RingConfig)
	}
	return all
}

// publish prints the public halves of the keys in c.JWTs, because the other servers need them. For a key
// that is still to be imported, it prints the commands that import the key.
func (c *Config) publish(ctx context.Context, r *report) error {
	paths := transit.Paths{Mount: c.Mount}
	for i := range c.JWTs {
		k := &c.JWTs[i]
		reading, err := vaultkeys.ReadRing(ctx, c.vault, paths, &k.RingConfig, time.Now)
		if errors.Is(err, vaultapi.ErrNotFound) {
			// A key that is not imported is missing only in a dry run. Otherwise Run has created it before.
			if k.Imported {
				r.line("\n%s", k.importCommands(paths))
			}
			continue
		}
		if err != nil {
			return fmt.Errorf("reading the public half of %s: %w", k.Name, err)
		}

		// Versions that are newer than the used ones are printed, too, because the other server must know such
		// a version before a profile changes to it.
		oldestUsed := slices.Min(slices.Collect(maps.Keys(k.KIDs)))
		for _, v := range reading.ListedVersions {
			if v.Version < oldestUsed {
				continue
			}
			der, _ := x509.MarshalPKIXPublicKey(v.Public) // every key that was parsed can be written
			r.line("\nThe public half of %s, version %d, for the server that verifies its JWTs:\n\n%s", paths.Key(k.Name), v.Version,
				pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: der}))
			kids, isUsed := k.KIDs[v.Version]
			if !isUsed {
				kids = []string{""} // no profile has given the version a kid, so its JWK has none
			}
			for _, kid := range kids {
				v.KID = kid
				r.line("%s", v.JWK())
			}
		}
	}
	return nil
}

// importCommands returns the commands that import a private key from a PEM file. `vault transit import`
// takes PKCS#8 in DER, encoded in base64. A PEM file may have PKCS#1, as those of GitHub do, so openssl
// converts the key first (https://developer.hashicorp.com/vault/docs/commands/transit/import).
func (k *JWTKey) importCommands(paths transit.Paths) string {
	return fmt.Sprintf("# Import the private key for %[1]s, and then destroy the file:\n"+
		"openssl pkcs8 -topk8 -nocrypt -outform DER -in PRIVATE-KEY.pem | base64 | vault transit import %[1]s @/dev/stdin type=%[2]s",
		paths.Key(k.Name), transit.ParamsOf(k.Algorithm, k.RSABits).KeyType)
}
