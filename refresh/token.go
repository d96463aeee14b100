package refresh

import (
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"math"
	"strings"
)

// The package's documentation has the format of a token. Its numbers are big-endian.
const (
	tokenPrefix  = "sgr_" // public, for secret scanners to find
	tokenVersion = 1
	signedLen    = 1 + 2 + 16 + 4 // the part that the MAC protects
	rawLen       = signedLen + sha256.Size
	// TokenLength is the length of every refresh token, in characters: 4 for the prefix, and 74 for
	// rawLen bytes in base64url.
	TokenLength = 78

	maxMACVersion = math.MaxUint16
	firstToken    = 1 // the generation of a session's first token
)

// IsToken reports whether a text begins like a refresh token. Access tokens begin differently. A text
// that begins like a refresh token may still be forged.
func IsToken(text string) bool { return strings.HasPrefix(text, tokenPrefix) }

// Family is the secret name of a session: 128 random bits, which only its refresh tokens
// contain. Nobody can make a token from the family alone.
type Family [16]byte

// NewFamily draws a new family. Its SID is known before the session is
// stored, because the first access token is signed first.
func NewFamily() (f Family) {
	_, _ = rand.Read(f[:]) // it never fails
	return f
}

// SID returns the public id of the session, as in the `sid` claim and the sessions API. It is a
// hash, from which nobody can compute the family.
func (f Family) SID() string {
	sum := sha256.Sum256(f[:])
	return base64.RawURLEncoding.EncodeToString(sum[:16])
}

// IsSID reports whether a text has the form of a sid. Other texts are never looked up in Redis.
func IsSID(text string) bool {
	sum, err := base64.RawURLEncoding.DecodeString(text)
	return err == nil && len(sum) == 16 && len(text) == 22 // 22, because the decoder ignores line breaks
}

// String returns the sid, so that a family never gets into a log.
func (f Family) String() string { return "session " + f.SID() }

// presented is a token taken apart. Until its MAC is checked, it may be forged.
type presented struct {
	macVersion int
	family     Family
	generation uint32
	signed     []byte // the bytes that the MAC protects
	mac        []byte
}

// parse takes a token apart, without a check of its MAC. It accepts only one text for each
// token. base64 decoders ignore newlines and the spare bits of the last character, so the
// decoded bytes are encoded again and compared.
func parse(token string) (presented, bool) {
	var p presented
	if len(token) != TokenLength || token[:len(tokenPrefix)] != tokenPrefix {
		return p, false
	}
	raw, err := base64.RawURLEncoding.DecodeString(token[len(tokenPrefix):])
	if err != nil || len(raw) != rawLen || raw[0] != tokenVersion || encode(raw) != token {
		return p, false
	}
	return presented{
		macVersion: int(binary.BigEndian.Uint16(raw[1:3])), family: Family(raw[3:19]), generation: binary.BigEndian.Uint32(raw[19:23]),
		signed: raw[:signedLen], mac: raw[signedLen:],
	}, true
}

// mint returns the token of a generation. The same arguments always give the same token.
func mint(key []byte, macVersion int, f Family, generation uint32) string {
	raw := make([]byte, 0, rawLen)
	raw = append(raw, tokenVersion)
	raw = binary.BigEndian.AppendUint16(raw, uint16(macVersion)) //nolint:gosec // G115: derive bounds it to 16 bits
	raw = append(raw, f[:]...)
	raw = binary.BigEndian.AppendUint32(raw, generation)
	return encode(append(raw, mac(key, raw)...))
}

func encode(raw []byte) string {
	return tokenPrefix + base64.RawURLEncoding.EncodeToString(raw)
}

func mac(key, message []byte) []byte {
	h := hmac.New(sha256.New, key)
	h.Write(message)
	return h.Sum(nil)
}

// MACKeys returns the secrets behind refresh tokens, one for each version of a key in Vault. *mackeys.Keys
// implements it.
type MACKeys interface {
	// Current returns the version that makes new tokens, and its secret.
	Current() (version int, secret []byte, err error)
	// Secret returns the secret of a version. ok is false if the version never existed, or if an operator
	// has retired it by raising the key's minimum version in Vault. err means that the answer is unknown.
	Secret(ctx context.Context, version int) (secret []byte, ok bool, err error)
}

// keyPair contains the two MAC keys that are derived from the secret of a version. The keys are derived
// again for each request, which costs little. Cached keys would still be used after an operator has
// raised the minimum version.
type keyPair struct {
	version int
	token   []byte // for the MAC in a token
	seal    []byte // for the seal of a record
}

// The two labels give two different keys, so a seal can never be the MAC of a token.
const (
	labelToken = "refresh token"
	labelSeal  = "session seal"
)

var (
	errUnusableKey = errors.New("the MAC key's version or secret is unusable")
	errNoKeys      = errors.New("this store holds none") // Config.Keys is nil
)

// derive returns the MAC keys of a version from its secret. It returns ErrUnavailable if the version does
// not fit into a token, or if the secret is shorter than 128 bits.
func derive(version int, secret []byte) (keyPair, error) {
	if version < 1 || version > maxMACVersion || len(secret) < 16 {
		return keyPair{}, unavailable("reading the MAC key", errUnusableKey)
	}
	return keyPair{version: version, token: mac(secret, []byte(labelToken)), seal: mac(secret, []byte(labelSeal))}, nil
}

func (s *Store) currentKeys() (keyPair, error) {
	if s.cfg.Keys == nil {
		return keyPair{}, unavailable("reading the MAC key", errNoKeys)
	}
	version, secret, err := s.cfg.Keys.Current()
	if err != nil {
		return keyPair{}, unavailable("reading the MAC key", err)
	}
	return derive(version, secret)
}

// keysOf returns the keys of the version that a token or a record names. It returns ErrInvalid if
// the version is below the minimum or never existed.
func (s *Store) keysOf(ctx context.Context, version int) (keyPair, error) {
	if version < 1 || version > maxMACVersion {
		return keyPair{}, invalid(CauseRetiredKey)
	}
	if s.cfg.Keys == nil {
		return keyPair{}, unavailable("reading the MAC key", errNoKeys)
	}
	secret, ok, err := s.cfg.Keys.Secret(ctx, version)
	if err != nil {
		return keyPair{}, unavailable("reading the MAC key", err)
	}
	if !ok {
		return keyPair{}, invalid(CauseRetiredKey)
	}
	return derive(version, secret)
}

// authenticate parses a token and checks its MAC. So a malformed or forged token is refused
// before anything is sent to Redis.
func (s *Store) authenticate(ctx context.Context, token string) (presented, error) {
	p, ok := parse(token)
	if !ok {
		return p, invalid(CauseMalformed)
	}
	pair, err := s.keysOf(ctx, p.macVersion)
	if err != nil {
		return p, err
	}
	if !hmac.Equal(p.mac, mac(pair.token, p.signed)) {
		return p, invalid(CauseForged)
	}
	return p, nil
}
