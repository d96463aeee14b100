package main

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"helm.sh/helm/v4/pkg/chart/common"
	"helm.sh/helm/v4/pkg/chart/common/util"
	"helm.sh/helm/v4/pkg/chart/v2/loader"
	chartutil "helm.sh/helm/v4/pkg/chart/v2/util"
	"helm.sh/helm/v4/pkg/engine"
	networking "k8s.io/api/networking/v1"

	"signet/testutil"
	"signet/testutil/doctest"
)

func TestRenderNamespace(t *testing.T) {
	for override, want := range map[string]string{"{}": "", "renderNamespace: true": "signet"} {
		t.Run(override, func(t *testing.T) {
			values := loader.MergeMaps(loadValues(t, "all", override), parseYAML[map[string]any](t, kubernetesAuditor))
			for name, o := range renderUpgrade(t, values) {
				if got := o.GetNamespace(); got != want {
					t.Errorf("%s: got namespace %q, want %q", name, got, want)
				}
			}
		})
	}
}

func TestParentChartSetsEnabled(t *testing.T) {
	dir := t.TempDir()
	if err := os.CopyFS(filepath.Join(dir, "charts", "signet"), os.DirFS(chartDir)); err != nil {
		t.Fatal(err)
	}
	testutil.WriteIn(t, dir, "Chart.yaml", `{apiVersion: v2, name: platform, version: 1.0.0,
  dependencies: [{name: signet, version: "*", condition: signet.enabled}]}`)

	for override, want := range map[string]bool{"{}": true, "enabled: true": true, "enabled: false": false} {
		t.Run(override, func(t *testing.T) {
			parent, err := loader.Load(dir)
			if err != nil {
				t.Fatal(err)
			}
			values := map[string]any{"signet": loadValues(t, "all", override)}
			if err := chartutil.ProcessDependencies(parent, values); err != nil {
				t.Fatal(err)
			}

			all, err := util.ToRenderValues(parent, values, common.ReleaseOptions{Name: "signet"}, nil)
			if err != nil {
				t.Fatal(err)
			}
			if files, err := engine.Render(parent, all); err != nil || (len(files) > 0) != want {
				t.Errorf("got %d files and error %v, want enabled = %t", len(files), err, want)
			}
		})
	}
}

func TestIngressPaths(t *testing.T) {
	for name, c := range map[string]struct {
		values string
		want   []string
	}{
		"default":                      {"{}", []string{"/"}},
		"values of an earlier release": {"ingress: {paths: null}", []string{"/"}},
		"shared host": {
			doctest.Read(t, "docs/reference/helm.md").BlockWith(t, "paths:"),
			[]string{"/tokens", "/.well-known/oauth-authorization-server/tokens"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			all := renderUpgrade(t, loader.MergeMaps(loadValues(t, "all", ""), parseYAML[map[string]any](t, c.values)))
			var got []string
			for _, path := range find[*networking.Ingress](t, all, "signet").Spec.Rules[0].HTTP.Paths {
				got = append(got, path.Path)
			}
			if !slices.Equal(got, c.want) {
				t.Errorf("got paths %q, want %q", got, c.want)
			}
		})
	}
}

// A link breaks when its directory is copied, and a zip file can turn it into a line of text.
func TestDeployHasNoLinks(t *testing.T) {
	err := filepath.WalkDir("..", func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.Type()&fs.ModeSymlink != 0 {
			t.Errorf("%s is a link: have `make manifests` copy the file instead", path)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}
