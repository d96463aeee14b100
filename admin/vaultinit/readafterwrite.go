package vaultinit

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"signet/internal/wait"
	"signet/vaultkeys/transit"
	"signet/vaultkeys/vaultapi"
)

// A ReadAfterWriteClient retries requests that fail because a standby node has not yet
// received a recent write. It retries for up to [maxStandbyLag].
//
// Such failures occur because Vault Enterprise and OpenBao standbys respond from their
// local state. Writes can fail as well as reads: a standby that does not yet have a mount
// rejects writes to that mount without applying them.
type ReadAfterWriteClient struct {
	transit.ReadWriter

	// created holds the time at which each path was written. An entry also covers all
	// subpaths, and the entry for the empty path covers all of Vault.
	created   map[string]time.Time
	lastWrite time.Time
}

const (
	maxStandbyLag = 15 * time.Second
	retryInterval = 150 * time.Millisecond
)

// NewReadAfterWriteClient returns a client that assumes that every path has just been
// written and that its own credentials have just been created.
func NewReadAfterWriteClient(conn transit.ReadWriter) *ReadAfterWriteClient {
	return &ReadAfterWriteClient{ReadWriter: conn, created: map[string]time.Time{"": time.Now()}}
}

// Read implements transit.ReadWriter.
func (c *ReadAfterWriteClient) Read(ctx context.Context, path string, out any) (vaultapi.Meta, error) {
	return c.retry(ctx, path, func() (vaultapi.Meta, error) { return c.ReadWriter.Read(ctx, path, out) })
}

// Write implements transit.ReadWriter.
func (c *ReadAfterWriteClient) Write(ctx context.Context, path string, in, out any) (vaultapi.Meta, error) {
	meta, err := c.retry(ctx, path, func() (vaultapi.Meta, error) { return c.ReadWriter.Write(ctx, path, in, out) })
	if err == nil {
		c.lastWrite = time.Now()
		c.created[path] = c.lastWrite
	}
	return meta, err
}

func (c *ReadAfterWriteClient) retry(ctx context.Context, path string, send func() (vaultapi.Meta, error)) (vaultapi.Meta, error) {
	for {
		meta, err := send()
		if !c.mayBeLag(path, err) || !wait.Sleep(ctx, retryInterval) {
			return meta, err
		}
	}
}

// mayBeLag reports whether err may have come from a standby that has not yet received a
// recent write.
func (c *ReadAfterWriteClient) mayBeLag(path string, err error) bool {
	switch {
	case errors.Is(err, vaultapi.ErrNotMounted), hasMessage(err, "no mount entry found"), hasMessage(err, "from non-versioned to versioned data"):
		// A mount is created by a write to sys/, not to the requested path, so any recent
		// write could explain the error. A new KV engine first upgrades its empty storage.
		return c.isNew(path) || time.Since(c.lastWrite) < maxStandbyLag
	case errors.Is(err, vaultapi.ErrLoginRejected), errors.Is(err, vaultapi.ErrPermissionDenied):
		// The standby may not yet have the SecretID or the new token. Retrying cannot
		// trigger the AppRole lockout, because the connection sends rejected credentials
		// only twice.
		return path == "auth/token/lookup-self" && c.isNew(path)
	case strings.Contains(path, "/data/"): // the revocation log is empty until a replica starts
		return false
	case errors.Is(err, vaultapi.ErrNotFound), strings.HasPrefix(path, "auth/") && hasMessage(err, "does not exist"):
		return c.isNew(path)
	}
	return false
}

// hasMessage reports whether one of Vault's messages in err contains text.
func hasMessage(err error, text string) bool {
	apiErr, ok := errors.AsType[*vaultapi.Error](err)
	return ok && slices.ContainsFunc(apiErr.Messages, func(m string) bool { return strings.Contains(m, text) })
}

// isNew reports whether path was written so recently that a standby may not have it yet.
func (c *ReadAfterWriteClient) isNew(path string) bool {
	for newPath, createdAt := range c.created {
		covered := newPath == "" || path == newPath || strings.HasPrefix(path, newPath+"/")
		if covered && time.Since(createdAt) < maxStandbyLag {
			return true
		}
	}
	return false
}
