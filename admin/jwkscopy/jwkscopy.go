// Package jwkscopy writes a JWKS mirror for verifiers that cannot reach a replica. The mirror
// holds an issuer's discovery document and both JWKS documents as static files.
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

	"signet/internal/logsafe"
	"signet/internal/regularfile"
	"signet/signer"
	"signet/vaultkeys"
)

// Documents holds the contents of a mirror.
type Documents struct {
	Issuer string
	// Mirror reports that [Read] found a mirror's discovery document instead of a replica's.
	Mirror bool
	// Standard and Complete are the keys in [vaultkeys.StandardJWKS] and
	// [vaultkeys.CompleteJWKS]. They must come from [Keys].
	Standard, Complete []signer.Key
	// CompleteErr, if set, is why the complete JWKS could not be read. Complete then holds
	// the keys of the standard JWKS.
	CompleteErr error
}

// Read loads the documents by calling the given function. If the complete JWKS cannot be read,
// the standard JWKS takes its place, so that a revoked key still leaves the mirror.
func Read(readFile func(name string) ([]byte, error)) (Documents, error) {
	found, discoveryErr := readDiscovery(readFile)
	standard, standardErr := readKeys(readFile, vaultkeys.StandardJWKS)
	if err := errors.Join(discoveryErr, standardErr); err != nil {
		return Documents{}, err
	}

	complete, err := readKeys(readFile, vaultkeys.CompleteJWKS)
	if err == nil && len(complete) == 0 && len(standard) > 0 { // such as a gateway's error in JSON
		err = errors.New(vaultkeys.CompleteJWKS + ": the response has no keys")
	}
	if err != nil {
		complete = standard
	}
	return Documents{
		Issuer:      found.Issuer,
		Mirror:      found.TokenEndpoint == "",
		Standard:    standard,
		Complete:    complete,
		CompleteErr: err,
	}, nil
}

func readKeys(readFile func(name string) ([]byte, error), name string) ([]signer.Key, error) {
	var set struct{ Keys []jose.JSONWebKey } // an unreadable key must be an error
	err := decodeFile(readFile, name, &set)
	return Keys(set.Keys), err
}

// Reported returns the keys whose changes an operator needs to see: those in the standard
// JWKS, followed by any ML-DSA keys that are only in the complete JWKS.
func (d Documents) Reported() []signer.Key {
	keys := slices.Clone(d.Standard)
	for _, k := range d.Complete {
		if k.Algorithm.PostQuantum() && !HasKID(keys, k.KID) {
			keys = append(keys, k)
		}
	}
	return keys
}

// HasKID reports whether one of the keys has the given kid.
func HasKID(keys []signer.Key, kid string) bool {
	return slices.ContainsFunc(keys, func(k signer.Key) bool { return k.KID == kid })
}

// metadata holds the members that are read from a discovery document.
type metadata struct {
	Issuer        string `json:"issuer"`
	TokenEndpoint string `json:"token_endpoint"`
}

func readDiscovery(readFile func(name string) ([]byte, error)) (m metadata, err error) {
	err = decodeFile(readFile, "openid-configuration", &m)
	return m, err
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

// Keys converts the keys of a JWKS.
//
// The keys are sorted by algorithm, so that the output does not depend on the order of the
// key rings. The sort is stable, because the first key for each algorithm is the signing
// key and must stay first.
func Keys(jwks []jose.JSONWebKey) (keys []signer.Key) {
	for _, k := range jwks {
		keys = append(keys, signer.Key{
			KID:               k.KeyID,
			Algorithm:         signer.Algorithm(k.Algorithm),
			Public:            k.Key,
			CertificateSHA1:   k.CertificateThumbprintSHA1,
			CertificateSHA256: k.CertificateThumbprintSHA256,
		})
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

// ErrKeysLost indicates that the documents were written, but without the mirror's ML-DSA keys.
var ErrKeysLost = errors.New("the files were written, but any ML-DSA keys in the mirror were lost")

// Write writes the documents to dir, and returns those that were there before. It completes
// all its checks before it writes the first file.
//
// If d.CompleteErr is set, the complete JWKS keeps the mirror's ML-DSA keys. Write returns
// those that d does not confirm.
func Write(dir string, d Documents) (previous Documents, kept []signer.Key, err error) {
	previous, err = readMirror(dir, d.Issuer)
	if err != nil {
		return previous, nil, err
	}
	if d.CompleteErr != nil {
		kept = slices.DeleteFunc(previous.Reported(), func(k signer.Key) bool {
			return !k.Algorithm.PostQuantum() || HasKID(d.Complete, k.KID)
		})
		d.Complete = slices.Concat(d.Complete, kept)
	}
	if d.CompleteErr != nil && previous.CompleteErr != nil {
		err = fmt.Errorf("%w, because they were unreadable: %w", ErrKeysLost, previous.CompleteErr)
	}
	return previous, kept, cmp.Or(writeFiles(dir, d), err)
}

// readMirror returns the documents in dir, which must be new or belong to the given issuer.
func readMirror(dir, issuer string) (previous Documents, err error) {
	readFile := func(name string) ([]byte, error) { return regularfile.Read(filepath.Join(dir, name), 1<<20) }
	found, discoveryErr := readDiscovery(readFile)
	previous.Issuer = found.Issuer
	var setErr error
	// A missing or corrupt JWKS is no obstacle, because it is about to be replaced.
	previous.Standard, setErr = readKeys(readFile, vaultkeys.StandardJWKS)
	if complete, err := readKeys(readFile, vaultkeys.CompleteJWKS); err == nil {
		previous.Complete = complete
	} else if !errors.Is(err, fs.ErrNotExist) {
		previous.CompleteErr = err
	}

	isNew := previous.Issuer == "" && errors.Is(errors.Join(discoveryErr, setErr), fs.ErrNotExist)
	if previous.Issuer == "" && !isNew {
		cause := cmp.Or(discoveryErr, errors.New("openid-configuration has no issuer"))
		return previous, fmt.Errorf("cannot check whether %s belongs to another issuer, so nothing was written: %w", dir, cause)
	}
	if previous.Issuer != issuer && !isNew {
		return previous, fmt.Errorf("%s contains documents for the issuer %q, not %q%s; %w", dir, previous.Issuer, issuer, logsafe.Difference(previous.Issuer, issuer), ErrOtherIssuer)
	}
	return previous, nil
}

func writeFiles(dir string, d Documents) error {
	standard, _, standardErr := vaultkeys.MarshalJWKS(d.Standard)
	complete, _, completeErr := vaultkeys.MarshalJWKS(d.Complete)
	discovery, err := discoveryDocument(d.Issuer, d.Standard)
	if err := cmp.Or(standardErr, completeErr, err); err != nil {
		return err
	}

	if err := mkdirPublic(dir); err != nil {
		return fmt.Errorf("creating the directory: %w", err)
	}
	// Write the JWKS first, so that the discovery document never advertises an algorithm
	// for which there are no keys.
	if err := replacePublic(filepath.Join(dir, vaultkeys.StandardJWKS), standard); err != nil {
		return err
	}
	if err := replacePublic(filepath.Join(dir, vaultkeys.CompleteJWKS), complete); err != nil {
		return err
	}
	return replacePublic(dir+"/openid-configuration", discovery)
}

// discoveryDocument returns a document with the members that OpenID Connect Discovery
// section 3 requires. It omits the endpoints, because cloud providers do not need them, and
// [Read] recognizes a mirror by that. The keys must be sorted by algorithm.
func discoveryDocument(issuer string, keys []signer.Key) ([]byte, error) {
	algorithms := []signer.Algorithm{} // encodes as [], not null
	for _, k := range keys {
		algorithms = append(algorithms, k.Algorithm)
	}
	return json.Marshal(map[string]any{
		"issuer":                                issuer,
		"jwks_uri":                              strings.TrimSuffix(issuer, "/") + "/.well-known/" + vaultkeys.StandardJWKS,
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
