// Package keycache keeps a copy of the JWK set in a file (keys.cache_file). A replica that starts while Vault
// does not answer publishes the keys of that file until it has read its key rings.
package keycache

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"slices"
	"time"

	"github.com/go-jose/go-jose/v4"

	"signet/internal/regularfile"
	"signet/internal/waiting"
	"signet/signer"
	"signet/vaultkeys"
)

// Config configures [Open].
type Config struct {
	Path     string        // "" = there is no file
	Interval time.Duration // how often [Cache.Run] compares the file with the JWK set of the rings
	MaxAge   time.Duration // keys.jwks_max_age
	Rings    *vaultkeys.Rings
	Logger   *slog.Logger
}

// Cache is the file of a replica.
type Cache struct {
	cfg     Config
	atStart cachedKeys
}

type cachedKeys struct {
	keys   []signer.Key
	readAt time.Time // zero = not known: releases before 0.4.0 wrote no time
}

// rewriteAfter is how old the time in the file may get while the keys stay the same.
const rewriteAfter = time.Minute

// Open reads the file. If it is missing or damaged, the replica has nothing to publish
// until Vault answers, but starts all the same.
func Open(cfg Config) *Cache {
	c := &Cache{cfg: cfg}
	path, logger := cfg.Path, cfg.Logger
	if path == "" {
		return c
	}
	cached, err := read(path) // has no keys after an error
	c.atStart = cached
	switch {
	case errors.Is(err, errNotACache):
		logger.Error("keys.cache_file names another file, which stays as it is: no JWK set is kept; name a file of its own", "file", path)
		c.cfg.Path = "" // so that Run does not overwrite it
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		logger.Warn("keys.cache_file is of no use: the JWK set waits for Vault", "file", path, "error", err)
	case len(cached.keys) == 0: // there is nothing to publish
	case c.outdated(): // the HTTP API refuses to publish a set that is marked as outdated
		logger.Warn("until Vault answers there is no JWK set: that of keys.cache_file is so old that it may lack a key that signs", "file", path, "read", cached.readAt)
	default:
		logger.Info("until Vault answers, the JWK set is that of keys.cache_file", "file", path, "read", cached.readAt)
	}
	return c
}

// errNotACache means that a file does not begin like a key cache. Then it is another program's file, and must
// not be overwritten.
var errNotACache = errors.New("no key cache")

// The file has a JWK set (RFC 7517 section 5).
func read(path string) (cachedKeys, error) {
	text, err := os.ReadFile(path) //nolint:gosec // G304: the operator names it
	if err != nil {
		return cachedKeys{}, err
	}
	if len(text) > 0 && !bytes.HasPrefix(text, []byte(`{"keys":`)) {
		return cachedKeys{}, errNotACache
	}
	var set struct {
		Keys   []json.RawMessage `json:"keys"` // not a jose.JSONWebKeySet, which silently leaves out keys that it cannot read
		ReadAt time.Time         `json:"read_at"`
	}
	if err := json.Unmarshal(text, &set); err != nil {
		return cachedKeys{}, err
	}
	cached := cachedKeys{readAt: set.ReadAt}
	for _, jwk := range set.Keys {
		key, err := readKey(jwk)
		if err != nil {
			return cachedKeys{}, err
		}
		cached.keys = append(cached.keys, key)
	}
	return cached, nil
}

func readKey(text []byte) (signer.Key, error) {
	var jwk jose.JSONWebKey
	if err := jwk.UnmarshalJSON(text); err != nil {
		return signer.Key{}, fmt.Errorf("a key in it cannot be read: %w", err)
	}
	thumbprint, err := vaultkeys.Thumbprint(jwk.Key)
	if err != nil {
		return signer.Key{}, fmt.Errorf("the key %.50q in it: %w", jwk.KeyID, err)
	}
	if thumbprint != jwk.KeyID {
		return signer.Key{}, fmt.Errorf("the key %.50q in it is another one", jwk.KeyID)
	}
	return signer.Key{KID: jwk.KeyID, Algorithm: signer.Algorithm(jwk.Algorithm), Public: jwk.Key}, nil
}

// write writes the keys of the rings in a JWK set, and the time at which it was read. The time comes after the
// keys, because releases before 0.4.0 know the file by its beginning.
func write(path string, set vaultkeys.KeySet) error {
	ofFormerIssuer := func(k signer.Key) bool { return k.Ring == "" } // they are in a file of their own
	body, _, err := vaultkeys.MarshalJWKS(slices.DeleteFunc(slices.Clone(set.Keys), ofFormerIssuer))
	if err != nil {
		return err
	}
	readAt, err := json.Marshal(set.ReadAt.UTC().Truncate(time.Second))
	if err != nil {
		return err
	}
	return regularfile.Rewrite(path, func(out io.Writer) error {
		withoutEnd := bytes.TrimSuffix(body, []byte("}")) // another member follows
		_, err := fmt.Fprintf(out, `%s,"read_at":%s}`, withoutEnd, readAt)
		return err
	})
}

// Files of releases before 0.4.0 have no time. They never count as outdated, as in those releases.
func (c *Cache) outdated() bool {
	return !c.atStart.readAt.IsZero() && c.cfg.Rings.Outdated(c.atStart.readAt)
}

// KeySet returns the keys that the file held at the start, without those that have been revoked, and with those of the
// former issuer.
func (c *Cache) KeySet() vaultkeys.KeySet {
	isRevoked := func(k signer.Key) bool { return c.cfg.Rings.Revoked(k.KID) }
	keys := slices.DeleteFunc(slices.Clone(c.atStart.keys), isRevoked)
	if len(keys) == 0 { // an empty set would make verifiers refuse every token
		return vaultkeys.KeySet{}
	}
	keys = c.cfg.Rings.WithFormer(keys)
	body, etag, err := vaultkeys.MarshalJWKS(keys)
	if err != nil { // does not happen: readKey has refused keys that cannot be published
		return vaultkeys.KeySet{}
	}
	return vaultkeys.KeySet{
		Body:     body,
		ETag:     etag,
		Keys:     keys,
		MaxAge:   min(vaultkeys.StaleMaxAge, c.cfg.MaxAge), // short, so that verifiers soon ask again
		ReadAt:   c.atStart.readAt,
		Loaded:   true,
		Outdated: c.outdated(),
	}
}

// Run writes the JWK set of the rings into the file whenever the keys have changed, and also when the time in
// the file is older than rewriteAfter.
func (c *Cache) Run(ctx context.Context) error {
	if c.cfg.Path == "" {
		return nil
	}
	var written vaultkeys.KeySet
	outage := waiting.Outage{
		Begins: "keys.cache_file cannot be written: a replica that starts while Vault is away will publish no keys, or old ones",
		Ends:   "keys.cache_file is written again",
	}
	for {
		set := c.cfg.Rings.JWKS()
		changed := set.ETag != written.ETag
		old := set.ReadAt.Sub(written.ReadAt) >= rewriteAfter
		if set.Loaded && (changed || old) {
			err := write(c.cfg.Path, set)
			if err == nil {
				written = set
			}
			outage.LogChange(ctx, c.cfg.Logger.With("file", c.cfg.Path), regularfile.WithReadOnlyHint(c.cfg.Path, err))
		}
		if !waiting.Pause(ctx, c.cfg.Interval) {
			return nil
		}
	}
}
