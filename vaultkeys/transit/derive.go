package transit

import (
	"context"
	"encoding/base64"
	"strconv"

	"signet/audit"
)

// A Deriver uses Vault to derive the kids of HS256 keys and the secrets for refresh token
// MACs. Each value is the HMAC-SHA256 of a fixed label under one key version.
type Deriver struct {
	Vault ReadWriter
	Paths Paths
	// Emit, if non-nil, receives a record before each request and after each response, so
	// that an auditor can tell Signet's derivations from an attacker's. It must not block,
	// because keys must load even while records cannot be written.
	Emit func(audit.Record)
}

// Derive returns the HMAC of label under the given key version. It sends only the two
// string parameters that the issuer.hcl policy allows, and relies on transit to default to
// SHA-256.
func (d *Deriver) Derive(ctx context.Context, key string, version int, label string) ([]byte, error) {
	in := map[string]string{
		"input":       base64.StdEncoding.EncodeToString([]byte(label)),
		"key_version": strconv.Itoa(version),
	}
	var out struct {
		HMAC string `json:"hmac"`
	}

	if d.Emit != nil {
		d.Emit(audit.Record{Event: audit.EventDeriving, Ring: key, KeyVersion: version})
	}
	meta, err := d.Vault.Write(ctx, d.Paths.HMAC(key), in, &out)
	if err != nil {
		return nil, err
	}
	if d.Emit != nil {
		d.Emit(audit.Record{Event: audit.EventDerived, Ring: key, KeyVersion: version, RequestID: meta.RequestID})
	}
	return parseHMAC(out.HMAC, version)
}
