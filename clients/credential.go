package clients

import (
	"crypto"
	"encoding/base64"
	"slices"
	"time"

	"github.com/go-jose/go-jose/v4"

	"signet/internal/jws"
	"signet/internal/regularfile"
)

// A Credential is a secret, key, workload identity issuer or certificate rule that a client
// can use to authenticate.
type Credential struct {
	// Name is unique within the client, and appears in logs and in Redis.
	Name string `json:"name"`
	// KID is the key's kid, if any.
	KID string `json:"kid,omitempty"`
	// Expires is a secret's expiry, if any; see [Secret].
	Expires time.Time `json:"expires_at,omitzero"`
}

// SecretName returns a secret's name, which is a prefix of its hash. A secret that was
// migrated from another issuer may be weak, so the name reveals only 18 bits of the hash,
// too few to confirm a guess.
func SecretName(hash string) string { return hash[:len(hashPrefix)+nameLength] }

const nameLength = 3 // in base64 characters

// PlaintextSecretName is equivalent to SecretName(Hash(secret)), but allocates only once
// because it is on the hot path.
func PlaintextSecretName(secret string) string {
	sum := sumOf(secret)
	var encoded [4]byte // 3 bytes in base64
	base64.RawURLEncoding.Encode(encoded[:], sum[:3])
	return hashPrefix + string(encoded[:nameLength])
}

// WorkloadName returns the credential name for the workload assertions that a client
// obtains from the given issuer.
func WorkloadName(issuer string) string { return "workload of " + issuer }

// keysAtURL is the credential name shared by all keys that are fetched from a URL. These
// keys are not named individually because they change independently of the clients file.
const keysAtURL = "keys at url"

// KeyName returns a key's credential name. It uses the thumbprint (RFC 7638) because a kid
// may be missing or reused.
func (s KeySource) KeyName(key jose.JSONWebKey) string {
	if s.URL != "" {
		return keysAtURL
	}
	thumbprint, _ := key.Thumbprint(crypto.SHA256) // cannot fail for keys from jws.ParseKeys
	return "key " + base64.RawURLEncoding.EncodeToString(thumbprint[:6])
}

// Read returns the source's keys, which must be inline or in a file.
func (s KeySource) Read() ([]jose.JSONWebKey, error) {
	if s.File == "" {
		return jws.ParseKeys([]byte(s.Set))
	}
	text, err := regularfile.Read(s.File, jws.MaxKeysSize)
	if err != nil {
		return nil, err
	}
	return jws.ParseKeys(text)
}

// credentials lists the source's keys. It omits unreadable keys, which the parser reports as
// a violation.
func (s KeySource) credentials() (all []Credential) {
	if s.URL != "" {
		return []Credential{{Name: keysAtURL}}
	}
	keys, _ := s.Read()
	for _, key := range keys {
		all = append(all, Credential{Name: s.KeyName(key), KID: key.KeyID})
	}
	return all
}

// Credentials returns the client's secrets, keys, workload identity issuers and certificate
// rules. Credentials of the same kind are listed in file order.
func (c *Client) Credentials() (all []Credential) {
	for _, secret := range c.Secrets() {
		all = append(all, Credential{Name: SecretName(secret.Hash), Expires: secret.Expires})
	}
	all = append(all, c.Keys.credentials()...)
	for _, rule := range c.assertions {
		if workload := (Credential{Name: WorkloadName(rule.name)}); !slices.Contains(all, workload) {
			all = append(all, workload)
		}
	}
	for _, rule := range c.Certificates {
		if certificate := (Credential{Name: rule.Name()}); !slices.Contains(all, certificate) {
			all = append(all, certificate)
		}
	}
	return all
}
