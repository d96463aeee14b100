package vaultserver

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"

	"github.com/hashicorp/vault/helper/namespace"
	"github.com/hashicorp/vault/sdk/logical"
	"github.com/hashicorp/vault/vault"
)

// open initializes core if necessary and unseals it.
func open(ctx context.Context, core *vault.Core, cfg Config) (keys, error) {
	ctx = namespace.RootContext(ctx)
	initialized, err := core.Initialized(ctx)
	if err != nil {
		return keys{}, fmt.Errorf("checking whether Vault is initialized: %w", err)
	}
	var k keys
	if initialized {
		k, err = readKeys(cfg.Storage)
	} else {
		k, err = initialize(ctx, core, cfg.Storage)
	}
	if err != nil {
		return keys{}, err
	}
	if err := unseal(core, k.UnsealKey); err != nil {
		return keys{}, err
	}
	if cfg.Raft {
		if err := awaitActive(ctx, core); err != nil {
			return keys{}, err
		}
	}
	if !initialized && cfg.RootToken != "" {
		k.RootToken, err = replaceRootToken(ctx, core, k.RootToken, cfg.RootToken)
		if err != nil {
			return keys{}, err
		}
		if err := writeKeys(cfg.Storage, k); err != nil {
			return keys{}, err
		}
	}
	return k, nil
}

// initialize initializes core with a single unseal key and saves the keys.
func initialize(ctx context.Context, core *vault.Core, storage string) (keys, error) {
	result, err := core.Initialize(ctx, &vault.InitParams{
		BarrierConfig: &vault.SealConfig{SecretShares: 1, SecretThreshold: 1},
	})
	if err != nil {
		return keys{}, fmt.Errorf("initializing Vault: %w", err)
	}
	k := keys{
		UnsealKey: base64.StdEncoding.EncodeToString(result.SecretShares[0]),
		RootToken: result.RootToken,
	}
	// Save the keys right away, because the data cannot be recovered without the unseal
	// key.
	return k, writeKeys(storage, k)
}

// unseal unseals core with a base64-encoded key.
func unseal(core *vault.Core, unsealKey string) error {
	key, err := base64.StdEncoding.DecodeString(unsealKey)
	if err != nil {
		return fmt.Errorf("decoding the unseal key: %w", err)
	}
	unsealed, err := core.Unseal(key)
	if err != nil {
		return fmt.Errorf("unsealing Vault: %w", err)
	}
	if !unsealed {
		return errors.New("unsealing Vault: still sealed after submitting the only key share")
	}
	return nil
}

// replaceRootToken creates a root token with the given ID and revokes the old one, using the
// same requests as `vault server -dev`.
func replaceRootToken(ctx context.Context, core *vault.Core, oldToken, id string) (newToken string, err error) {
	resp, err := core.HandleRequest(ctx, &logical.Request{
		ID:          "dev-gen-root",
		Operation:   logical.UpdateOperation,
		ClientToken: oldToken,
		Path:        "auth/token/create",
		Data: map[string]any{
			"id":                id,
			"policies":          []string{"root"},
			"no_parent":         true,
			"no_default_policy": true,
		},
	})
	if err != nil {
		return "", fmt.Errorf("creating the root token: %w", err)
	}
	if resp == nil || resp.Auth == nil {
		return "", errors.New("creating the root token: no token in Vault's response")
	}
	_, err = core.HandleRequest(ctx, &logical.Request{
		ID:          "dev-revoke-init-root",
		Operation:   logical.UpdateOperation,
		ClientToken: oldToken,
		Path:        "auth/token/revoke-self",
	})
	if err != nil {
		return "", fmt.Errorf("revoking the initial root token: %w", err)
	}
	return resp.Auth.ClientToken, nil
}
