package manual

import (
	"slices"
	"strings"
	"testing"
	"time"

	"signet/integration/harness"
	"signet/testutil/doctest"
	"signet/testutil/expect"
)

const compromiseSection = "Signing key compromise"

// TestKeyCompromiseRunbook revokes all keys while Signet also publishes a former issuer's key.
// It then revokes their replacement, which is the runbook's version 2.
func TestKeyCompromiseRunbook(t *testing.T) {
	t.Parallel()
	harness.OnlyOn(t, harness.Process)
	in := newIncident(t, false)
	_, jwks := harness.NewClusterKey(t)
	in.write(t, "former.json", jwks)
	former := "former: {file: former.json, until: " + time.Now().Add(time.Hour).UTC().Format(time.RFC3339) + "}, "
	in.reconfigure(t, func(config string) string { return strings.Replace(config, "keys: {", "keys: {"+former, 1) })
	in.Restart(t, in.host)
	before := in.host.ClientCredentials(t, in.Demo)
	section := in.page.Section(t, compromiseSection)

	in.asKeyOperator(t).run(t, confirmed(section.BlockWith(t, "--version", "--ring signet-es256 --version 2", "--all")))
	in.awaitNewKey(t, before)
	expect.Equal(t, "--all leaves the former key", slices.Contains(in.host.KIDs(t), "cluster"), true)

	wantText(t, section.Name, section.Text, "`keys.former`")
	in.reconfigure(t, func(config string) string {
		return doctest.Replace(t, "signet.yaml", config, former, "")
	})
	in.Restart(t, in.host)

	ofVersion2 := in.host.ClientCredentials(t, in.Demo)
	out := in.asKeyOperator(t).run(t, confirmed(section.BlockWith(t, "--version")))
	section.SampleOf(t, "--version").WantSamples(t, out)

	in.checkKeyGone(t, ofVersion2)
	screen := in.asKeyOperator(t).screen(t, section.WithIssuer(in.host.URL).BlockWith(t, "jwks.json"))
	wantScreen(t, section.SampleOf(t, "jwks.json", "XDckAyWR", "", "0G20fH5M", ""), screen)
	in.checkClients(t, section)
	expect.Equal(t, "published keys", in.host.KIDs(t), []string{harness.KID(t, in.host.ClientCredentials(t, in.Demo))})
}
