// Package keycache persists the JWKS to a file (keys.cache_file). A replica that starts
// while Vault is unavailable serves the cached keys until it can read its key rings from
// Vault.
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
	"signet/internal/wait"
	"signet/signer"
	"signet/vaultkeys"
)

// Config configures [Open].
type Config struct {
	Path     string        // empty disables the cache
	Interval time.Duration // how often [Cache.Run] checks for changes
	MaxAge   time.Duration // keys.jwks_max_age
	Rings    *vaultkeys.Rings
	Logger   *slog.Logger
}

// A Cache is a replica's JWKS cache file.
type Cache struct {
	cfg     Config
	initial cachedKeys
}

type cachedKeys struct {
	keys   []signer.Key
	readAt time.Time // zero for files written before 0.4.0, which therefore count as outdated
}

// rewriteAfter is how often the timestamp in the file is updated if the keys do not change.
const rewriteAfter = time.Minute

// Open reads the cache file. A missing or corrupt file does not prevent startup, but
// leaves the replica with no JWKS until Vault responds.
func Open(cfg Config) *Cache {
	c := &Cache{cfg: cfg}
	path, logger := cfg.Path, cfg.Logger
	if path == "" {
		return c
	}

	cached, err := read(path) // cached is empty on error
	c.initial = cached
	switch {
	case errors.Is(err, errNotACache):
		logger.Error("keys.cache_file points to an unrelated file, which will not be overwritten; the JWKS will not be cached until you set a dedicated path", "file", path)
		c.cfg.Path = "" // prevent Run from overwriting the file
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		logger.Warn("keys.cache_file is unusable; the JWKS is unavailable until Vault responds", "file", path, "error", err)
	case len(cached.keys) == 0: // nothing to publish
	case cfg.Rings.Outdated(cached.readAt): // the HTTP API does not serve an outdated set
		logger.Warn("keys.cache_file is too old and may be missing a signing key; the JWKS is unavailable until Vault responds", "file", path, "read", cached.readAt)
	default:
		logger.Info("serving the JWKS from keys.cache_file until Vault responds", "file", path, "read", cached.readAt)
	}
	return c
}

// errNotACache indicates that a file does not start with the expected prefix. Such a file
// presumably belongs to another program and must not be overwritten.
var errNotACache = errors.New("not a key cache")

// read parses the cache file, which holds a JWKS (RFC 7517 section 5).
func read(path string) (cachedKeys, error) {
	data, err := os.ReadFile(path) //nolint:gosec // G304: the path is operator-configured
	if err != nil {
		return cachedKeys{}, err
	}
	if len(data) > 0 && !bytes.HasPrefix(data, []byte(`{"keys":`)) {
		return cachedKeys{}, errNotACache
	}

	var set struct {
		Keys   []json.RawMessage `json:"keys"` // jose.JSONWebKeySet would silently skip unreadable keys
		ReadAt time.Time         `json:"read_at"`
	}
	if err := json.Unmarshal(data, &set); err != nil {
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

func readKey(data []byte) (signer.Key, error) {
	var jwk jose.JSONWebKey
	if err := jwk.UnmarshalJSON(data); err != nil {
		return signer.Key{}, fmt.Errorf("parsing key: %w", err)
	}
	thumbprint, err := vaultkeys.Thumbprint(jwk.Key)
	if err != nil {
		return signer.Key{}, fmt.Errorf("key %.50q: %w", jwk.KeyID, err)
	}
	if thumbprint != jwk.KeyID {
		return signer.Key{}, fmt.Errorf("kid %.50q does not match the key's thumbprint", jwk.KeyID)
	}
	return signer.Key{KID: jwk.KeyID, Algorithm: signer.Algorithm(jwk.Algorithm), Public: jwk.Key}, nil
}

// write saves the rings' keys and the time at which they were read. The timestamp must come
// after the keys in the file, because read recognizes a cache file by its leading "keys"
// member.
func write(path string, set vaultkeys.KeySet) error {
	// The keys of a former issuer are stored in a separate file, so they are not cached.
	isFormer := func(k signer.Key) bool { return k.Ring == "" }
	body, _, err := vaultkeys.MarshalJWKS(slices.DeleteFunc(slices.Clone(set.Keys), isFormer))
	if err != nil {
		return err
	}
	readAt, err := json.Marshal(set.ReadAt.UTC().Truncate(time.Second))
	if err != nil {
		return err
	}
	// With the systemd unit's PrivateUsers, an ACL that names another user cannot be copied.
	return regularfile.RewriteWithoutACL(path, func(out io.Writer) error {
		prefix := bytes.TrimSuffix(body, []byte("}")) // reopen the object to append read_at
		_, err := fmt.Fprintf(out, `%s,"read_at":%s}`, prefix, readAt)
		return err
	})
}

// KeySet returns the keys that were in the cache at startup, excluding any that are
// revoked. It also includes the former issuer's keys, if any.
func (c *Cache) KeySet() vaultkeys.KeySet {
	revoked := func(k signer.Key) bool { return c.cfg.Rings.Revoked(k.KID) }
	keys := slices.DeleteFunc(slices.Clone(c.initial.keys), revoked)
	if len(keys) == 0 { // an empty set would make verifiers reject every token
		return vaultkeys.KeySet{}
	}
	set, err := c.cfg.Rings.Render(keys)
	if err != nil { // unreachable: readKey rejects unpublishable keys
		return vaultkeys.KeySet{}
	}
	set.MaxAge = min(vaultkeys.StaleMaxAge, c.cfg.MaxAge) // so that verifiers refresh soon
	set.ReadAt = c.initial.readAt
	set.Outdated = c.cfg.Rings.Outdated(set.ReadAt)
	return set
}

// Run keeps the file up to date until ctx is done. It rewrites the file whenever the keys
// change or the timestamp in the file is older than rewriteAfter.
func (c *Cache) Run(ctx context.Context) error {
	if c.cfg.Path == "" {
		return nil
	}

	var lastWritten vaultkeys.KeySet
	outage := wait.Outage{
		FailureMessage:  "failed to write keys.cache_file; a replica that starts while Vault is unavailable will publish outdated keys or no keys at all",
		RecoveryMessage: "keys.cache_file is writable again",
	}
	for {
		set := c.cfg.Rings.JWKS()
		changed := set.ETag != lastWritten.ETag
		stale := set.ReadAt.Sub(lastWritten.ReadAt) >= rewriteAfter
		if set.Loaded && (changed || stale) {
			err := write(c.cfg.Path, set)
			if err == nil {
				lastWritten = set
			}
			outage.LogChange(ctx, c.cfg.Logger.With("file", c.cfg.Path), regularfile.WithReadOnlyHint(c.cfg.Path, err))
		}

		if !wait.Sleep(ctx, c.cfg.Interval) {
			return nil
		}
	}
}
