package vaultinit

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"signet/admin/secretid"
	"signet/internal/wait"
	"signet/vaultkeys/transit"
	"signet/vaultkeys/vaultapi"
)

// A ReadAfterWriteClient retries requests that fail because a standby lacks a recent write,
// for up to [maxStandbyLag]. Vault Enterprise and OpenBao standbys respond from their local
// state. A standby that lacks a mount also rejects writes to it, without applying them.
type ReadAfterWriteClient struct {
	transit.ReadWriter

	// created holds the time at which each path was written. An entry also covers the paths
	// below it, and the empty path covers all of Vault.
	created   map[string]time.Time
	lastWrite time.Time
}

const (
	maxStandbyLag = 15 * time.Second
	retryInterval = 150 * time.Millisecond
)

// NewReadAfterWriteClient returns a client that treats every path as just written, and its
// own credentials as just created.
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
		if !c.mayLag(path, err) || !wait.Sleep(ctx, retryInterval) {
			return meta, err
		}
	}
}

// mayLag reports whether err may come from a standby that lacks a recent write.
func (c *ReadAfterWriteClient) mayLag(path string, err error) bool {
	switch {
	case errors.Is(err, vaultapi.ErrNotMounted), hasMessage(err, "no mount entry found"):
		return c.isNew(path) || time.Since(c.lastWrite) < maxStandbyLag // a mount is created by writing to a different path
	case errors.Is(err, vaultapi.ErrLoginRejected), errors.Is(err, vaultapi.ErrPermissionDenied):
		// The standby may lack the SecretID or the new token. Retrying cannot trigger the
		// AppRole lockout, because the connection sends rejected credentials only twice.
		return path == "auth/token/lookup-self" && c.isNew(path)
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

// isNew reports whether path may be too recent for a standby to have it.
func (c *ReadAfterWriteClient) isNew(path string) bool {
	for newPath, createdAt := range c.created {
		covered := newPath == "" || path == newPath || strings.HasPrefix(path, newPath+"/")
		if covered && time.Since(createdAt) < maxStandbyLag {
			return true
		}
	}
	return false
}

// awaitSecretID waits for up to [maxStandbyLag] until Vault finds a new SecretID. Unlike
// logins, lookups do not count toward the AppRole lockout. It gives up on any error, because
// the SecretID is valid regardless.
func awaitSecretID(ctx context.Context, conn transit.ReadWriter, role, secret string) {
	for start := time.Now(); time.Since(start) < maxStandbyLag; {
		accessor, err := secretid.AccessorOf(ctx, conn, role, secret)
		if accessor != "" || err != nil || !wait.Sleep(ctx, retryInterval) {
			return
		}
	}
}
