package transit

import (
	"context"
	"encoding/base64"
	"strconv"

	"signet/audit"
)

// Deriver has Vault derive Signet's own constants: the kids of HS256 versions, and the secrets behind
// refresh tokens. Each constant is the HMAC-SHA256 of a fixed label under one version of a key.
type Deriver struct {
	Vault ReadWriter
	Paths Paths
	// Emit takes an issuance record of each derivation, by which an auditor tells it from a thief's; nil =
	// there are no records. It must not wait for the record to be written: keys are read even while
	// no record can be.
	Emit func(audit.Record)
}

// Derive returns the HMAC of a label under one version of a key. The request has only the two
// parameters that the issuer's policy allows (issuer.hcl), as strings. It names no hash algorithm,
// because SHA-256 is transit's default.
func (c *Deriver) Derive(ctx context.Context, key string, version int, label string) ([]byte, error) {
	in := map[string]string{
		"input":       base64.StdEncoding.EncodeToString([]byte(label)),
		"key_version": strconv.Itoa(version),
	}
	var out struct {
		HMAC string `json:"hmac"`
	}
	meta, err := c.Vault.Write(ctx, c.Paths.HMAC(key), in, &out)
	if err != nil {
		return nil, err
	}
	if c.Emit != nil {
		c.Emit(audit.Record{Event: audit.EventDerived, Ring: key, KeyVersion: version, RequestID: meta.RequestID})
	}
	return parseHMAC(out.HMAC, version)
}
