package main

import (
	"fmt"
	"strings"
	"testing"

	monitoring "github.com/prometheus-operator/prometheus-operator/pkg/apis/monitoring/v1"
	apps "k8s.io/api/apps/v1"
	batch "k8s.io/api/batch/v1"
	core "k8s.io/api/core/v1"
	networking "k8s.io/api/networking/v1"
	disruption "k8s.io/api/policy/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"
)

// objects indexes rendered objects by type and name, such as "*v1.Service signet".
type objects map[string]meta.Object

// find returns the named object of type T, and fails the test if it is missing.
func find[T meta.Object](t *testing.T, all objects, name string) T {
	t.Helper()
	var zero T
	o, ok := all[fmt.Sprintf("%T %s", zero, name)].(T)
	if !ok {
		t.Fatalf("%T %s not found", zero, name)
	}
	return o
}

// findAll returns all objects of type T.
func findAll[T meta.Object](all objects) (found []T) {
	for _, o := range all {
		if o, ok := o.(T); ok {
			found = append(found, o)
		}
	}
	return found
}

// newObject returns an empty object of the given kind, or nil if the kind is unexpected.
func newObject(kind meta.TypeMeta) meta.Object {
	return map[string]meta.Object{
		"apps/v1 DaemonSet":                       new(apps.DaemonSet),
		"apps/v1 Deployment":                      new(apps.Deployment),
		"batch/v1 CronJob":                        new(batch.CronJob),
		"batch/v1 Job":                            new(batch.Job),
		"monitoring.coreos.com/v1 PrometheusRule": new(monitoring.PrometheusRule),
		"monitoring.coreos.com/v1 ServiceMonitor": new(monitoring.ServiceMonitor),
		"networking.k8s.io/v1 Ingress":            new(networking.Ingress),
		"networking.k8s.io/v1 NetworkPolicy":      new(networking.NetworkPolicy),
		"policy/v1 PodDisruptionBudget":           new(disruption.PodDisruptionBudget),
		"v1 ConfigMap":                            new(core.ConfigMap),
		"v1 PersistentVolumeClaim":                new(core.PersistentVolumeClaim),
		"v1 Service":                              new(core.Service),
		"v1 ServiceAccount":                       new(core.ServiceAccount),
	}[kind.APIVersion+" "+kind.Kind]
}

// decode parses rendered manifests, and fails the test on unknown fields and duplicate names.
func decode(t *testing.T, files map[string]string) objects {
	t.Helper()
	all := objects{}
	for template, file := range files {
		for document := range strings.SplitSeq(file, "\n---\n") {
			var kind meta.TypeMeta
			if err := yaml.Unmarshal([]byte(document), &kind); err != nil {
				t.Fatalf("%s: %v\n%s", template, err, document)
			}
			o := newObject(kind)
			if o == nil {
				t.Fatalf("%s: unexpected kind %s %s", template, kind.APIVersion, kind.Kind)
			}
			if err := yaml.UnmarshalStrict([]byte(document), o); err != nil {
				t.Errorf("%s: %v\n%s", template, err, document)
			}
			key := fmt.Sprintf("%T %s", o, o.GetName())
			if all[key] != nil {
				t.Errorf("duplicate object %s", key)
			}
			all[key] = o
		}
	}
	return all
}

// loadValues reads values/NAME.yaml and applies the given YAML overrides.
func loadValues(t *testing.T, name, overrides string) map[string]any {
	t.Helper()
	values, err := readValues("values/" + name + ".yaml")
	if err != nil {
		t.Fatal(err)
	}
	if err := yaml.Unmarshal([]byte(overrides), &values); err != nil {
		t.Fatal(err)
	}
	return values
}

// renderObjects renders the chart with values/NAME.yaml and the given YAML overrides, and
// decodes the result.
func renderObjects(t *testing.T, valuesName, overrides string) objects {
	t.Helper()
	files, err := render(loadValues(t, valuesName, overrides))
	if err != nil {
		t.Fatal(err)
	}
	return decode(t, files)
}
