package clients

import (
	"crypto"
	"encoding/base64"
	"slices"

	"github.com/go-jose/go-jose/v4"

	"signet/internal/jws"
	"signet/internal/regularfile"
	"signet/internal/strictyaml"
)

// Credential is a secret, a key or an issuer of workloads by which a client can prove its identity.
type Credential struct {
	// Name identifies the credential among the client's, in the log and in Redis.
	Name string `json:"name"`
	// KID is the kid of a key; "" = it has none.
	KID string `json:"kid,omitempty"`
}

// SecretName returns the name of the secret with this hash: the hash's beginning. It has only 18 bits, so that a guess
// cannot be confirmed by it: a secret from a former issuer may be weak.
func SecretName(hash string) string { return hash[:len(hashPrefix)+nameLength] }

const nameLength = 3 // in characters of base64

// PlaintextSecretName returns SecretName(Hash(secret)) with a single allocation, because each request needs it.
func PlaintextSecretName(secret string) string {
	sum := sumOf(secret)
	var encoded [4]byte // base64 has 4 characters for 3 bytes
	base64.RawURLEncoding.Encode(encoded[:], sum[:3])
	return hashPrefix + string(encoded[:nameLength])
}

// WorkloadName returns the name of a client's assertions for the issuer with this name.
func WorkloadName(issuer string) string { return "workload of " + issuer }

// keysAtURL is the one name of all keys at a URL, which change without the clients file.
const keysAtURL = "keys at url"

// KeyName returns the name of a key of the source: the beginning of its thumbprint (RFC 7638). A kid may be missing, and
// may pass to the next key.
func (s KeySource) KeyName(key jose.JSONWebKey) string {
	if s.URL != "" {
		return keysAtURL
	}
	thumbprint, _ := key.Thumbprint(crypto.SHA256) // it fails for no kind of key that jws.ParseKeys returns
	return "key " + base64.RawURLEncoding.EncodeToString(thumbprint[:6])
}

// read returns the keys of a source that has a Set or a File.
func (s KeySource) read() ([]jose.JSONWebKey, error) {
	if s.File == "" {
		return jws.ParseKeys([]byte(s.Set))
	}
	text, err := regularfile.Read(s.File, strictyaml.MaxSize)
	if err != nil {
		return nil, err
	}
	return jws.ParseKeys(text)
}

// credentials leaves out keys that cannot be read: their entry has a violation.
func (s KeySource) credentials() (all []Credential) {
	if s.URL != "" {
		return []Credential{{Name: keysAtURL}}
	}
	keys, _ := s.read()
	for _, key := range keys {
		all = append(all, Credential{Name: s.KeyName(key), KID: key.KeyID})
	}
	return all
}

// Credentials returns the client's credentials, each kind in the order of the file.
func (c *Client) Credentials() (all []Credential) {
	for _, sum := range c.secrets.all() {
		all = append(all, Credential{Name: SecretName(hashOf(sum))})
	}
	all = append(all, c.Keys.credentials()...)
	for _, p := range c.proofs {
		if workload := (Credential{Name: WorkloadName(p.name)}); !slices.Contains(all, workload) {
			all = append(all, workload)
		}
	}
	return all
}
