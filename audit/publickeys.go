package audit

import (
	"crypto"
	"crypto/x509"
	"encoding/base64"
)

// AddPublicKey adds key to r.PublicKeys, unless it is not a public key, as with HS256.
func (r *Record) AddPublicKey(key crypto.PublicKey) {
	if der, err := x509.MarshalPKIXPublicKey(key); err == nil {
		r.PublicKeys = append(r.PublicKeys, base64.StdEncoding.EncodeToString(der))
	}
}

// ParsePublicKeys returns the well-formed keys in r.PublicKeys. Anyone who can edit the
// records can add a key, so trust one only for the kid that is its RFC 7638 thumbprint.
func (r *Record) ParsePublicKeys() (keys []crypto.PublicKey) {
	for _, text := range r.PublicKeys {
		der, err := base64.StdEncoding.DecodeString(text)
		if err != nil {
			continue
		}
		if key, err := x509.ParsePKIXPublicKey(der); err == nil {
			keys = append(keys, key)
		}
	}
	return keys
}
