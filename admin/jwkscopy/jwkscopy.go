// Package jwkscopy writes an issuer's public documents as files, for verifiers that cannot reach a replica: the
// discovery document and the JWK set.
package jwkscopy

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/go-jose/go-jose/v4"

	"signet/internal/regularfile"
	"signet/signer"
	"signet/vaultkeys"
)

// Read reads a discovery document and a JWK set, and returns the issuer and the keys. If only one document
// can be read, Read returns an error, and also the issuer or the keys of that document.
func Read(read func(name string) ([]byte, error)) (issuer string, set jose.JSONWebKeySet, err error) {
	var discovery struct{ Issuer string }
	readInto := func(name string, document any) error {
		text, err := read(name)
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		if err := json.Unmarshal(text, document); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		return nil
	}
	discoveryErr := readInto("openid-configuration", &discovery)
	setErr := readInto("jwks.json", &set)
	return discovery.Issuer, set, errors.Join(discoveryErr, setErr)
}

// Keys returns the keys of a set with the algorithm only; "" = all keys. It sorts them by algorithm, so that the
// files stay the same when a configuration lists its rings in another order. The keys of one algorithm stay in the
// order of the set, which begins with a key that signs.
func Keys(set jose.JSONWebKeySet, only signer.Algorithm) (keys []signer.Key) {
	for _, k := range set.Keys {
		algorithm := signer.Algorithm(k.Algorithm)
		if only == "" || algorithm == only {
			keys = append(keys, signer.Key{
				KID: k.KeyID, Algorithm: algorithm, Public: k.Key,
				CertificateSHA1: k.CertificateThumbprintSHA1, CertificateSHA256: k.CertificateThumbprintSHA256,
			})
		}
	}
	slices.SortStableFunc(keys, func(a, b signer.Key) int { return cmp.Compare(a.Algorithm, b.Algorithm) })
	return keys
}

// Directory returns where the documents of an issuer belong: below the directory out as below the issuer's URL.
func Directory(out, issuer string) (string, error) {
	u, err := url.Parse(issuer)
	if err != nil {
		return "", err
	}
	return filepath.Join(out, filepath.FromSlash(path.Clean("/"+u.Path)), ".well-known"), nil
}

// ErrOtherIssuer means that a directory has the documents of another issuer.
var ErrOtherIssuer = errors.New("nothing was written")

// Write writes the documents of an issuer into a directory, and returns the JWK set that was there before. keys are
// those of [Keys]. Write checks everything before it writes the first file.
func Write(dir, issuer string, keys []signer.Key) (before jose.JSONWebKeySet, err error) {
	set, _, err := vaultkeys.MarshalJWKS(keys)
	if err != nil {
		return before, err
	}
	discovery, err := discoveryDocument(issuer, keys)
	if err != nil {
		return before, err
	}
	readCopy := func(name string) ([]byte, error) { return regularfile.Read(filepath.Join(dir, name), 1<<20) }
	publishedFor, before, err := Read(readCopy)
	// If only the old JWK set is missing or damaged, the error does not matter, because the set is replaced.
	isNew := publishedFor == "" && errors.Is(err, fs.ErrNotExist)
	if publishedFor != issuer && !isNew {
		return before, fmt.Errorf("%s has documents of %q, not of %q, and %w", dir, publishedFor, issuer, ErrOtherIssuer)
	}
	if err := makePublic(dir); err != nil {
		return before, fmt.Errorf("making the directory: %w", err)
	}
	// The keys come first: the discovery document must not announce an algorithm without keys.
	if err := replacePublic(dir+"/jwks.json", set); err != nil {
		return before, err
	}
	return before, replacePublic(dir+"/openid-configuration", discovery)
}

// discoveryDocument returns a discovery document with the members that OpenID Connect Discovery
// section 3 requires, except for the endpoints: clouds only need the keys. keys must be sorted by
// their algorithm.
func discoveryDocument(issuer string, keys []signer.Key) ([]byte, error) {
	var algorithms []signer.Algorithm
	for _, k := range keys {
		algorithms = append(algorithms, k.Algorithm)
	}
	return json.Marshal(map[string]any{
		"issuer":                                issuer,
		"jwks_uri":                              strings.TrimSuffix(issuer, "/") + "/.well-known/jwks.json",
		"response_types_supported":              []string{"id_token"},
		"subject_types_supported":               []string{"public"},
		"id_token_signing_alg_values_supported": slices.Compact(algorithms),
	})
}

// os.Mkdir applies the umask, which on a hardened host would keep a web server from reading the
// directory. So makePublic sets the mode in a second step.
func makePublic(dir string) error {
	if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := makePublic(filepath.Dir(dir)); err != nil {
		return err
	}
	if err := os.Mkdir(dir, 0o700); err != nil {
		return err
	}
	return os.Chmod(dir, 0o755) //nolint:gosec // G302: all of it is public
}

// If the file already has this content, replacePublic does not touch it: tools that upload the directory see
// by a file's time whether it has changed.
func replacePublic(path string, content []byte) error {
	if old, err := os.ReadFile(path); err == nil && string(old) == string(content) { //nolint:gosec // G304: the operator names the directory
		return nil
	}
	return regularfile.Replace(path, func(f *os.File) error {
		_, err := f.Write(content)
		return errors.Join(err, f.Chmod(0o644))
	})
}
