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

// ReadAfterWriteClient is a connection to a Vault in which something was created a moment ago. Behind a load balancer
// a standby may answer a read, and not know the new thing yet. So if a new path is not found, Settled reads
// it again until it is found, for [settling] at most.
type ReadAfterWriteClient struct {
	transit.ReadWriter

	// created has the time at which a path was created. The time also applies to everything below the
	// path. The path "" stands for the whole Vault.
	created map[string]time.Time
}

const (
	// settling is the longest time that a standby is expected to lag behind.
	settling = 15 * time.Second
	// retryPause is the time between two reads of a path that was not found.
	retryPause = 150 * time.Millisecond
)

// NewReadAfterWriteClient returns a connection to a Vault in which everything may have been created just now.
func NewReadAfterWriteClient(conn transit.ReadWriter) *ReadAfterWriteClient {
	return &ReadAfterWriteClient{ReadWriter: conn, created: map[string]time.Time{"": time.Now()}}
}

// Read implements transit.ReadWriter.
func (s *ReadAfterWriteClient) Read(ctx context.Context, path string, out any) (vaultapi.Meta, error) {
	for {
		answer, err := s.ReadWriter.Read(ctx, path, out)
		mayLag := errors.Is(err, vaultapi.ErrNotFound) && s.isNew(path)
		if !mayLag {
			return answer, err
		}
		if !waiting.Sleep(ctx, retryPause) { // ctx has ended
			return answer, err
		}
	}
}

// Write implements transit.ReadWriter.
func (s *ReadAfterWriteClient) Write(ctx context.Context, path string, in, out any) (vaultapi.Meta, error) {
	answer, err := s.ReadWriter.Write(ctx, path, in, out)
	if err == nil {
		s.created[path] = time.Now()
	}
	return answer, err
}

// isNew reports whether the path may have been created so recently that a standby does not know it yet.
func (s *ReadAfterWriteClient) isNew(path string) bool {
	for newPath, createdAt := range s.created {
		isBelow := newPath == "" || path == newPath || strings.HasPrefix(path, newPath+"/")
		if isBelow && time.Since(createdAt) < settling {
			return true
		}
	}
	return false
}
