package manual

import (
	"net/http"
	"os"
	"regexp"
	"testing"
	"time"

	"signet/integration/harness"
)

func TestLostKeeperRunbook(t *testing.T) {
	t.Parallel()
	harness.OnlyOn(t, harness.Process)
	in := newIncident(t, false)
	lockOut := in.useAppRole(t)
	in.attacker.wantAccess(t, "MAC secret, key management, signing")

	// The remaining host has neither the keeper's section nor its credentials.
	in.reconfigure(t, func(config string) string {
		return regexp.MustCompile(`(?m)^keeper: .*\n`).ReplaceAllString(config, "")
	})
	if err := os.RemoveAll(in.KeeperCredentialsDir); err != nil {
		t.Fatal(err)
	}
	in.Restart(t, in.host)
	lockOut()

	section := in.page.Section(t, "Replace the only keeper")
	in.reconfigure(t, func(config string) string { return config + section.BlockWith(t, "keeper:") })
	in.asOperator(t).run(t, section.BlockWith(t, "signet vault init", "sudo -E -u signet ", "", "/etc/signet/", ""))
	in.Restart(t, in.host)

	in.Vault.Rotate(t, signingKey)
	harness.Eventually(t, time.Minute, "the new keeper deactivates the old version", func() bool {
		key := in.Vault.Must(t, http.MethodGet, "transit/keys/"+signingKey, nil)
		return key["min_encryption_version"] == key["latest_version"] && in.host.Metric(t, "signet_keeper_lease_held", "") == 1
	})
	in.host.ClientCredentials(t, in.Demo)
	in.attacker.wantAccess(t, "")
}
