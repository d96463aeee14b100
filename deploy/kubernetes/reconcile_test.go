package main

import (
	"slices"
	"strings"
	"testing"

	"helm.sh/helm/v4/pkg/engine"
	apps "k8s.io/api/apps/v1"
	batch "k8s.io/api/batch/v1"
	core "k8s.io/api/core/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"signet/testutil/filetest"
)

// TestReconcile checks the CronJob that runs `signet audit reconcile` every night. This command
// compares Vault's audit log with Signet's issuance records. The job must run the same command as
// the systemd unit of the packages, and must mount the volume that has the logs. It must not get
// the credentials with which Signet logs in to Vault and Redis.
func TestReconcile(t *testing.T) {
	all := renderObjects(t, "all", "")
	job := find[*batch.CronJob](t, all, "signet-audit-reconcile")
	template := job.Spec.JobTemplate.Spec.Template
	pod := &template.Spec
	signet := &pod.Containers[0]
	checkPodSecurity(t, job.Name, &template.ObjectMeta, pod)

	// The last two arguments come from the value reconcile.flags. The systemd unit has the variable
	// $FLAGS in their place.
	args := signet.Args[:len(signet.Args)-2]
	command := "ExecStart=/usr/bin/signet " + strings.Join(args, " ") + " $FLAGS\n"
	command = strings.Replace(command, "/etc/signet/config/", "/etc/signet/", 1)
	if unit := filetest.Read(t, "../package/signet-audit-reconcile.service"); !strings.Contains(string(unit), command) {
		t.Errorf("the job runs %q\nand the unit is\n%s", signet.Args, unit)
	}

	if len(signet.Ports) > 0 || signet.LivenessProbe != nil {
		t.Errorf("the job has ports or a probe, though it serves nothing: %v", signet)
	}
	if pod.RestartPolicy != core.RestartPolicyNever {
		t.Errorf("the restart policy is %s, want Never", pod.RestartPolicy)
	}
	if pod.PriorityClassName != "high" {
		t.Errorf("the priority class is %q, want that of the value pod", pod.PriorityClassName)
	}
	isSecret := func(volume core.Volume) bool { return volume.Secret != nil }
	if pod.ServiceAccountName != "" || slices.ContainsFunc(pod.Volumes, isSecret) {
		t.Errorf("the job has the service account %q and the volumes %v, want no login of Signet", pod.ServiceAccountName, pod.Volumes)
	}
	logs := pod.Volumes[len(pod.Volumes)-1]
	if logs.PersistentVolumeClaim == nil || signet.VolumeMounts[len(signet.VolumeMounts)-1].Name != logs.Name {
		t.Errorf("the job does not mount the logs: %v", pod.Volumes)
	}
	for _, d := range allOf[*apps.Deployment](all) {
		selector, err := meta.LabelSelectorAsSelector(d.Spec.Selector)
		if err != nil {
			t.Fatal(err)
		}
		if selector.Matches(labels.Set(template.Labels)) {
			t.Errorf("the Deployment %s selects the pod of the job", d.Name)
		}
		isLogs := func(volume core.Volume) bool { return volume.Name == logs.Name }
		if slices.ContainsFunc(d.Spec.Template.Spec.Volumes, isLogs) {
			t.Errorf("the Deployment %s has the volume with the logs, which is only for the job", d.Name)
		}
	}
}

// TestReconcileNeedsLogs checks that there is no CronJob if the values do not say where the logs
// are.
func TestReconcileNeedsLogs(t *testing.T) {
	if jobs := allOf[*batch.CronJob](renderObjects(t, "least", "reconcile: {schedule: 0 4 * * *}")); len(jobs) > 0 {
		t.Errorf("there is a CronJob %s, which has no logs to read", jobs[0].Name)
	}
}

// TestReconcileName checks the name of the CronJob for releases with long names. Kubernetes accepts
// at most 52 characters, so the chart replaces the end of a long release name by a hash. The end of
// the job's name must stay, because the alerts find the job by it. Two releases must not get the
// same job name.
func TestReconcileName(t *testing.T) {
	const longest = 52 // ValidateCronJobCreate in pkg/apis/batch/validation of Kubernetes
	for release, want := range map[string]string{
		"signet":                                    "signet-audit-reconcile",
		"signet-production-eu-central-1-sales":      "signet-production-eu-central-1-sales-audit-reconcile",
		"signet-production-eu-central-1-payments":   "signet-production-eu-centra-a17735d3-audit-reconcile",
		"signet-production-eu-central-1-payments-2": "signet-production-eu-centra-06c86d48-audit-reconcile",
	} {
		files, err := renderRelease(release, valuesOf(t, "all", ""), engine.Render)
		if err != nil {
			t.Fatal(err)
		}
		job := allOf[*batch.CronJob](decode(t, files))[0]
		if job.Name != want || len(job.Name) > longest {
			t.Errorf("release %s: the job has the name %s, want %s", release, job.Name, want)
		}
	}
}
