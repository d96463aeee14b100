package vaultinit_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"signet/admin/vaultinit"
	"signet/signer"
	"signet/testutil"
	"signet/vaultkeys"
	"signet/vaultkeys/vaultspec"
)

// printKeyType is the part of a fake CLI that knows the types of the tests' keys, and has no
// policies or roles.
const printKeyType = `case "$*" in
  "read -field=type "*/web) echo ecdsa-p256; exit ;;
  "read -field=type "*/legacy) echo hmac; exit ;;
  "read -field=type "*/github) echo rsa-2048; exit ;;
  "read -field=type "*/pq) echo ml-dsa; exit ;;
  "read auth/"*-issuer | "read auth/"*-keeper | "read "*sys/policy | "policy read "*) echo "No value found" >&2; exit 2 ;;
esac
`

// runTicket runs a script that has every kind of key, and returns the calls of the fake CLIs,
// which have the given names. A read of a key exits with readStatus.
func runTicket(t *testing.T, readStatus string, clis ...string) string {
	t.Helper()
	script := mustRun(t, newFakeVault(), func(c *vaultinit.Config) {
		c.Conn, c.Rings = nil, ringsWithMLDSA
		c.Keeper = vaultspec.Login{Method: vaultspec.AppRole}
		c.JWTs = []vaultspec.JWTKey{{
			RingConfig: vaultkeys.RingConfig{Name: "github", Algorithm: signer.RS256},
			Imported:   true,
			KIDs:       map[int][]string{1: {""}},
		}}
	})

	programs := map[string]string{"cat": "", "openssl": "", "base64": "", "grep": "exit 1"}
	for _, name := range clis {
		programs[name] = printKeyType + `case "$*" in "read transit/keys/"*) exit ` + readStatus + `; esac; echo ` + name + ` "$@"`
	}
	dir := t.TempDir()

	for name, text := range programs {
		testutil.WriteIn(t, dir, name, "#!/bin/sh\n"+text+"\n")
		if err := os.Chmod(filepath.Join(dir, name), 0o700); err != nil {
			t.Fatal(err)
		}
	}

	cmd := exec.CommandContext(t.Context(), "sh", "-ec", script)
	cmd.Dir, cmd.Env = dir, []string{"PATH=" + dir}
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s\nfrom script\n%s", err, out, script)
	}
	return string(out)
}

func TestScriptUsesBaoOnlyWithoutVault(t *testing.T) {
	withVault := runTicket(t, "2", "vault")
	if got := runTicket(t, "2", "vault", "bao"); got != withVault {
		t.Errorf("with both programs: got\n%s\nwant\n%s", got, withVault)
	}
	if got, want := runTicket(t, "2", "bao"), strings.ReplaceAll(withVault, "vault ", "bao "); got != want {
		t.Errorf("with only bao: got\n%s\nwant\n%s", got, want)
	}
}

func TestScriptSkipsExistingKeys(t *testing.T) {
	first, later := runTicket(t, "2", "vault"), runTicket(t, "0", "vault")
	for _, key := range []string{"pq", "web", "signet-refresh", "github"} {
		path := " transit/keys/" + key + " "
		if strings.Count(first, path) != 1 || strings.Contains(later, path) {
			t.Errorf("%s: want one write if it is missing and none otherwise, got\n%s\nand\n%s", key, first, later)
		}
	}
}

func TestScriptLabelsCredentials(t *testing.T) {
	out := runTicket(t, "2", "vault")
	for _, role := range []string{"issuer", "keeper"} {
		want := strings.ReplaceAll(`Credentials of the ROLE role:\n.*-ROLE/role-id\n.*-ROLE/secret-id`, "ROLE", role)
		if !regexp.MustCompile(want).MatchString(out) {
			t.Errorf("the output does not match %s:\n%s", want, out)
		}
	}
}
