package stack

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// demoClient is the ID of the only client in the stack's clients.yaml.
const demoClient = "demo"

// newSecret returns a random 256-bit secret in the format that `signet client new` uses.
func newSecret() string {
	raw := make([]byte, 32)
	_, _ = rand.Read(raw) // never fails
	return "sgc_" + base64.RawURLEncoding.EncodeToString(raw)
}

// hashSecret hashes a client secret for clients.yaml.
func hashSecret(secret string) string {
	sum := sha256.Sum256([]byte(secret))
	return "sha256:" + base64.RawURLEncoding.EncodeToString(sum[:])
}

// loadOrCreateSecret returns the client secret stored at path, creating it if necessary. If
// path is empty, it returns a new secret without saving it. A stored secret lets scripts
// keep working across restarts.
func loadOrCreateSecret(path string) (string, error) {
	if path == "" {
		return newSecret(), nil
	}
	raw, err := os.ReadFile(filepath.Clean(path))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return "", fmt.Errorf("reading the demo client's secret: %w", err)
	}
	if secret := strings.TrimSpace(string(raw)); secret != "" {
		return secret, nil
	}
	secret := newSecret()
	if err := replaceFile(path, secret+"\n"); err != nil {
		return "", fmt.Errorf("saving the demo client's secret: %w", err)
	}
	return secret, nil
}

// replaceFile atomically writes a file that only its owner can read.
func replaceFile(path, content string) error {
	tmp, err := os.CreateTemp(filepath.Dir(path), "."+filepath.Base(path)+".*") // mode 0600
	if err != nil {
		return fmt.Errorf("writing %s: %w", path, err)
	}
	_, err = tmp.WriteString(content)
	err = errors.Join(err, tmp.Close())
	if err == nil {
		err = os.Rename(tmp.Name(), path)
	}
	if err != nil {
		return fmt.Errorf("writing %s: %w", path, errors.Join(err, os.Remove(tmp.Name())))
	}
	return nil
}
