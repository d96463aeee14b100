package main

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"reflect"
	"strings"
	"testing"

	"helm.sh/helm/v4/pkg/chart"
	"helm.sh/helm/v4/pkg/chart/common"
	"helm.sh/helm/v4/pkg/engine"
	core "k8s.io/api/core/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/rest"
)

// A fakeCluster serves enough of the Kubernetes API for the chart's lookups.
type fakeCluster struct{ url string }

// newFakeCluster returns a cluster with the given ConfigMaps, Secrets and Deployments in the
// namespace signet.
func newFakeCluster(t *testing.T, stored ...meta.Object) fakeCluster {
	t.Helper()
	responses := map[string]any{} // keyed by path
	for root, kinds := range map[string][]string{"/api/v1": {"ConfigMap", "Secret"}, "/apis/apps/v1": {"Deployment"}} {
		list := meta.APIResourceList{GroupVersion: strings.SplitN(root, "/", 3)[2]}

		for _, kind := range kinds {
			resource := strings.ToLower(kind) + "s"
			list.APIResources = append(list.APIResources, meta.APIResource{Name: resource, Kind: kind, Namespaced: true})

			for _, o := range stored {
				if reflect.TypeOf(o).Elem().Name() != kind {
					continue
				}
				fields, err := runtime.DefaultUnstructuredConverter.ToUnstructured(o)
				if err != nil {
					t.Fatal(err)
				}
				fields["kind"], fields["apiVersion"] = kind, list.GroupVersion
				responses[root+"/namespaces/signet/"+resource+"/"+o.GetName()] = fields
			}
		}

		responses[root] = list
	}

	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		response, ok := responses[r.URL.Path]
		if !ok {
			http.NotFound(w, r)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(response)
	}))
	t.Cleanup(server.Close)

	return fakeCluster{url: server.URL}
}

// upgrade returns the manifests and hooks that `helm upgrade` would apply to c.
func (c fakeCluster) upgrade(release string, values map[string]any) (map[string]string, error) {
	options := common.ReleaseOptions{Name: release, IsUpgrade: true}
	return renderRelease(options, values, func(signet chart.Charter, values common.Values) (map[string]string, error) {
		return engine.RenderWithClient(signet, values, &rest.Config{Host: c.url})
	})
}

// newConfigMap returns a ConfigMap that holds config as signet.yaml.
func newConfigMap(name, config string) *core.ConfigMap {
	return &core.ConfigMap{ObjectMeta: meta.ObjectMeta{Name: name}, Data: map[string]string{"signet.yaml": config}}
}

// wantError checks that err contains want, or that err is nil if want is empty.
func wantError(t *testing.T, err error, want string) {
	t.Helper()
	if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
		t.Errorf("got error %v, want %q", err, want)
	}
}
