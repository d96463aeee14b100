package main

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"helm.sh/helm/v4/pkg/chart"
	"helm.sh/helm/v4/pkg/chart/common"
	"helm.sh/helm/v4/pkg/engine"
	core "k8s.io/api/core/v1"
	"k8s.io/client-go/rest"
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

// TestUpgradeCannotReplaceRing renders upgrades of a release that signs with a 2048-bit
// RS256 key. The chart must reject any algorithm or key size that would replace the
// existing key ring.
func TestUpgradeCannotReplaceRing(t *testing.T) {
	mux := http.NewServeMux()
	for pattern, body := range map[string]string{
		"GET /api/v1": `{"kind": "APIResourceList", "groupVersion": "v1", "resources": [{"name": "configmaps", "kind": "ConfigMap", "namespaced": true}]}`,
		"GET /api/v1/namespaces/signet/configmaps/signet": `{"kind": "ConfigMap", "apiVersion": "v1", "metadata": {"name": "signet"},
			"data": {"signet.yaml": "rings: [{name: signet-rs256, algorithm: RS256}]"}}`,
	} {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			_, _ = io.WriteString(w, body)
		})
	}
	cluster := httptest.NewServer(mux)
	t.Cleanup(cluster.Close)
	renderWithCluster := func(signet chart.Charter, values common.Values) (map[string]string, error) {
		return engine.RenderWithClient(signet, values, &rest.Config{Host: cluster.URL})
	}
	const replacementErr = "would replace the key ring signet-rs256"
	for _, c := range []struct{ release, values, wantErr string }{
		{release: "signet", values: "{algorithm: RS256, rsaBits: 2048}"},
		{release: "signet", values: "algorithm: RS256", wantErr: replacementErr},
		{release: "signet", values: "algorithm: ES384", wantErr: replacementErr},
		{release: "another", values: "algorithm: ES384"},
	} {
		_, err := renderRelease(c.release, loadValues(t, "minimal", c.values), renderWithCluster)
		if (err == nil) != (c.wantErr == "") || !strings.Contains(fmt.Sprint(err), c.wantErr) {
			t.Errorf("%s with %s: got %v, want %q", c.release, c.values, err, c.wantErr)
		}
	}
}
