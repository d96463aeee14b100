// Package jwkscopy writes a JWKS mirror for verifiers that cannot reach a replica. The mirror
// holds an issuer's discovery document and JWKS as static files.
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

// Read loads a mirror's two files by calling the given function. It returns the issuer from
// the discovery document and the keys from the JWKS. If only one of the files is readable,
// Read returns the result from that file along with the error.
func Read(readFile func(name string) ([]byte, error)) (issuer string, set jose.JSONWebKeySet, err error) {
	issuer, discoveryErr := readIssuer(readFile)
	setErr := decodeFile(readFile, "jwks.json", &set)
	return issuer, set, errors.Join(discoveryErr, setErr)
}

func readIssuer(readFile func(name string) ([]byte, error)) (string, error) {
	var discovery struct{ Issuer string }
	err := decodeFile(readFile, "openid-configuration", &discovery)
	return discovery.Issuer, err
}

func decodeFile(readFile func(name string) ([]byte, error), name string, document any) error {
	text, err := readFile(name)
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	if err := json.Unmarshal(text, document); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	return nil
}

// Keys returns the keys in set. If alg is not empty, it returns only the keys for that
// algorithm.
//
// The keys are sorted by algorithm, so that the output does not depend on the order of the
// key rings. The sort is stable, because the first key for each algorithm is the signing
// key and must stay first.
func Keys(set jose.JSONWebKeySet, alg signer.Algorithm) (keys []signer.Key) {
	for _, k := range set.Keys {
		algorithm := signer.Algorithm(k.Algorithm)
		if alg == "" || algorithm == alg {
			keys = append(keys, signer.Key{
				KID: k.KeyID, Algorithm: algorithm, Public: k.Key,
				CertificateSHA1: k.CertificateThumbprintSHA1, CertificateSHA256: k.CertificateThumbprintSHA256,
			})
		}
	}
	slices.SortStableFunc(keys, func(a, b signer.Key) int { return cmp.Compare(a.Algorithm, b.Algorithm) })
	return keys
}

// Directory returns the issuer's .well-known directory. The directory's path under outDir
// matches the path in the issuer's URL.
func Directory(outDir, issuer string) (string, error) {
	u, err := url.Parse(issuer)
	if err != nil {
		return "", err
	}
	return filepath.Join(outDir, filepath.FromSlash(path.Clean("/"+u.Path)), ".well-known"), nil
}

// ErrOtherIssuer indicates that a directory holds another issuer's documents.
var ErrOtherIssuer = errors.New("nothing was written")

// Write writes the issuer's discovery document and JWKS to dir, and returns the JWKS that
// was there before. The keys must come from [Keys]. Write completes all its checks before
// it writes the first file.
func Write(dir, issuer string, keys []signer.Key) (previous jose.JSONWebKeySet, err error) {
	set, _, err := vaultkeys.MarshalJWKS(keys)
	if err != nil {
		return previous, err
	}
	discovery, err := discoveryDocument(issuer, keys)
	if err != nil {
		return previous, err
	}
	readFile := func(name string) ([]byte, error) { return regularfile.Read(filepath.Join(dir, name), 1<<20) }
	previousIssuer, discoveryErr := readIssuer(readFile)
	// It does not matter if the existing JWKS is missing or corrupt, because it is about to
	// be replaced.
	setErr := decodeFile(readFile, "jwks.json", &previous)
	isNew := previousIssuer == "" && errors.Is(errors.Join(discoveryErr, setErr), fs.ErrNotExist)
	if previousIssuer == "" && !isNew {
		cause := cmp.Or(discoveryErr, errors.New("openid-configuration has no issuer"))
		return previous, fmt.Errorf("cannot check whether %s belongs to another issuer, so nothing was written: %w", dir, cause)
	}
	if previousIssuer != issuer && !isNew {
		return previous, fmt.Errorf("%s contains documents for the issuer %q, not %q; %w", dir, previousIssuer, issuer, ErrOtherIssuer)
	}
	if err := mkdirPublic(dir); err != nil {
		return previous, fmt.Errorf("creating the directory: %w", err)
	}
	// Write the JWKS first, so that the discovery document never advertises an algorithm
	// for which there are no keys.
	if err := replacePublic(dir+"/jwks.json", set); err != nil {
		return previous, err
	}
	return previous, replacePublic(dir+"/openid-configuration", discovery)
}

// discoveryDocument returns a document with the members that OpenID Connect Discovery
// section 3 requires. It omits the endpoints, because cloud providers do not need them. The
// keys must be sorted by algorithm.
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

// mkdirPublic creates dir and any missing parents, and makes them world-readable. It sets the mode
// in a separate call, because the umask on a hardened host would otherwise prevent a web
// server from reading the directories.
func mkdirPublic(dir string) error {
	if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := mkdirPublic(filepath.Dir(dir)); err != nil {
		return err
	}
	if err := os.Mkdir(dir, 0o700); err != nil {
		return err
	}
	return os.Chmod(dir, 0o755) //nolint:gosec // G302: the contents are public
}

// replacePublic writes a world-readable file. If the contents have not changed, it leaves
// the file untouched, because upload tools use the modification time to detect changes.
func replacePublic(path string, content []byte) error {
	if old, err := os.ReadFile(path); err == nil && string(old) == string(content) { //nolint:gosec // G304: the operator chooses the directory
		return nil
	}
	return regularfile.Replace(path, func(f *os.File) error {
		_, err := f.Write(content)
		return errors.Join(err, f.Chmod(0o644))
	})
}
