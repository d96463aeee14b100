package main

import (
	"maps"
	"slices"
	"strings"
	"testing"

	apps "k8s.io/api/apps/v1"
	batch "k8s.io/api/batch/v1"
	core "k8s.io/api/core/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"signet/testutil/expect"
)

func renderUpgrade(t *testing.T, values map[string]any) objects {
	t.Helper()
	files, err := newFakeCluster(t).upgrade("signet", values)
	if err != nil {
		t.Fatal(err)
	}
	return decode(t, files)
}

// hooks returns the events of each hook in all, keyed by the hook's name and type.
func hooks(all objects) map[string]string {
	events := map[string]string{}
	for key, o := range all {
		if event, ok := o.GetAnnotations()["helm.sh/hook"]; ok {
			events[key] = event
		}
	}
	return events
}

// The job must read copies of the new files with the new image, and must not run before a
// rollback.
func TestUpgradeCheckReadsNewFiles(t *testing.T) {
	all := renderUpgrade(t, loadValues(t, "all", ""))
	want := map[string]string{
		"*v1.Job signet-check": "pre-upgrade", "*v1.ConfigMap signet-check": "pre-upgrade", "*v1.ConfigMap signet-check-clients": "pre-upgrade",
	}
	if got := hooks(all); !maps.Equal(got, want) {
		t.Errorf("got hooks %v, want %v", got, want)
	}

	template := find[*batch.Job](t, all, "signet-check").Spec.Template
	checkPodSecurity(t, "signet-check", &template.ObjectMeta, &template.Spec)
	originals := map[string]string{"config": "signet-auditor", "clients": "signet-clients"} // keyed by volume
	if len(template.Spec.Volumes) != len(originals) {
		t.Fatalf("got volumes %v, want only the configuration and the clients", template.Spec.Volumes)
	}

	sameText := func(a, b string) bool { return strings.TrimSpace(a) == strings.TrimSpace(b) }
	for _, volume := range template.Spec.Volumes {
		copied := find[*core.ConfigMap](t, all, volume.ConfigMap.Name)
		original := find[*core.ConfigMap](t, all, originals[volume.Name])
		if copied == original || !maps.EqualFunc(copied.Data, original.Data, sameText) {
			t.Errorf("the job reads %v from %s, want a copy of %v", copied.Data, copied.Name, original.Data)
		}
	}

	if got, want := template.Spec.Containers[0].Image, find[*apps.Deployment](t, all, "signet").Spec.Template.Spec.Containers[0].Image; got != want {
		t.Errorf("got image %s, want %s", got, want)
	}
	if selector := find[*core.Service](t, all, "signet").Spec.Selector; labels.SelectorFromSet(selector).Matches(labels.Set(template.Labels)) {
		t.Error("the Service selects the job's pod")
	}
}

// A replica would only stop the client of an invalid entry, but the upgrade must not deploy one.
func TestUpgradeCheckRejectsInvalidClients(t *testing.T) {
	const want = "serve --check --without-secrets --config /etc/signet/config/signet.yaml"
	running := &apps.Deployment{ObjectMeta: meta.ObjectMeta{Name: "signet"}}
	running.Spec.Template.Spec.Containers = []core.Container{{Name: "signet", Image: "signet:1"}}
	cluster := newFakeCluster(t, running)

	for name, values := range map[string]string{
		"same image": "image: {tag: '1'}",
		"new image":  "image: {tag: '2'}",
	} {
		t.Run(name, func(t *testing.T) {
			files, err := cluster.upgrade("signet", loadValues(t, "minimal", values))
			if err != nil {
				t.Fatal(err)
			}
			args := find[*batch.Job](t, decode(t, files), "signet-check").Spec.Template.Spec.Containers[0].Args
			expect.Equal(t, "the job's command", strings.Join(args, " "), want)
		})
	}
}

func TestUpgradeCheckIsOptional(t *testing.T) {
	for values, want := range map[string]bool{"upgradeCheck: {enabled: false}": false, "upgradeCheck: null": true} {
		if got := hooks(renderUpgrade(t, loadValues(t, "minimal", values))); (len(got) > 0) != want {
			t.Errorf("%s: got hooks %v", values, got)
		}
	}
	if got := hooks(renderObjects(t, "minimal", "")); len(got) > 0 {
		t.Errorf("`helm template` renders the hooks %v", got)
	}
}

// The job must be able to start wherever the replicas can, and must be able to finish.
func TestUpgradeCheckPod(t *testing.T) {
	template := find[*batch.Job](t, renderUpgrade(t, loadValues(t, "minimal", podValue(t))), "signet-check").Spec.Template
	pod := template.Spec
	if len(pod.Containers) != 1 {
		t.Fatalf("got %d containers, want 1", len(pod.Containers))
	}
	expect.Equal(t, "number of init containers", len(pod.InitContainers), 0)
	expect.Equal(t, "number of ports", len(pod.Containers[0].Ports), 0)
	expect.Equal(t, "number of volumes", len(pod.Volumes), 2)
	if template.Labels["sidecar.istio.io/inject"] != "false" || template.Annotations["example.com/team"] != "" {
		t.Errorf("got metadata %v, which may inject a sidecar", &template.ObjectMeta)
	}
	expect.Equal(t, "runAsUser", pod.SecurityContext.RunAsUser, nil)
	expect.Equal(t, "number of tolerations", len(pod.Tolerations), 1)
	expect.Equal(t, "number of environment variables", len(pod.Containers[0].Env), 1)
	pod = find[*batch.Job](t, renderUpgrade(t, loadValues(t, "all", "")), "signet-check").Spec.Template.Spec
	expect.Equal(t, "number of pull secrets", len(pod.ImagePullSecrets), 1)
	expect.Equal(t, "number of node selectors", len(pod.NodeSelector), 1)
	expect.Equal(t, "the job has an affinity", pod.Affinity != nil, true)
}

// Flux gives Helm no writer for hook logs, so Helm would panic when the hook fails.
func TestHooksDoNotRequestLogs(t *testing.T) {
	for key, o := range renderUpgrade(t, loadValues(t, "all", "")) {
		if policy, ok := o.GetAnnotations()["helm.sh/hook-output-log-policy"]; ok {
			t.Errorf("%s has the log policy %s", key, policy)
		}
	}
}

func TestUpgradeCheckPodMetadata(t *testing.T) {
	const pod = "pod: {metadata: {labels: {mesh: enabled}, annotations: {inject: always}}}\n"
	for check, want := range map[string]struct{ mesh, annotations string }{
		"null": {"enabled", "linkerd.io/inject=disabled"},
		"{podLabels: null, podAnnotations: null}":                       {"enabled", "linkerd.io/inject=disabled"},
		"{podAnnotations: {inject: 'false'}}":                           {"enabled", "inject=false,linkerd.io/inject=disabled"},
		"{podAnnotations: {linkerd.io/inject: enabled}}":                {"enabled", "linkerd.io/inject=enabled"},
		"{podLabels: {mesh: none, app.kubernetes.io/component: serve}}": {"none", "linkerd.io/inject=disabled"},
	} {
		got := find[*batch.Job](t, renderUpgrade(t, loadValues(t, "minimal", pod+"upgradeCheck: "+check)), "signet-check").Spec.Template
		wantLabels := labels.Set{"mesh": want.mesh, "sidecar.istio.io/inject": "false", "app.kubernetes.io/component": "check"}
		if !wantLabels.AsSelector().Matches(labels.Set(got.Labels)) || labels.Set(got.Annotations).String() != want.annotations {
			t.Errorf("%s: got labels %v and annotations %v, want %v and %s", check, got.Labels, got.Annotations, wantLabels, want.annotations)
		}
	}
	// Kubernetes accepts only strings.
	for _, name := range []string{"podLabels", "podAnnotations"} {
		_, err := newFakeCluster(t).upgrade("signet", loadValues(t, "minimal", "upgradeCheck: {"+name+": {inject: false}}"))
		wantError(t, err, name)
	}
}

func TestUpgradeCheckOmitsLargeClientFiles(t *testing.T) {
	values := loadValues(t, "minimal", "")
	values["clientFiles"] = map[string]any{"shop": strings.Repeat("# a comment\n", 50_000)}
	files := find[*core.ConfigMap](t, renderUpgrade(t, values), "signet-check-clients").Data
	if !maps.Equal(files, map[string]string{"clients.yaml": "clients: []"}) {
		t.Errorf("got files %q, want only an empty list of clients", slices.Collect(maps.Keys(files)))
	}
}

func TestUpgradeRequiresNewSecrets(t *testing.T) {
	const dir = "/etc/signet/secrets/"
	cluster := newFakeCluster(t,
		newConfigMap("signet-keeper", "redis:\n  password:\n    file: "+dir+"deleted/password\n"),
		&core.Secret{ObjectMeta: meta.ObjectMeta{Name: "redis"}, Data: map[string][]byte{"password": []byte("x")}},
	)
	for name, c := range map[string]struct{ file, values, wantErr string }{
		"existing key":              {file: "redis/password"},
		"unchanged reference":       {file: "deleted/password"},
		"missing key":               {file: "redis/pasword", wantErr: "no Secret redis with the key pasword"},
		"missing Secret":            {file: "reddis/password", wantErr: "no Secret reddis with the key password"},
		"checks disabled":           {file: "reddis/password", values: "upgradeCheck: {enabled: false}"},
		"own volume":                {file: "csi/password", values: "pod: {containers: [{name: signet, volumeMounts: [{name: csi, mountPath: " + dir + "csi}]}]}"},
		"volume with a longer name": {file: "csi/password", values: "pod: {containers: [{name: signet, volumeMounts: [{name: ca, mountPath: " + dir + "csi-ca}]}]}", wantErr: "no Secret csi "},
		"client's CA":               {file: "redis/password", values: "clients: [{id: a, certificates: [{ca_cert: " + dir + "missing/ca.crt}]}]"},
	} {
		t.Run(name, func(t *testing.T) {
			config := strings.Replace(requiredConfig, "redis: {", "redis: {password: {file: "+dir+c.file+"}, ", 1)
			_, err := cluster.upgrade("signet", loadValues(t, "minimal", config+c.values))
			wantError(t, err, c.wantErr)
		})
	}
}
