package main

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	apps "k8s.io/api/apps/v1"
	core "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/util/strategicpatch"
	"sigs.k8s.io/yaml"

	"signet/testutil/doctest"
)

// podPatch sets, replaces and deletes fields. It also adds list items and modifies existing
// ones.
const podPatch = `
metadata: {annotations: {example.com/team: platform}, labels: {sidecar.istio.io/inject: "true"}}
spec:
  securityContext: {runAsUser: null, runAsGroup: null, fsGroup: 1000660000}
  enableServiceLinks: true
  tolerations: [{key: dedicated, operator: Exists}]
  topologySpreadConstraints: [{topologyKey: topology.kubernetes.io/zone, whenUnsatisfiable: DoNotSchedule}]
  initContainers: [{name: wait, image: busybox}]
  containers:
    - name: signet
      env: [{name: HTTPS_PROXY, value: "http://proxy:3128"}]
      ports: [{containerPort: 9090, hostPort: 19090}]
      securityContext: {readOnlyRootFilesystem: false}
      volumeMounts: [{name: cache, mountPath: /cache}, {mountPath: /etc/signet/config, readOnly: true}]
    - {name: proxy, image: envoy, ports: [{containerPort: 8443}]}
  volumes: [{name: cache, emptyDir: {sizeLimit: 1Mi}}]
`

// TestPod checks that the chart applies its `pod` value like a strategic merge patch.
func TestPod(t *testing.T) {
	patchJSON, err := yaml.YAMLToJSON([]byte(podPatch))
	if err != nil {
		t.Fatal(err)
	}
	unpatched := renderObjects(t, "minimal", "")
	patched := renderObjects(t, "minimal", podValue(t))

	for _, name := range []string{"signet", "signet-keeper"} {
		template, err := json.Marshal(find[*apps.Deployment](t, unpatched, name).Spec.Template)
		if err != nil {
			t.Fatal(err)
		}
		wantJSON, err := strategicpatch.StrategicMergePatch(template, patchJSON, core.PodTemplateSpec{})
		if err != nil {
			t.Fatal(err)
		}
		var want core.PodTemplateSpec
		if err := json.Unmarshal(wantJSON, &want); err != nil {
			t.Fatal(err)
		}

		got := find[*apps.Deployment](t, patched, name).Spec.Template
		if first := got.Spec.Containers[0].Name; first != "signet" {
			t.Errorf("%s: first container is %s, want signet (the default for `kubectl logs`)", name, first)
		}

		sortLists(&got.Spec)
		sortLists(&want.Spec)
		if !equality.Semantic.DeepEqual(got, want) {
			t.Errorf("%s:\n%v\nwant\n%v", name, &got, &want)
		}
	}
}

// podValue converts podPatch to the chart's `pod` value, which holds the fields of the pod
// spec plus a metadata field.
func podValue(t *testing.T) string {
	t.Helper()
	var patch struct{ Metadata, Spec map[string]any }
	if err := yaml.Unmarshal([]byte(podPatch), &patch); err != nil {
		t.Fatal(err)
	}
	pod := patch.Spec
	pod["metadata"] = patch.Metadata
	values, err := yaml.Marshal(map[string]any{"pod": pod})
	if err != nil {
		t.Fatal(err)
	}
	return string(values)
}

// sortLists sorts pod's order-insensitive lists, so that pods can be compared.
func sortLists(pod *core.PodSpec) {
	slices.SortFunc(pod.Containers, func(a, b core.Container) int { return strings.Compare(a.Name, b.Name) })
	slices.SortFunc(pod.Volumes, func(a, b core.Volume) int { return strings.Compare(a.Name, b.Name) })
	slices.SortFunc(pod.TopologySpreadConstraints, func(a, b core.TopologySpreadConstraint) int {
		return strings.Compare(a.TopologyKey, b.TopologyKey)
	})
	for _, container := range pod.Containers {
		slices.SortFunc(container.Env, func(a, b core.EnvVar) int { return strings.Compare(a.Name, b.Name) })
		slices.SortFunc(container.Ports, func(a, b core.ContainerPort) int { return int(a.ContainerPort - b.ContainerPort) })
		slices.SortFunc(container.VolumeMounts, func(a, b core.VolumeMount) int { return strings.Compare(a.MountPath, b.MountPath) })
	}
}

// TestServiceAccounts renders the example in docs/deploy/kubernetes.md in which clients
// authenticate with service account tokens. Replicas fetch the cluster's JWKS from the API
// server, so they need a token and the API server's CA certificate. The keeper must not
// mount either of them.
func TestServiceAccounts(t *testing.T) {
	all := renderObjects(t, "minimal", doctest.Read(t, "docs/deploy/kubernetes.md").BlockWith(t, "\nclients:\n  issuers:\n"))
	replicas := find[*apps.Deployment](t, all, "signet")
	keeper := find[*apps.Deployment](t, all, "signet-keeper")
	checkPod(t, all, keeper, nil) // fails on any extra volume

	registry := openClients(t, all, loadConfig(t, all, replicas))
	if registry.Len() != 1 {
		t.Errorf("got %d clients, want 1", registry.Len())
	}
	issuers := registry.Issuers("https://kubernetes.default.svc.cluster.local")
	if len(issuers) != 1 {
		t.Fatalf("got %d issuers for the cluster, want 1", len(issuers))
	}
	want := []string{issuers[0].Keys.TokenFile, issuers[0].Keys.CACert}
	if got := apiServerFiles(t, &replicas.Spec.Template.Spec); !slices.Equal(got, want) {
		t.Errorf("got mounted files %v, want %v", got, want)
	}
}

// apiServerFiles returns the paths of the API server token and CA certificate in pod.
func apiServerFiles(t *testing.T, pod *core.PodSpec) []string {
	t.Helper()
	volume := slices.IndexFunc(pod.Volumes, func(v core.Volume) bool { return v.Name == "kubernetes" })
	mounts := pod.Containers[0].VolumeMounts
	mount := slices.IndexFunc(mounts, func(m core.VolumeMount) bool { return m.Name == "kubernetes" })
	if volume < 0 || mount < 0 {
		t.Fatalf("the kubernetes volume is missing or not mounted: %v", pod)
	}
	sources := pod.Volumes[volume].Projected.Sources
	token := sources[0].ServiceAccountToken
	if token.Audience != "" {
		t.Errorf("got token audience %s, want none (the API server's default)", token.Audience)
	}
	if name := sources[1].ConfigMap.Name; name != "kube-root-ca.crt" { // present in every namespace
		t.Errorf("got CA certificate from ConfigMap %s, want kube-root-ca.crt", name)
	}
	dir := mounts[mount].MountPath
	return []string{dir + "/" + token.Path, dir + "/ca.crt"} // ca.crt is an entry in that ConfigMap
}

// TestSidecar checks the `signet token` sidecar example. The pod must be valid, both containers
// must run as the same user, and the service account token must have Signet as its audience.
func TestSidecar(t *testing.T) {
	text := doctest.Read(t, "docs/examples/kubernetes/sidecar.yaml").Text
	var pod core.Pod
	if err := yaml.UnmarshalStrict([]byte(text), &pod); err != nil {
		t.Fatalf("%v\n%s", err, text)
	}

	if len(pod.Spec.Containers) != 1 || len(pod.Spec.InitContainers) != 1 {
		t.Fatalf("want one container and one init container:\n%s", text)
	}
	checkPodSecurity(t, pod.Name, &pod.ObjectMeta, &pod.Spec)

	app, sidecar := pod.Spec.Containers[0], pod.Spec.InitContainers[0]
	if sidecar.RestartPolicy == nil || *sidecar.RestartPolicy != core.ContainerRestartPolicyAlways {
		t.Error("the sidecar is an ordinary init container, so the application never starts")
	}
	if probe := sidecar.StartupProbe; probe == nil || !slices.Contains(sidecar.Args, "--out="+probe.Exec.Command[3]) {
		t.Errorf("got startup probe %v, want one that checks the token's file", probe)
	}
	if app.VolumeMounts[0].Name != sidecar.VolumeMounts[0].Name {
		t.Error("the containers do not share the token volume")
	}
	if app.SecurityContext.RunAsUser != nil || sidecar.SecurityContext.RunAsUser != nil {
		t.Error("a container overrides runAsUser, so the application cannot read the token")
	}

	audience := pod.Spec.Volumes[1].Projected.Sources[0].ServiceAccountToken.Audience
	if !slices.Contains(sidecar.Args, "--issuer="+audience) {
		t.Errorf("got service account token audience %s, want the issuer in %q", audience, sidecar.Args)
	}
}
