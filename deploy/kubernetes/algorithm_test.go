package main

import (
	"encoding/json"
	"strings"
	"testing"

	core "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"
)

func TestAlgorithm(t *testing.T) {
	for values, want := range map[string]string{
		"":                                  `[{"name":"signet-es256"}]`,
		"algorithm: ES256":                  `[{"name":"signet-es256"}]`,
		"algorithm: ES384":                  `[{"algorithm":"ES384","name":"signet-es384"}]`,
		"algorithm: RS256":                  `[{"algorithm":"RS256","name":"signet-rs256","rsa_bits":3072}]`,
		"{algorithm: PS512, rsaBits: 4096}": `[{"algorithm":"PS512","name":"signet-ps512","rsa_bits":4096}]`,
	} {
		all := renderObjects(t, "minimal", values)
		for _, name := range []string{"signet", "signet-keeper"} {
			var config struct{ Rings json.RawMessage }
			if err := yaml.Unmarshal([]byte(find[*core.ConfigMap](t, all, name).Data["signet.yaml"]), &config); err != nil {
				t.Fatal(err)
			}
			if string(config.Rings) != want {
				t.Errorf("%q: %s has rings %s, want %s", values, name, config.Rings, want)
			}
		}
	}
}

func TestBadAlgorithm(t *testing.T) {
	for values, want := range map[string]string{
		"algorithm: es384":                  "'/algorithm'",
		"{algorithm: RS256, rsaBits: 1024}": "'/rsaBits'",
		"rsaBits: 3072":                     "does not apply to ES256",
		"{algorithm: ES384, config: {issuer: https://t, vault: {address: https://v}, redis: {addresses: ['r:1']}, rings: [{name: a}]}}": "cannot be combined",
	} {
		if _, err := render(loadValues(t, "minimal", values)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", values, err, want)
		}
	}
}

// TestUpgradeCannotReplaceRing renders upgrades of a running release. The chart must reject
// values that would replace or drop one of its key rings, unless they list the rings.
func TestUpgradeCannotReplaceRing(t *testing.T) {
	const (
		es256     = "{name: signet-es256}"
		es384     = "{name: signet-es384, algorithm: ES384}"
		rs256     = "{name: signet-rs256, algorithm: RS256}" // has 2048 bits
		changeErr = "algorithm and rsaBits would replace the key ring "
		omitErr   = "omitting algorithm and config.rings would replace the key ring "
	)

	for name, c := range map[string]struct{ running, values, wantErr string }{
		"unchanged default":           {running: es256},
		"unchanged name":              {running: "{name: shop-es256}", values: requiredConfig + "  name: shop"},
		"unchanged RSA key":           {running: rs256, values: "{algorithm: RS256, rsaBits: 2048}"},
		"start of a migration":        {running: es384, values: requiredConfig + "  rings: [" + es384 + ", " + rs256 + "]"},
		"end of a migration":          {running: rs256 + ", " + es384, values: requiredConfig + "  rings: [" + rs256 + "]"},
		"algorithm after a migration": {running: es384, values: "algorithm: ES384"},
		"other algorithm":             {running: rs256, values: "algorithm: ES384", wantErr: changeErr + "signet-rs256"},
		"omitted rsaBits":             {running: rs256, values: "algorithm: RS256", wantErr: changeErr + "signet-rs256 (2048 bits) with signet-rs256 (3072 bits)"},
		"omitted ring settings":       {running: "{name: signet-es256, max_ttl: 8h}", wantErr: "omitting config.rings would reset max_ttl of the key ring signet-es256"},
		"other name":                  {running: es256, values: requiredConfig + "  name: shop", wantErr: "config.name would replace the key ring signet-es256"},
		"omitted algorithm":           {running: es384, wantErr: omitErr + "signet-es384"},
		"omitted second ring":         {running: es256 + ", " + es384, wantErr: omitErr + "signet-es384"},
		"omitted name":                {running: "{name: shop-es256}", wantErr: omitErr + "shop-es256"},
		"default name, other type":    {running: "{name: signet-es256, algorithm: EdDSA}", wantErr: omitErr + "signet-es256"},
	} {
		t.Run(name, func(t *testing.T) {
			cluster := newFakeCluster(t, newConfigMap("signet", "rings: ["+c.running+"]"))
			_, err := cluster.upgrade("signet", loadValues(t, "minimal", c.values))
			wantError(t, err, c.wantErr)
			if c.wantErr != "" {
				wantError(t, err, "`helm rollback signet REVISION")
			}

			_, err = cluster.upgrade("another", loadValues(t, "minimal", c.values))
			wantError(t, err, "")
		})
	}
}

func TestUpgradeCannotOmitKeyLocation(t *testing.T) {
	const rings = requiredConfig + "  rings: [{name: es}]\n"
	inVault := func(setting string) string { return strings.Replace(rings, "vault: {", "vault: {"+setting+", ", 1) }
	for _, c := range []struct{ running, values, wantErr string }{
		{running: "name: shop", values: rings, wantErr: "omitting config.name "},
		{running: "vault: {transit_mount: keys}", values: rings, wantErr: "omitting config.vault.transit_mount "},
		{running: "vault: {namespace: shop}", values: rings, wantErr: "omitting config.vault.namespace "},
		{running: "{name: signet, vault: {transit_mount: transit}}", values: rings},
		{running: "vault: {transit_mount: keys}", values: inVault("transit_mount: keys")},
		{running: "vault: {namespace: shop}", values: inVault("namespace: ''")},
		{running: "vault: {revocation_log: kv/data/a}", values: rings, wantErr: "omitting config.vault.revocation_log "},
		{running: "vault: {revocation_log: kv/data/b}", values: inVault("revocation_log: kv/data/b")},
		{running: "vault: {revocation_log: signet-revocations/data/log}", values: rings},
		{running: "{name: shop, vault: {revocation_log: shop-revocations/data/log}}", values: rings + "  name: shop\n"},
	} {
		t.Run(c.running, func(t *testing.T) {
			_, err := newFakeCluster(t, newConfigMap("signet", c.running)).upgrade("signet", loadValues(t, "minimal", c.values))
			wantError(t, err, c.wantErr)
		})
	}
}

// The algorithm value publishes ML-DSA keys in the standard JWKS. Moving to config.rings
// must not undo that silently.
func TestPublishPostQuantum(t *testing.T) {
	const rings = requiredConfig + "  rings: [{name: es}, {name: pq, algorithm: ML-DSA-65}]\n"
	const disabled = "  keys: {publish_post_quantum: false}\n"
	for values, want := range map[string]string{
		"algorithm: ES384":     "",
		"algorithm: ML-DSA-65": `{"publish_post_quantum":true}`,
		requiredConfig + disabled + "algorithm: ML-DSA-44": `{"publish_post_quantum":false}`,
		rings + disabled: `{"publish_post_quantum":false}`,
		requiredConfig + "  keys: {clock_skew: 2s}\nalgorithm: ML-DSA-87": `{"clock_skew":"2s","publish_post_quantum":true}`,
	} {
		var config struct{ Keys json.RawMessage }
		if err := yaml.Unmarshal([]byte(find[*core.ConfigMap](t, renderObjects(t, "minimal", values), "signet").Data["signet.yaml"]), &config); err != nil {
			t.Fatal(err)
		}
		if string(config.Keys) != want {
			t.Errorf("%q: got keys %s, want %s", values, config.Keys, want)
		}
	}
	_, err := render(loadValues(t, "minimal", rings))
	wantError(t, err, "set config.keys.publish_post_quantum")
}
