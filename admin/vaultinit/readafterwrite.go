package vaultinit

import (
	"context"
	"errors"
	"strings"
	"time"

	"signet/internal/waiting"
	"signet/vaultkeys/transit"
	"signet/vaultkeys/vaultapi"
)

// A ReadAfterWriteClient retries reads of recently written paths that are not found, for up
// to [maxStandbyLag]. Behind a load balancer, a lagging standby may serve the read.
type ReadAfterWriteClient struct {
	transit.ReadWriter

	// created holds the write time of each path, which also covers the paths below it. The
	// empty path covers all of Vault.
	created map[string]time.Time
}

const (
	maxStandbyLag = 15 * time.Second
	retryInterval = 150 * time.Millisecond
)

// NewReadAfterWriteClient returns a client that treats every path as just written.
func NewReadAfterWriteClient(conn transit.ReadWriter) *ReadAfterWriteClient {
	return &ReadAfterWriteClient{ReadWriter: conn, created: map[string]time.Time{"": time.Now()}}
}

// Read implements transit.ReadWriter.
func (c *ReadAfterWriteClient) Read(ctx context.Context, path string, out any) (vaultapi.Meta, error) {
	for {
		meta, err := c.ReadWriter.Read(ctx, path, out)
		mayLag := errors.Is(err, vaultapi.ErrNotFound) && c.isNew(path)
		if !mayLag {
			return meta, err
		}
		if !waiting.Sleep(ctx, retryInterval) { // ctx is done
			return meta, err
		}
	}
}

// Write implements transit.ReadWriter.
func (c *ReadAfterWriteClient) Write(ctx context.Context, path string, in, out any) (vaultapi.Meta, error) {
	meta, err := c.ReadWriter.Write(ctx, path, in, out)
	if err == nil {
		c.created[path] = time.Now()
	}
	return meta, err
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
