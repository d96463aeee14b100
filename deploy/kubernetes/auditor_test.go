package main

import (
	"path"
	"reflect"
	"slices"
	"strings"
	"testing"

	"helm.sh/helm/v4/pkg/chart"
	"helm.sh/helm/v4/pkg/chart/common"
	"helm.sh/helm/v4/pkg/chart/v2/loader"
	"helm.sh/helm/v4/pkg/engine"
	batch "k8s.io/api/batch/v1"
	core "k8s.io/api/core/v1"

	"signet/config"
	"signet/testutil"
	"signet/testutil/expect"
)

const (
	kubernetesAuditor = "config: {auditor: {vault: {auth: {method: kubernetes, role: nightly}}}}"
	appRoleAuditor    = `config: {auditor: {vault: {auth: {method: approle,
  role_id: {file: /etc/signet/secrets/nightly/role_id}, secret_id: {file: /etc/signet/secrets/nightly/secret_id}}}}}`
)

// minimalJob enables the nightly job, apart from the setting in jobResults.
const (
	minimalJob = `reconcile:
  flags: [--vault-log=/logs/vault, --records=/logs/signet]
  pod:
    volumes: [{name: results, persistentVolumeClaim: {claimName: results}}]
    containers: [{name: signet, volumeMounts: [{name: results, mountPath: /results}]}]
`
	jobResults = "auditor: {results: /results}"
)

// jobValues returns minimal values that enable the nightly job. It merges each override as Helm
// merges values files.
func jobValues(t *testing.T, overrides ...string) map[string]any {
	t.Helper()
	values := loadValues(t, "minimal", minimalJob)
	for _, text := range append([]string{"config: {" + jobResults + "}"}, overrides...) {
		values = loader.MergeMaps(values, parseYAML[map[string]any](t, text))
	}
	return values
}

func renderJob(t *testing.T, overrides ...string) (objects, *core.PodSpec) {
	t.Helper()
	files, err := render(jobValues(t, overrides...))
	if err != nil {
		t.Fatal(err)
	}
	all := decode(t, files)
	return all, &find[*batch.CronJob](t, all, "signet-audit-reconcile").Spec.JobTemplate.Spec.Template.Spec
}

// mountAt returns the only mount at dir in the pod's first container, and its volume.
func mountAt(t *testing.T, pod *core.PodSpec, dir string) (core.VolumeMount, core.Volume) {
	t.Helper()
	mounts := slices.DeleteFunc(slices.Clone(pod.Containers[0].VolumeMounts), func(m core.VolumeMount) bool { return path.Clean(m.MountPath) != dir })
	if len(mounts) != 1 {
		t.Fatalf("got mounts %v at %s, want one", mounts, dir)
	}
	volumes := slices.DeleteFunc(slices.Clone(pod.Volumes), func(v core.Volume) bool { return v.Name != mounts[0].Name })
	if len(volumes) != 1 {
		t.Fatalf("got volumes %v for %s, want one", volumes, dir)
	}
	return mounts[0], volumes[0]
}

func TestJobCanSortInTmp(t *testing.T) {
	claim := func(name, dir string) string {
		return "pod: {volumes: [{name: " + name + ", persistentVolumeClaim: {claimName: own}}, {name: results, nfs: {server: a, path: /}}], " +
			"containers: [{name: signet, volumeMounts: [{name: " + name + ", mountPath: " + dir + "}, {name: results, mountPath: /results}]}]}"
	}

	for name, c := range map[string]struct {
		values  string
		wantOwn bool
	}{
		"default":               {"", false},
		"own volume":            {"reconcile: {" + claim("scratch", "/tmp") + "}", true},
		"trailing slash":        {"reconcile: {" + claim("tmp", "/tmp/") + "}", true},
		"own volume in any pod": {claim("scratch", "/tmp"), true},
		"volume below /tmp":     {"reconcile: {" + claim("tmp", "/tmp/logs") + "}", false},
	} {
		t.Run(name, func(t *testing.T) {
			_, pod := renderJob(t, c.values)
			mount, volume := mountAt(t, pod, "/tmp")
			expect.Equal(t, "/tmp is read-only", mount.ReadOnly, false)
			expect.Equal(t, "/tmp is a claim", volume.PersistentVolumeClaim != nil, c.wantOwn)
			expect.Equal(t, "/tmp is an emptyDir", volume.EmptyDir != nil, !c.wantOwn)
			if got := pod.Containers[0].Resources.Limits.Memory().String(); got != "256Mi" {
				t.Errorf("got a memory limit of %s, want 256Mi, for which users have set their quotas", got)
			}
		})
	}
}

func TestJobServiceAccount(t *testing.T) {
	const shared, own = "pod: {serviceAccountName: shared}", "reconcile: {pod: {serviceAccountName: own}}"
	for name, c := range map[string]struct {
		values []string
		want   string
	}{
		"no login":              {[]string{shared}, "signet-auditor"},
		"no login, own account": {[]string{own}, "own"},
		"auditor":               {[]string{kubernetesAuditor, shared}, "signet-auditor"},
		"auditor, own account":  {[]string{kubernetesAuditor, own}, "own"},
	} {
		t.Run(name, func(t *testing.T) {
			all, pod := renderJob(t, c.values...)
			created := all["*v1.ServiceAccount signet-auditor"] != nil
			if pod.ServiceAccountName != c.want || created != (c.want == "signet-auditor") {
				t.Errorf("got account %q (signet-auditor created: %t), want %q", pod.ServiceAccountName, created, c.want)
			}
		})
	}
}

func TestOnlyJobReceivesAuditorCredentials(t *testing.T) {
	before, _ := renderJob(t)
	after, pod := renderJob(t, appRoleAuditor)
	for key, o := range before {
		if _, job := o.(*batch.CronJob); !job && key != "*v1.ConfigMap signet-auditor" {
			expect.Equal(t, key+" with config.auditor", after[key], o)
		}
	}
	mountAt(t, pod, "/etc/signet/secrets/nightly")
	_, volume := mountAt(t, pod, "/etc/signet/config")
	text := find[*core.ConfigMap](t, after, volume.ConfigMap.Name).Data["signet.yaml"]
	cfg, err := config.Load(testutil.TempFile(t, "signet.yaml", text))
	if err != nil {
		t.Fatalf("%v\n%s", err, text)
	}
	expect.Equal(t, "the job's configuration has an auditor", cfg.Auditor != nil, true)
	expect.Equal(t, "the job's configuration has a keeper", cfg.Keeper != nil, true)
}

func TestJobReceivesAuditorSettings(t *testing.T) {
	for values, want := range map[string]config.Auditor{
		"replicas: [a, b]":           {Replicas: []string{"a", "b"}},
		"roles: [custom]":            {Roles: []string{"custom"}},
		`seen: ["/api/*", /gateway]`: {Seen: []string{"/api/*", "/gateway"}},
	} {
		t.Run(values, func(t *testing.T) {
			want.Results = "/results"
			if got := jobConfig(t, "config: {auditor: {"+values+"}}").Auditor; !reflect.DeepEqual(got, &want) {
				t.Errorf("got %+v, want %+v", got, &want)
			}
		})
	}
}

// The audit would report a ring that only the replicas know.
func TestJobReceivesNewRing(t *testing.T) {
	cfg := jobConfig(t, kubernetesAuditor, "config: {rings: [{name: old}, {name: new, algorithm: ES384}]}")
	if got, want := cfg.RingNames(), []string{"old", "new"}; !slices.Equal(got, want) {
		t.Errorf("got rings %q, want %q", got, want)
	}
}

const extraRing = "reconcile: {extraRings: [{name: old, algorithm: RS256, rsa_bits: 3072}]}"

func TestOnlyJobReceivesExtraRings(t *testing.T) {
	for name, c := range map[string]struct {
		values string
		want   []string
	}{
		"default ring": {want: []string{"signet-es256", "old"}},
		"listed ring":  {values: "config: {rings: [{name: new}]}", want: []string{"new", "old"}},
		"auditor":      {values: kubernetesAuditor, want: []string{"signet-es256", "old"}},
	} {
		t.Run(name, func(t *testing.T) {
			before, podBefore := renderJob(t, c.values)
			after, pod := renderJob(t, c.values, extraRing)
			cfg := jobConfig(t, c.values, extraRing)

			if !slices.Equal(cfg.RingNames(), c.want) {
				t.Fatalf("the job has the rings %q, want %q", cfg.RingNames(), c.want)
			}
			expect.Equal(t, "the extra ring's size", cfg.Rings[1].RSABits, 3072)
			expect.Equal(t, "the job's service account", pod.ServiceAccountName, podBefore.ServiceAccountName)
			for key, o := range after {
				if _, job := o.(*batch.CronJob); !job && key != "*v1.ConfigMap signet-auditor" {
					expect.Equal(t, key, o, before[key])
				}
			}
		})
	}
}

// Signet would reject the job's configuration, but not until the next night.
func TestBadExtraRings(t *testing.T) {
	for values, want := range map[string]string{
		"[{name: signet-es256}]":     "the key ring signet-es256 twice",
		"[{name: old}, {name: old}]": "the key ring old twice",
		"[{algorithm: ES384}]":       "missing property 'name'",
		"[old]":                      "'/reconcile/extraRings/0'",
	} {
		t.Run(values, func(t *testing.T) {
			_, err := render(jobValues(t, "reconcile: {extraRings: "+values+"}"))
			wantError(t, err, want)
		})
	}
}

// jobConfig returns the configuration that the nightly job mounts.
func jobConfig(t *testing.T, overrides ...string) *config.Config {
	t.Helper()
	all, pod := renderJob(t, overrides...)
	_, volume := mountAt(t, pod, "/etc/signet/config")
	cfg, err := config.Parse("signet.yaml", []byte(find[*core.ConfigMap](t, all, volume.ConfigMap.Name).Data["signet.yaml"]))
	if err != nil {
		t.Fatal(err)
	}
	return cfg
}

func TestAuditorCannotShareSecret(t *testing.T) {
	for name, values := range map[string]string{
		"config":  "config: {redis: {password: {file: /etc/signet/secrets/nightly/redis}}}",
		"clients": "clients: {issuers: [{name: a, jwks: {file: /etc/signet/secrets/nightly/jwks}}]}",
	} {
		t.Run(name, func(t *testing.T) {
			_, err := render(jobValues(t, appRoleAuditor, values))
			wantError(t, err, "shares the Secret nightly")
		})
	}
}

// The auditor's files may come from a volume in reconcile.pod instead of a Secret.
func TestUpgradeDoesNotRequireAuditorSecret(t *testing.T) {
	running, _ := renderJob(t, appRoleAuditor)
	cluster := newFakeCluster(t, find[*core.ConfigMap](t, running, "signet-keeper"))
	_, err := cluster.upgrade("signet", jobValues(t, appRoleAuditor))
	wantError(t, err, "")
}

func TestNotes(t *testing.T) {
	const tenant = "config: {vault: {namespace: org/team/}}"

	for name, c := range map[string]struct{ values, want []string }{
		"no auditor": {nil, []string{"kubectl -n signet exec deploy/prod -- /signet check --config /etc/signet/config/signet.yaml"}},
		"own rings":  {nil, []string{"get configmap prod-keeper "}},
		"extra ring": {[]string{extraRing}, []string{"get configmap prod-auditor "}}, // `vault init` needs every ring
		"AppRole":    {[]string{appRoleAuditor}, nil},
		"suspended":  {[]string{"reconcile: {suspend: true}"}, []string{"audit is suspended"}},
		"unchecked":  {[]string{datedLogs, "reconcile: {suspend: true}"}, []string{"audit.sh check` passes"}},
		"auditor": {
			[]string{kubernetesAuditor},
			[]string{"vault write auth/kubernetes/role/nightly ", "namespaces=signet ", "names=prod-auditor ", "audience=vault token_policies=signet-auditor "},
		},
		"own names": {
			[]string{kubernetesAuditor, "config: {name: sales, auditor: {vault: {auth: {mount: east}}}}\nreconcile: {pod: {serviceAccountName: own}}"},
			[]string{"auth/east/role/nightly ", "names=own ", "token_policies=sales-auditor "},
		},
		"tenant": {
			[]string{kubernetesAuditor, tenant},
			[]string{"vault write -namespace=org/team auth/kubernetes/role/", "token_policies=signet-auditor "},
		},
		"tenant from a variable": {
			[]string{kubernetesAuditor, "config: {vault: {namespace: {env: TEAM}}}"},
			[]string{"vault write -namespace=$TEAM auth/kubernetes/role/"},
		},
		"tenant with a login in the root namespace": {
			[]string{kubernetesAuditor, tenant, "config: {auditor: {vault: {namespace: /}}}"},
			[]string{"vault write -namespace=/ auth/kubernetes/role/", "token_policies=signet-auditor-team "},
		},
	} {
		t.Run(name, func(t *testing.T) {
			var notes string
			keepNotes := func(signet chart.Charter, values common.Values) (map[string]string, error) {
				files, err := engine.Render(signet, values)
				notes = files["signet/templates/NOTES.txt"]
				return files, err
			}

			if _, err := renderRelease(common.ReleaseOptions{Name: "prod"}, jobValues(t, c.values...), keepNotes); err != nil {
				t.Fatal(err)
			}
			if got, want := strings.Contains(notes, "/role/"), slices.Contains(c.values, kubernetesAuditor); got != want {
				t.Errorf("the notes create a role: got %t, want %t", got, want)
			}
			for _, want := range c.want {
				if !strings.Contains(notes, want) {
					t.Errorf("the notes lack %q:\n%s", want, notes)
				}
			}
		})
	}
}
