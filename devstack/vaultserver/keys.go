package vaultserver

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
)

// keys holds the secrets that `vault operator init` would print. They grant full access to
// Vault.
type keys struct {
	UnsealKey string `json:"unseal_key"`
	RootToken string `json:"root_token"`
}

// keysFile is the name of the file that holds the keys. It is in the storage directory.
const keysFile = "keys.json"

// createDataDir creates Vault's data directory inside the storage directory and returns its path.
func createDataDir(storage string) (string, error) {
	dir := filepath.Join(storage, "data")
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return "", fmt.Errorf("creating Vault's data directory: %w", err)
	}
	return dir, nil
}

// readKeys reads the keys saved by an earlier run.
func readKeys(storage string) (keys, error) {
	path := filepath.Join(storage, keysFile)
	raw, err := os.ReadFile(path) //nolint:gosec // the user's own directory
	if errors.Is(err, os.ErrNotExist) {
		return keys{}, fmt.Errorf("the Vault in %s is initialized, but its unseal key file %s is missing; delete the directory to start over", storage, path)
	}
	if err != nil {
		return keys{}, fmt.Errorf("reading Vault's unseal key: %w", err)
	}
	var k keys
	if err := json.Unmarshal(raw, &k); err != nil {
		return keys{}, fmt.Errorf("reading Vault's unseal key from %s: %w", path, err)
	}
	return k, nil
}

// writeKeys atomically saves the keys next to Vault's data.
func writeKeys(storage string, k keys) error {
	if storage == "" { // in-memory storage
		return nil
	}
	raw, err := json.Marshal(k)
	if err != nil {
		return fmt.Errorf("encoding Vault's unseal key: %w", err)
	}
	path := filepath.Join(storage, keysFile)
	if err := os.WriteFile(path+".new", raw, 0o600); err != nil {
		return fmt.Errorf("storing Vault's unseal key: %w", err)
	}
	if err := os.Rename(path+".new", path); err != nil {
		return fmt.Errorf("storing Vault's unseal key: %w", err)
	}
	return nil
}
