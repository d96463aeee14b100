package setup_test

import (
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"signet/admin/setup"
	"signet/config"
	"signet/testutil"
)

const (
	withoutVault = "issuer: https://t\nrings: [{name: ring}]\nredis: {tls: {}}\n"
	appRoleAuth  = "auth: {method: approle, mount: hosts, role_id: {file: r}, secret_id: {file: s}}"
)

func parseIn(t *testing.T, dir string, text []byte) *config.Config {
	t.Helper()
	cfg, err := config.Parse(filepath.Join(dir, "signet.yaml"), text)
	if err != nil {
		t.Fatal(err)
	}
	return cfg
}

func TestWithAuditor(t *testing.T) {
	t.Parallel()
	const settings = `  vault_log: /srv/logs/*/%Y%m%d*/vault.*
  records: /srv/logs/*/%Y%m%d*/signet.*
  audit_device: file
  accept: accepted
  results: /var/lib/signet-audit
  since: 2026-11-15T00:00:00Z
`
	now := time.Date(2026, time.November, 15, 1, 0, 0, 0, time.FixedZone("", 3600))
	for name, c := range map[string]struct{ vault, end, wantMount, wantSubdirectory string }{
		"the replicas' mount":       {vault: appRoleAuth, end: "\n", wantMount: "hosts"},
		"comment without a newline": {vault: appRoleAuth, end: " # 100%", wantMount: "hosts"},
		"CRLF":                      {vault: appRoleAuth, end: "\r\n", wantMount: "hosts"},
		"tenant":                    {vault: "namespace: team, " + appRoleAuth, wantMount: "approle"},
		"another method":            {vault: "auth: {method: jwt, role: r, jwt_file: j}", wantMount: "approle"},
		"named deployment":          {vault: appRoleAuth, end: "\nname: shop", wantMount: "hosts", wantSubdirectory: "/shop"},
	} {
		t.Run(name, func(t *testing.T) {
			dir, own := t.TempDir(), []byte(withoutVault+"vault: {address: 'https://v', "+c.vault+"}"+c.end)
			text := setup.WithAuditor(parseIn(t, dir, own), own, now)
			if got := parseIn(t, dir, text).Auditor; got.Auth.Mount != c.wantMount || got.Namespace != "/" {
				t.Errorf("got the mount %q in %q, want %q in the root namespace", got.Auth.Mount, got.Namespace, c.wantMount)
			}
			if want := strings.Replace(settings, "signet-audit", "signet-audit"+c.wantSubdirectory, 1); !strings.Contains(string(text), want) {
				t.Errorf("got\n%s\nwant it to contain\n%s", text, want)
			}
		})
	}
}

func TestForAuditorWithholdsLoginKeys(t *testing.T) {
	t.Parallel()
	for key, wantRejected := range map[string]bool{"tls.key": false, "issuer.key": true, "copy.key": true, "keeper.key": true} {
		t.Run(key, func(t *testing.T) {
			dir := t.TempDir()
			for name, content := range map[string]string{"ca": "1", "cert": "2", "tls.key": "3", "issuer.key": "4", "copy.key": "4", "keeper.key": "5"} {
				testutil.WriteIn(t, dir, name, content)
			}
			text := []byte(withoutVault + `keeper: {vault: {auth: {method: cert, cert: keeper.pem, key: keeper.key}}}
vault:
  address: https://v
  ca_cert: ca
  auth: {method: cert, cert: issuer.pem, key: issuer.key}
  tls: {cert: cert, key: ` + key + "}")
			files, err := setup.ForAuditor(parseIn(t, dir, text), text)
			if _, rejected := errors.AsType[*setup.OptionError](err); rejected != wantRejected {
				t.Fatalf("got the error %v, want a rejection: %t", err, wantRejected)
			}
			want := []string{"ca", "cert", "signet.yaml", key}
			if got := slices.Sorted(maps.Keys(files)); !wantRejected && !slices.Equal(got, want) {
				t.Errorf("got the files %q, want %q", got, want)
			}
		})
	}
}

func TestForAuditorFailsWithoutVaultCA(t *testing.T) {
	t.Parallel()
	text := []byte(withoutVault + "vault: {address: 'https://v', ca_cert: missing, " + appRoleAuth + "}")
	if _, err := setup.ForAuditor(parseIn(t, t.TempDir(), text), text); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("got %v, want an error about the missing file", err)
	}
}
