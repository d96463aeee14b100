package auditcmd

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/go-jose/go-jose/v4"

	"signet/auditor/trace"
	"signet/cmd/signet/internal/cli"
	"signet/config"
	"signet/internal/jws"
	"signet/internal/textfile"
	"signet/vaultkeys"
	"signet/vaultkeys/transit"
)

// keySource returns the source of the verification keys: --jwks if set, and otherwise Vault.
// It returns nil if the flag is not set and no ring is configured.
func (o *traceOptions) keySource(login *cli.OperatorLogin, auditor *auditorLogin) (trace.KeySource, error) {
	if o.jwks == "" {
		return vaultKeySource(login, auditor), nil
	}

	text, readErr := readFlagFile("jwks", o.jwks, jws.MaxKeysSize, "check that this is the right file")
	if errors.Is(readErr, errTooLarge) {
		return nil, readErr
	}

	return func(context.Context) ([]jose.JSONWebKey, string, error) {
		if readErr != nil {
			return nil, "", fmt.Errorf("reading the keys: %w", readErr)
		}
		keys, err := parseKeyFile(text)
		if err != nil {
			return nil, "", fmt.Errorf("%s %w", o.jwks, err)
		}
		return keys, o.jwks, nil
	}, nil
}

func vaultKeySource(login *cli.OperatorLogin, auditor *auditorLogin) trace.KeySource {
	if len(login.Config.Rings) == 0 {
		return nil
	}
	return func(ctx context.Context) ([]jose.JSONWebKey, string, error) {
		keys, err := readVaultKeys(ctx, login, auditor)
		if err != nil {
			return nil, "", fmt.Errorf("%w; to verify the signature without Vault, pass --jwks FILE", err)
		}
		return keys, "Vault", nil
	}
}

// readVaultKeys returns the public keys of all configured rings and profiles.
func readVaultKeys(ctx context.Context, login *cli.OperatorLogin, auditor *auditorLogin) ([]jose.JSONWebKey, error) {
	if auditor != nil {
		return readPublicKeys(ctx, auditor, login.Config)
	}
	ctx, cancel := context.WithTimeout(ctx, cli.CheckTimeout)
	defer cancel()
	conn, err := openAsAuditor(ctx, login, cli.CheckTimeout)
	if err != nil {
		return nil, err
	}
	return readPublicKeys(ctx, conn, login.Config)
}

func readPublicKeys(ctx context.Context, conn transit.ReadWriter, cfg *config.Config) ([]jose.JSONWebKey, error) {
	var keys []jose.JSONWebKey
	paths := transit.Paths{Mount: cfg.Vault.TransitMount}
	for i := range cfg.Rings {
		if cfg.Rings[i].Algorithm.Symmetric() { // HS256 has no public key
			continue
		}
		keyRead, err := vaultkeys.ReadRing(ctx, conn, paths, &cfg.Rings[i], time.Now)
		if err != nil {
			return nil, fmt.Errorf("reading ring %s from Vault: %w", cfg.Rings[i].Name, err)
		}
		for _, v := range keyRead.ListedVersions {
			keys = append(keys, jose.JSONWebKey{Key: v.Public, KeyID: v.KID, Algorithm: string(v.Algorithm)})
		}
	}

	for i := range cfg.JWTs {
		p := &cfg.JWTs[i]
		keyRead, err := vaultkeys.ReadRing(ctx, conn, paths, &vaultkeys.RingConfig{Name: p.Key, Algorithm: p.Algorithm, RSABits: p.RSABits}, time.Now)
		if err != nil { // it may not have been imported yet, which must not affect other tokens
			continue
		}
		// The third-party service chooses the kid, which may have meant another key before. Without
		// a kid, a key that does not fit leaves the signature unchecked, rather than invalid.
		for _, v := range keyRead.ListedVersions {
			keys = append(keys, jose.JSONWebKey{Key: v.Public, Algorithm: string(v.Algorithm)})
		}
	}
	return keys, nil
}

// parseKeyFile parses the --jwks file. In addition to the formats that [jws.ParseOwnKeys]
// supports, it accepts the saved output of `signet keys revoke`, `retire` or `trim`. That
// output has each JWK on a separate, possibly indented line. The caller prefixes errors
// with the file's name.
func parseKeyFile(text []byte) ([]jose.JSONWebKey, error) {
	text, _ = textfile.Decode(text) // keys are ASCII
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
