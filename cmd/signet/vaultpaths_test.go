package main

import (
	"path/filepath"
	"strings"
	"testing"

	"signet/cmd/signet/internal/clitest"
)

// TestVaultInitFromElsewhere runs `signet vault init` in the directory above that of
// signet.yaml, which has relative paths. What the command prints must name the files beside
// signet.yaml, and not files in the working directory.
func TestVaultInitFromElsewhere(t *testing.T) {
	const (
		tokenLogin   = "auth: {method: token, token: {file: token}}"
		appRoleLogin = "auth: {method: approle, role_id: {file: credentials/role_id}, secret_id: {file: credentials/secret_id}}"
	)
	config := strings.Replace(goodConfig, tokenLogin, appRoleLogin, 1)
	configDir := clitest.NewDir(t, map[string]string{"signet.yaml": config})
	clearVaultToken(t) // so the command prints commands for Vault, with these files
	t.Chdir(filepath.Dir(configDir))
	relative := filepath.Join(filepath.Base(configDir), "signet.yaml")
	stdout, _ := signetExits(t, exitDone, "vault", "init", "--dry-run", "--config", relative)
	for _, file := range []string{"role_id", "secret_id"} {
		clitest.WantTexts(t, stdout, `"`+filepath.Join(configDir, "credentials", file)+`"`)
	}
}
