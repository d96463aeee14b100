package main

import (
	"testing"

	"helm.sh/helm/v4/pkg/chart/v2/loader"
	apps "k8s.io/api/apps/v1"
	networking "k8s.io/api/networking/v1"

	"signet/testutil/doctest"
)

// TestGuideValuesAddUp renders the values that a tenant has at the end of the Kubernetes guide.
func TestGuideValuesAddUp(t *testing.T) {
	guide := doctest.Read(t, "docs/deploy/kubernetes.md")
	var values map[string]any
	for _, block := range []string{
		guide.Code(t, "Install the Helm chart", 0),
		guide.BlockWith(t, "\ningress:"),
		guide.BlockWith(t, "username:"),
		guide.BlockWith(t, "\nserviceMonitor:"),
		doctest.Read(t, "docs/deploy/shared-vault.md").Code(t, "On Kubernetes", 0),
	} {
		values = loader.MergeMaps(values, parseYAML[map[string]any](t, block))
	}
	files, err := render(values)
	if err != nil {
		t.Fatal(err)
	}
	all := decode(t, files)
	for _, name := range []string{"signet", "signet-keeper"} {
		d := find[*apps.Deployment](t, all, name)
		checkPod(t, all, d, []string{"private-ca", "redis-client", "signet-redis"})
		loadConfig(t, all, d)
	}
	find[*networking.Ingress](t, all, "signet")
}
