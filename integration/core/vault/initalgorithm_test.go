package vault_test

import (
	"net/http"
	"strings"
	"testing"

	"signet/integration/harness"
)

// TestInitAlgorithm checks the type of key that `signet init` creates for each --algorithm
// value. The command also signs with the new key during its final checks.
func TestInitAlgorithm(t *testing.T) {
	t.Parallel()
	harness.OnlyOn(t, harness.Process)
	vault, redis := harness.NewVault(t), harness.NewRedis(t)
	vault.EnableAudit(t)
	signetInit := func(dir string, flags ...string) harness.Result {
		t.Helper()
		args := []string{"init", "--dir", dir, "--issuer", "http://" + harness.FreeAddr(t), "--vault", vault.Addr, "--redis", "redis://" + redis.Addr + "/0"}
		return harness.Command{VaultToken: vault.RootToken}.Run(t, append(args, flags...)...)
	}

	for _, c := range []struct {
		flags        []string
		key, keyType string
	}{
		{[]string{"--algorithm", "ES384"}, "signet-es384", "ecdsa-p384"},
		{[]string{"--name", "shop", "--algorithm", "RS256"}, "shop-rs256", "rsa-3072"},
		{[]string{"--name", "bank", "--algorithm", "PS256", "--rsa-bits", "2048"}, "bank-ps256", "rsa-2048"},
	} {
		dir := t.TempDir()
		// On a busy machine, Vault may not generate an RSA key within the command's limit. Like
		// an operator, the test then runs the command again.
		result := signetInit(dir, c.flags...)

		for retries := 0; result.Code == 1 && strings.Contains(result.Stderr, "transit/keys/"+c.key) && retries < 5; retries++ {
			result = signetInit(dir, c.flags...)
		}
		result.Want(t, 0, " checks passed")
		if got := vault.Must(t, http.MethodGet, "transit/keys/"+c.key, nil)["type"]; got != c.keyType {
			t.Errorf("%q: got key type %v, want %s", c.flags, got, c.keyType)
		}
		signetInit(dir, "--algorithm", "EdDSA").Want(t, 2, "already exists", "--algorithm")
	}

	signetInit(t.TempDir(), "--algorithm", "").Want(t, 2, "--algorithm is empty")
	signetInit(t.TempDir(), "--algorithm", "RSA").Want(t, 2, "use one of ES256")
	signetInit(t.TempDir(), "--rsa-bits", "3072").Want(t, 2, "does not apply to ES256")
}
