package main

import (
	"slices"
	"strings"
	"testing"

	"helm.sh/helm/v4/pkg/chart/common"
	"helm.sh/helm/v4/pkg/engine"
	apps "k8s.io/api/apps/v1"
	batch "k8s.io/api/batch/v1"
	core "k8s.io/api/core/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"signet/testutil"
	"signet/testutil/doctest"
)

// TestReconcile checks that the nightly CronJob runs the same command as the systemd unit,
// that it mounts the logs, and that it does not have Signet's Vault or Redis credentials.
func TestReconcile(t *testing.T) {
	all := renderObjects(t, "all", "")
	job := find[*batch.CronJob](t, all, "signet-audit-reconcile")
	template := job.Spec.JobTemplate.Spec.Template
	pod := &template.Spec
	signet := &pod.Containers[0]
	checkPodSecurity(t, job.Name, &template.ObjectMeta, pod)

	// The last two arguments come from reconcile.flags, which corresponds to $FLAGS in the
	// systemd unit.
	args := signet.Args[:len(signet.Args)-2]
	command := strings.Replace(strings.Join(args[1:], " "), " --config /etc/signet/config/signet.yaml", "", 1)
	if unit := testutil.ReadFile(t, "../package/signet-audit-reconcile.service"); !strings.Contains(string(unit), "signet audit "+command+" --config ") {
		t.Errorf("job arguments %q do not match the systemd unit:\n%s", signet.Args, unit)
	}

	if len(signet.Ports) > 0 || signet.LivenessProbe != nil {
		t.Errorf("job has unexpected ports or probes: %v", signet)
	}
	if pod.RestartPolicy != core.RestartPolicyNever {
		t.Errorf("got restart policy %s, want Never", pod.RestartPolicy)
	}
	if pod.PriorityClassName != "high" {
		t.Errorf("got priority class %q, want high (set under pod in the Helm values)", pod.PriorityClassName)
	}
	isSecret := func(volume core.Volume) bool { return volume.Secret != nil }
	if pod.ServiceAccountName != "signet-auditor" || slices.ContainsFunc(pod.Volumes, isSecret) {
		t.Errorf("job has service account %q and volumes %v, want none of Signet's credentials", pod.ServiceAccountName, pod.Volumes)
	}
	logs := pod.Volumes[len(pod.Volumes)-1]
	if logs.PersistentVolumeClaim == nil || signet.VolumeMounts[len(signet.VolumeMounts)-1].Name != logs.Name {
		t.Errorf("the job does not mount the logs: %v", pod.Volumes)
	}
	for _, d := range findAll[*apps.Deployment](all) {
		selector, err := meta.LabelSelectorAsSelector(d.Spec.Selector)
		if err != nil {
			t.Fatal(err)
		}
		if selector.Matches(labels.Set(template.Labels)) {
			t.Errorf("Deployment %s selects the job's pod", d.Name)
		}
		isLogs := func(volume core.Volume) bool { return volume.Name == logs.Name }
		if slices.ContainsFunc(d.Spec.Template.Spec.Volumes, isLogs) {
			t.Errorf("Deployment %s has the job's log volume", d.Name)
		}
	}
}

// The replicas' variables may hold their credentials, so reconcile.pod must be able to drop them.
func TestReconcileEnvReplacesPodEnv(t *testing.T) {
	_, pod := renderJob(t, `
pod: {containers: [{name: signet, env: [{name: REDIS_PASSWORD, value: a}]}]}
reconcile: {pod: {containers: [{name: signet, env: [{name: VAULT_TOKEN, value: b}], volumeMounts: [{name: results, mountPath: /results}]}]}}`)
	got := pod.Containers[0].Env
	if want := []core.EnvVar{{Name: "VAULT_TOKEN", Value: "b"}}; !slices.Equal(got, want) {
		t.Errorf("got variables %v, want %v", got, want)
	}
}

func TestReconcileDisabledWithoutFlags(t *testing.T) {
	if jobs := findAll[*batch.CronJob](renderObjects(t, "minimal", "reconcile: {schedule: 0 4 * * *}")); len(jobs) > 0 {
		t.Errorf("CronJob %s was rendered without reconcile.flags", jobs[0].Name)
	}
}

// TestReconcileName checks that long release names are shortened with a hash to fit the
// length limit for CronJob names. Names must stay unique and keep the suffix that the
// alerts match on.
func TestReconcileName(t *testing.T) {
	const maxLen = 52 // see ValidateCronJobCreate in Kubernetes' pkg/apis/batch/validation
	for release, want := range map[string]string{
		"signet":                                    "signet-audit-reconcile",
		"signet-production-eu-central-1-sales":      "signet-production-eu-central-1-sales-audit-reconcile",
		"signet-production-eu-central-1-payments":   "signet-production-eu-centra-a17735d3-audit-reconcile",
		"signet-production-eu-central-1-payments-2": "signet-production-eu-centra-06c86d48-audit-reconcile",
	} {
		files, err := renderRelease(common.ReleaseOptions{Name: release}, loadValues(t, "all", ""), engine.Render)
		if err != nil {
			t.Fatal(err)
		}
		job := findAll[*batch.CronJob](decode(t, files))[0]
		if job.Name != want || len(job.Name) > maxLen {
			t.Errorf("release %s: got job name %s, want %s", release, job.Name, want)
		}
	}
}

const (
	datedLogs  = `config: {auditor: {vault_log: "/logs/%Y%m%d/vault", records: "/logs/%Y%m%d/signet", results: /results}}`
	auditSince = "config: {auditor: {since: 2026-11-15T10:01:00Z}}"
	noJobFlags = "reconcile: {flags: []}"
)

func TestJobCommandAndMemory(t *testing.T) {
	const days = "audit days --config /etc/signet/config/signet.yaml"
	for name, c := range map[string]struct {
		values      []string
		args, limit string
	}{
		"only flags":              {nil, days + " --vault-log=/logs/vault --records=/logs/signet", "256Mi"},
		"dated logs":              {[]string{datedLogs, noJobFlags}, days, "512Mi"},
		"since":                   {[]string{datedLogs, auditSince, "reconcile: {flags: [--all]}"}, days + " --all", "512Mi"},
		"results below the mount": {[]string{datedLogs, noJobFlags, "config: {auditor: {results: /results/days/}}"}, days, "512Mi"},
	} {
		t.Run(name, func(t *testing.T) {
			_, pod := renderJob(t, c.values...)
			signet := pod.Containers[0]
			if args, limit := strings.Join(signet.Args, " "), signet.Resources.Limits.Memory().String(); args != c.args || limit != c.limit {
				t.Errorf("got %q with %s, want %q with %s", args, limit, c.args, c.limit)
			}
		})
	}
}

func TestJobThatCannotRunIsRejected(t *testing.T) {
	const nowhere = "nowhere to keep its results"
	results := func(dir string) []string { return []string{"config: {auditor: {results: '" + dir + "'}}"} }
	volume := func(source string) []string {
		return []string{"reconcile: {pod: {volumes: [{name: results" + source + "}]}}"}
	}
	mounts := func(list string) []string {
		return []string{"reconcile: {pod: {containers: [{name: signet, volumeMounts: [" + list + "]}]}}"}
	}

	for name, c := range map[string]struct {
		values []string
		want   string
	}{
		"only since":        {[]string{auditSince, noJobFlags}, "needs both logs"},
		"no records":        {[]string{"reconcile: {flags: [--vault-log, a]}"}, "add --records to"},
		"--since":           {[]string{datedLogs, "reconcile: {flags: [--since=2d]}"}, "remove --since=2d from"},
		"no results":        {results(""), nowhere},
		"no mount":          {results("/results2"), nowhere},
		"relative":          {results("results"), nowhere},
		"/tmp":              {results("/tmp/results"), nowhere},
		"emptyDir":          {volume(", emptyDir: {}"), nowhere},
		"hostPath":          {volume(", hostPath: {path: /results}"), nowhere},
		"no source":         {volume(""), nowhere},
		"inline CSI volume": {volume(", csi: {driver: a}"), nowhere},
		"read-only NFS":     {volume(", nfs: {server: a, path: /, readOnly: true}"), nowhere},
		"read-only claim":   {volume(", persistentVolumeClaim: {claimName: a, readOnly: true}"), nowhere},
		"read-only mount":   {mounts("{name: results, mountPath: /results, readOnly: true}"), nowhere},
		"read-only inside":  {append(results("/results/a"), mounts("{name: results, mountPath: /results/a, readOnly: true}, {name: results, mountPath: /results}")...), nowhere},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := render(jobValues(t, c.values...))
			wantError(t, err, c.want)
		})
	}
}

func TestJobForPathsWithoutDates(t *testing.T) {
	_, pod := renderJob(t, doctest.Read(t, "docs/audit/shipping.md").BlockWith(t, "\nreconcile:"))
	mountAt(t, pod, "/logs")
}
