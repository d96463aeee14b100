package vaulttest

import (
	"context"

	"signet/vaultkeys/transit"
	"signet/vaultkeys/vaultapi"
)

// A FailingConn forwards requests to Conn, but fails the Nth request. Tests use it to
// interrupt an operation at each of its requests in turn, and then check that running the
// operation again completes it. A FailingConn is not safe for concurrent use.
type FailingConn struct {
	Conn transit.ReadWriter
	// N is the 1-based index of the request to fail.
	N int
	// If DropResponse is set, Vault processes the Nth request but the response is
	// discarded. By default, the request never reaches Vault.
	DropResponse bool
	// Fail returns the error for the Nth request. It is called once.
	Fail func() error
	// Count is the number of requests so far, including the failed one.
	Count int
}

// Read implements transit.ReadWriter.
func (c *FailingConn) Read(ctx context.Context, path string, out any) (vaultapi.Meta, error) {
	return c.forward(func() (vaultapi.Meta, error) { return c.Conn.Read(ctx, path, out) })
}

// Write implements transit.ReadWriter.
func (c *FailingConn) Write(ctx context.Context, path string, in, out any) (vaultapi.Meta, error) {
	return c.forward(func() (vaultapi.Meta, error) { return c.Conn.Write(ctx, path, in, out) })
}

func (c *FailingConn) forward(send func() (vaultapi.Meta, error)) (vaultapi.Meta, error) {
	c.Count++
	if c.Count != c.N {
		return send()
	}
	if c.DropResponse {
		_, _ = send()
	}
	return vaultapi.Meta{}, c.Fail()
}
