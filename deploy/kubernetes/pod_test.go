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

	"signet/testutil/filetest"
)

// podPatch is a patch for the pods of both Deployments. It sets, replaces and removes fields. It adds
// items to lists, and changes items that the lists have already.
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

// TestPod gives the chart podPatch as the value pod. The pods must be the same as if Kubernetes had
// applied the patch to those that the chart renders without it.
func TestPod(t *testing.T) {
	patchJSON, err := yaml.YAMLToJSON([]byte(podPatch))
	if err != nil {
		t.Fatal(err)
	}
	unpatched := renderObjects(t, "least", "")
	patched := renderObjects(t, "least", podValue(t))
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
			t.Errorf("%s: the first container is %s, want signet, whose log `kubectl logs` shows", name, first)
		}
		sortLists(&got.Spec)
		sortLists(&want.Spec)
		if !equality.Semantic.DeepEqual(got, want) {
			t.Errorf("%s:\n%v\nwant\n%v", name, &got, &want)
		}
	}
}

// podValue returns podPatch as chart values. The value pod has the fields of the patch's spec, and
// also the field metadata.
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

// sortLists sorts the lists of a pod whose order has no meaning, so that pods can be compared.
func sortLists(pod *core.PodSpec) {
	slices.SortFunc(pod.Containers, func(a, b core.Container) int { return strings.Compare(a.Name, b.Name) })
	slices.SortFunc(pod.Volumes, func(a, b core.Volume) int { return strings.Compare(a.Name, b.Name) })
	slices.SortFunc(pod.TopologySpreadConstraints, func(a, b core.TopologySpreadConstraint) int {
		return strings.Compare(a.TopologyKey, b.TopologyKey)
	})
	for _, container := range pod.Containers {
		slices.SortFunc(container.Ports, func(a, b core.ContainerPort) int { return int(a.ContainerPort - b.ContainerPort) })
		slices.SortFunc(container.VolumeMounts, func(a, b core.VolumeMount) int { return strings.Compare(a.MountPath, b.MountPath) })
	}
}

// TestServiceAccounts renders the chart with the clients of docs/kubernetes.md, which authenticate
// with the tokens of their service accounts. To verify these tokens a replica reads the cluster's
// keys from the API server. So the replicas, but not the keeper, must have the two files that the
// issuer's entry names: a token for the API server, and its CA certificate.
func TestServiceAccounts(t *testing.T) {
	manual := string(filetest.Read(t, "../../docs/kubernetes.md"))
	_, clientsValue, _ := strings.Cut(manual, "```yaml\nclients:\n")
	clientsValue, _, _ = strings.Cut(clientsValue, "```")
	all := renderObjects(t, "least", "clients:\n"+clientsValue)
	replicas := find[*apps.Deployment](t, all, "signet")
	keeper := find[*apps.Deployment](t, all, "signet-keeper")
	checkPod(t, all, keeper, nil) // reports a volume that the keeper does not need

	registry := openClients(t, all, loadConfig(t, all, replicas))
	if registry.Len() != 1 {
		t.Errorf("there are %d clients, want 1", registry.Len())
	}
	issuers := registry.Issuers("https://kubernetes.default.svc.cluster.local")
	if len(issuers) != 1 {
		t.Fatalf("the cluster is %d issuers, want 1", len(issuers))
	}
	want := []string{issuers[0].Keys.TokenFile, issuers[0].Keys.CACert}
	if got := apiServerFiles(t, &replicas.Spec.Template.Spec); !slices.Equal(got, want) {
		t.Errorf("the replicas have the files %v, want %v", got, want)
	}
}

// apiServerFiles returns the paths in the volume kubernetes of a pod: that of a token for the API
// server, and that of its CA certificate.
func apiServerFiles(t *testing.T, pod *core.PodSpec) []string {
	t.Helper()
	volume := slices.IndexFunc(pod.Volumes, func(v core.Volume) bool { return v.Name == "kubernetes" })
	mounts := pod.Containers[0].VolumeMounts
	mount := slices.IndexFunc(mounts, func(m core.VolumeMount) bool { return m.Name == "kubernetes" })
	if volume < 0 || mount < 0 {
		t.Fatalf("there is no volume kubernetes, or it is not mounted: %v", pod)
	}
	sources := pod.Volumes[volume].Projected.Sources
	token := sources[0].ServiceAccountToken
	if token.Audience != "" {
		t.Errorf("the token is for %s, want no audience: then it is for the API server", token.Audience)
	}
	if name := sources[1].ConfigMap.Name; name != "kube-root-ca.crt" { // Kubernetes puts it into each namespace
		t.Errorf("the CA certificate is from the ConfigMap %s, want kube-root-ca.crt", name)
	}
	dir := mounts[mount].MountPath
	return []string{dir + "/" + token.Path, dir + "/ca.crt"} // ca.crt is the key in that ConfigMap
}

// TestSidecar checks the pod of docs/kubernetes.md, in which a sidecar runs `signet token` and a
// program reads the token from a shared volume. Kubernetes must accept the pod, both containers
// must run as the same user, and the service account's token must be for Signet.
func TestSidecar(t *testing.T) {
	manual := string(filetest.Read(t, "../../docs/kubernetes.md"))
	const firstLines = "apiVersion: v1\nkind: Pod\n"
	_, text, _ := strings.Cut(manual, "```yaml\n"+firstLines)
	text, _, _ = strings.Cut(text, "```")
	var pod core.Pod
	if err := yaml.UnmarshalStrict([]byte(firstLines+text), &pod); err != nil {
		t.Fatalf("%v\n%s", err, text)
	}
	if len(pod.Spec.Containers) != 2 {
		t.Fatalf("the pod has %d containers, want 2:\n%s", len(pod.Spec.Containers), text)
	}
	checkPodSecurity(t, pod.Name, &pod.ObjectMeta, &pod.Spec)
	program, sidecar := pod.Spec.Containers[0], pod.Spec.Containers[1]
	if program.VolumeMounts[0].Name != sidecar.VolumeMounts[0].Name {
		t.Error("the containers do not share the volume with the token")
	}
	if program.SecurityContext.RunAsUser != nil || sidecar.SecurityContext.RunAsUser != nil {
		t.Error("a container has a user of its own, so the program cannot read the token")
	}
	audience := pod.Spec.Volumes[1].Projected.Sources[0].ServiceAccountToken.Audience
	if !slices.Contains(sidecar.Args, "--issuer="+audience) {
		t.Errorf("the service account's token is for %s, want the issuer in %q", audience, sidecar.Args)
	}
}
