package vaulttest

import (
	"context"

	"signet/vaultkeys/transit"
	"signet/vaultkeys/vaultapi"
)

// FailingConn passes requests on to Vault, but has the Nth request fail. Tests use it to interrupt an
// operation at its first request, then at its second one, and so on. Each time they check that another run
// completes the operation. A FailingConn is for one goroutine at a time.
type FailingConn struct {
	Conn transit.ReadWriter // gets the requests
	// N is the number of the request that fails, counted from 1.
	N int
	// DropResponse says that only the answer is lost: Vault receives the Nth request and carries it out.
	// Otherwise the request does not reach Vault.
	DropResponse bool
	// Fail returns the error of the Nth request. It is called once.
	Fail func() error
	// Count is the number of requests so far, with the one that failed.
	Count int
}

// Read implements transit.ReadWriter.
func (c *FailingConn) Read(ctx context.Context, path string, out any) (vaultapi.Meta, error) {
	return c.pass(func() (vaultapi.Meta, error) { return c.Conn.Read(ctx, path, out) })
}

// Write implements transit.ReadWriter.
func (c *FailingConn) Write(ctx context.Context, path string, in, out any) (vaultapi.Meta, error) {
	return c.pass(func() (vaultapi.Meta, error) { return c.Conn.Write(ctx, path, in, out) })
}

// pass sends a request, unless it is the one that fails.
func (c *FailingConn) pass(send func() (vaultapi.Meta, error)) (vaultapi.Meta, error) {
	c.Count++
	if c.Count != c.N {
		return send()
	}
	if c.DropResponse {
		_, _ = send()
	}
	return vaultapi.Meta{}, c.Fail()
}
