package main

import (
	"maps"
	"slices"
	"strings"
	"testing"

	apps "k8s.io/api/apps/v1"
	core "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"
)

// shopFile is a client file as saved by a Windows editor. Its YAML comment mentions a
// Secret's path, but the chart must not mount that Secret.
const shopFile = "\ufeff# Passwords are in /etc/signet/secrets/NAME/KEY.\r\n\r\n" +
	"clients:\r\n" +
	"  - {id: shop, secrets: ['sha256:47DEQpj8HBSa-_TImW-5JCeuQeRkm5NMpJWZG3hSuFA'], grants: [client_credentials], audiences: [api]}  \r\n"

func newClientEntry(id string) map[string]any {
	return map[string]any{
		"id": id, "secrets": []any{"sha256:" + strings.Repeat(id[:1], 42) + "A"}, "grants": []any{"client_credentials"}, "audiences": []any{"api"},
	}
}

func renderClients(t *testing.T, clients any, clientFiles map[string]any) (map[string]string, error) {
	t.Helper()
	values := loadValues(t, "minimal", "")
	values["clients"] = clients
	values["clientFiles"] = clientFiles
	return render(values)
}

// TestClientFiles checks that each entry in the clientFiles value becomes a file in the
// clients directory. Strings are preserved byte for byte, so that line numbers in errors
// match the file in Git.
func TestClientFiles(t *testing.T) {
	for name, c := range map[string]struct {
		clients     any
		clientFiles map[string]any
		wantFiles   []string
	}{
		"strings and structured values": {
			clientFiles: map[string]any{"shop": shopFile, "bank": []any{newClientEntry("bank")}, "on": map[string]any{"clients": []any{newClientEntry("on")}}},
			wantFiles:   []string{"bank.yaml", "on.yaml", "shop.yaml"},
		},
		"combined with clients": {
			clients: []any{newClientEntry("old")}, clientFiles: map[string]any{"shop": shopFile}, wantFiles: []string{"clients.yaml", "shop.yaml"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			files, err := renderClients(t, c.clients, c.clientFiles)
			if err != nil {
				t.Fatal(err)
			}
			all := decode(t, files)

			dir := find[*core.ConfigMap](t, all, "signet-clients").Data
			if got := slices.Sorted(maps.Keys(dir)); !slices.Equal(got, c.wantFiles) {
				t.Errorf("got files %q, want %q", got, c.wantFiles)
			}
			if dir["shop.yaml"] != shopFile {
				t.Errorf("shop.yaml is %q, want %q", dir["shop.yaml"], shopFile)
			}

			replicas := find[*apps.Deployment](t, all, "signet")
			checkPod(t, all, replicas, nil)
			if got := openClients(t, all, loadConfig(t, all, replicas)).Len(); got != len(c.wantFiles) {
				t.Errorf("got %d clients, want %d", got, len(c.wantFiles))
			}
		})
	}
}

func TestClientSecretWithExpiry(t *testing.T) {
	var clients []any
	if err := yaml.Unmarshal([]byte(`- id: shop
  secrets: [{hash: 'sha256:47DEQpj8HBSa-_TImW-5JCeuQeRkm5NMpJWZG3hSuFA', expires: 2027-03-31}]
  grants: [client_credentials]
  audiences: [api]
`), &clients); err != nil {
		t.Fatal(err)
	}
	files, err := renderClients(t, clients, nil)
	if err != nil {
		t.Fatal(err)
	}
	all := decode(t, files)
	if got := openClients(t, all, loadConfig(t, all, find[*apps.Deployment](t, all, "signet"))).Len(); got != 1 {
		t.Errorf("got %d clients, want 1", got)
	}
}

func TestClientFileSecretIsMounted(t *testing.T) {
	const file = "issuers:\n  - {name: ci, issuer: 'https://ci.example.com', jwks: {ca_cert: /etc/signet/secrets/ci-ca/ca.pem}}\n"
	files, err := renderClients(t, nil, map[string]any{"ci": file})
	if err != nil {
		t.Fatal(err)
	}
	all := decode(t, files)
	isCA := func(v core.Volume) bool { return v.Secret != nil && v.Secret.SecretName == "ci-ca" }
	if volumes := find[*apps.Deployment](t, all, "signet").Spec.Template.Spec.Volumes; !slices.ContainsFunc(volumes, isCA) {
		t.Errorf("the replicas do not mount the Secret ci-ca: %v", volumes)
	}
}

func TestBadClientFiles(t *testing.T) {
	for want, clientFiles := range map[string]map[string]any{
		"rename clientFiles.clients": {"clients": shopFile},
		"a ConfigMap holds 1 MiB":    {"shop": strings.Repeat("# a comment\n", 100_000)},
	} {
		if _, err := renderClients(t, []any{newClientEntry("old")}, clientFiles); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got error %v, want %q", err, want)
		}
	}
}
