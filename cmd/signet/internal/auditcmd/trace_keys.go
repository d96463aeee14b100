package auditcmd

import (
	"bytes"
	"encoding/json"

	"github.com/go-jose/go-jose/v4"

	"signet/internal/jws"
)

// parseKeyFile parses the --jwks file. In addition to the formats that [jws.ParseOwnKeys]
// supports, it accepts the saved output of `signet keys revoke`, `retire` or `trim`. That
// output has each JWK on a separate, possibly indented line. The caller prefixes errors
// with the file's name.
func parseKeyFile(text []byte) ([]jose.JSONWebKey, error) {
	keys, fileErr := jws.ParseOwnKeys(text)
	if fileErr == nil {
		return keys, nil
	}
	for line := range bytes.Lines(text) {
		var jwk struct {
			Type string `json:"kty"`
		}
		if json.Unmarshal(line, &jwk) != nil || jwk.Type == "" {
			continue
		}
		parsed, err := jws.ParseOwnKeys(line)
		if err != nil {
			return nil, err
		}
		keys = append(keys, parsed...)
	}
	if len(keys) == 0 {
		return nil, fileErr
	}
	return keys, nil
}
