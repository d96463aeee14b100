package main

import (
	"maps"
	"path"
	"slices"
	"strings"
	"testing"

	monitoring "github.com/prometheus-operator/prometheus-operator/pkg/apis/monitoring/v1"
	"helm.sh/helm/v4/pkg/chart/common"
	"helm.sh/helm/v4/pkg/engine"
	apps "k8s.io/api/apps/v1"
	batch "k8s.io/api/batch/v1"
	core "k8s.io/api/core/v1"
	networking "k8s.io/api/networking/v1"
	disruption "k8s.io/api/policy/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"signet/testutil/doctest"
	"signet/testutil/expect"
)

const withWatch = "reconcile: {watch: true}"

// renderWatch enables the watch, and returns the pod templates of the watch and of the nightly job.
func renderWatch(t *testing.T, overrides ...string) (all objects, watch, job *core.PodTemplateSpec) {
	t.Helper()
	all, _ = renderJob(t, append([]string{withWatch}, overrides...)...)
	return all, &find[*apps.Deployment](t, all, "signet-audit-watch").Spec.Template,
		&find[*batch.CronJob](t, all, "signet-audit-reconcile").Spec.JobTemplate.Spec.Template
}

func selects(t *testing.T, selector *meta.LabelSelector, set map[string]string) bool {
	t.Helper()
	parsed, err := meta.LabelSelectorAsSelector(selector)
	if err != nil {
		t.Fatal(err)
	}
	return parsed.Matches(labels.Set(set))
}

func TestWatchIsOptional(t *testing.T) {
	const monitored = "serviceMonitor: {enabled: true}"
	before, job := renderJob(t, datedLogs, kubernetesAuditor, monitored)
	expect.Equal(t, "the job's affinity without the watch", job.Affinity, nil)

	after, _, _ := renderWatch(t, datedLogs, kubernetesAuditor, monitored)
	for key, o := range before {
		switch o.(type) {
		case *batch.CronJob, *networking.NetworkPolicy:
		default:
			expect.Equal(t, key+" with the watch", after[key], o)
		}
		delete(after, key)
	}
	expect.Equal(t, "the added objects", slices.Sorted(maps.Keys(after)),
		[]string{"*v1.Deployment signet-audit-watch", "*v1.Service signet-audit-watch", "*v1.ServiceMonitor signet-audit-watch"})
}

func TestWatchThatCannotRunIsRejected(t *testing.T) {
	for values, want := range map[string]string{
		noJobFlags:                    "needs both logs",
		"reconcile: {watch: 'false'}": "'/reconcile/watch'",
		"reconcile: {pod: {affinity: {podAffinity: {requiredDuringSchedulingIgnoredDuringExecution: [{topologyKey: zone}]}}}}": "topologyKey kubernetes.io/hostname",
	} {
		_, err := render(jobValues(t, withWatch, values))
		wantError(t, err, want)
	}
}

func TestWatchHasJobsLoginAndFiles(t *testing.T) {
	for name, values := range map[string]string{
		"example":  exampleFile(t, "values.yaml"),
		"AppRole":  appRoleAuditor,
		"tenant":   doctest.Read(t, "docs/deploy/shared-vault.md").Code(t, "On Kubernetes", 0),
		"deadline": "reconcile: {pod: {activeDeadlineSeconds: 3600, restartPolicy: OnFailure}}",
	} {
		t.Run(name, func(t *testing.T) {
			_, watch, job := renderWatch(t, values)
			checkPodSecurity(t, "the watch", &watch.ObjectMeta, &watch.Spec)

			want := job.Spec.DeepCopy()
			want.RestartPolicy, want.ActiveDeadlineSeconds = "", nil // a Deployment rejects both
			want.Containers[0].Args, want.Containers[0].Ports = watch.Spec.Containers[0].Args, watch.Spec.Containers[0].Ports
			expect.Equal(t, "the watch's pod", &watch.Spec, want)
		})
	}
}

func TestWatchArguments(t *testing.T) {
	const watch = "audit watch --listen=:9095 --config /etc/signet/config/signet.yaml"
	for flags, want := range map[string]string{
		"": "",
		"--vault-log=/a/*, --vault-log, /b, --records=/c, --role, r, --accept=/d, --audit-device=e, --margin=1m, --temp-dir=/f": " --vault-log=/a/* --vault-log /b --records=/c --role r --accept=/d --audit-device=e --margin=1m --temp-dir=/f",
		"--all, --max-days, '3', --role=r, -o, json, --seen, /api, --replicas=a, --until=2h":                                    " --role=r",
	} {
		_, pod, _ := renderWatch(t, datedLogs, "reconcile: {flags: ["+flags+"]}")
		expect.Equal(t, "the arguments for "+flags, strings.Join(pod.Spec.Containers[0].Args, " "), watch+want)
	}
}

// The manual takes a finished rollout as proof that the watch knows a new ring.
func TestExtraRingRestartsWatch(t *testing.T) {
	_, before, _ := renderWatch(t)
	_, after, _ := renderWatch(t, extraRing)
	if maps.Equal(before.Annotations, after.Annotations) {
		t.Errorf("the pod's annotations are still %v", after.Annotations)
	}
}

func TestWatchIsScrapedApartFromReplicas(t *testing.T) {
	all, watch, job := renderWatch(t, "serviceMonitor: {enabled: true, labels: {release: prometheus}}")
	port := watch.Spec.Containers[0].Ports[0]
	expect.Equal(t, "the watch's port", port.ContainerPort, 9095)

	service := find[*core.Service](t, all, "signet-audit-watch")
	for _, s := range findAll[*core.Service](all) {
		routes := selects(t, &meta.LabelSelector{MatchLabels: s.Spec.Selector}, watch.Labels) && s.Spec.Ports[0].TargetPort.StrVal == port.Name
		expect.Equal(t, s.Name+" routes to the watch", routes, s == service)
		for _, monitor := range findAll[*monitoring.ServiceMonitor](all) {
			if monitor.Name == service.Name || s == service {
				scrapes := selects(t, &monitor.Spec.Selector, s.Labels) && monitor.Spec.Endpoints[0].Port == s.Spec.Ports[0].Name
				expect.Equal(t, monitor.Name+" scrapes "+s.Name, scrapes, monitor.Name == s.Name)
			}
		}
	}
	expect.Equal(t, "the ServiceMonitor's label", find[*monitoring.ServiceMonitor](t, all, service.Name).Labels["release"], "prometheus")

	for _, d := range findAll[*apps.Deployment](all) {
		expect.Equal(t, d.Name+" selects the watch", selects(t, d.Spec.Selector, watch.Labels), d.Name == service.Name)
		expect.Equal(t, d.Name+" selects the job", selects(t, d.Spec.Selector, job.Labels), false)
	}
	budget := find[*disruption.PodDisruptionBudget](t, all, "signet")
	expect.Equal(t, "the PodDisruptionBudget counts the watch", selects(t, budget.Spec.Selector, watch.Labels), false)

	policy := find[*networking.NetworkPolicy](t, all, "signet").Spec
	expect.Equal(t, "the NetworkPolicy covers the watch", selects(t, &policy.PodSelector, watch.Labels), true)
	metrics := policy.Ingress[len(policy.Ingress)-1]
	if len(metrics.From) == 0 || metrics.Ports[len(metrics.Ports)-1].Port.StrVal != port.Name {
		t.Errorf("got the rule %v, want the watch's port open to networkPolicy.metricsFrom", metrics)
	}
}

func TestWatchNameFitsService(t *testing.T) {
	files, err := renderRelease(common.ReleaseOptions{Name: strings.Repeat("a", 53)}, jobValues(t, withWatch), engine.Render)
	if err != nil {
		t.Fatal(err)
	}
	for _, service := range findAll[*core.Service](decode(t, files)) {
		if len(service.Name) > 63 {
			t.Errorf("the name %s is too long for a Service", service.Name)
		}
	}
}

// placement returns where the scheduler's InterPodAffinity filter lets pod start while the given pods
// run on one node: "beside" them, "anywhere" or "nowhere".
func placement(t *testing.T, pod *core.PodTemplateSpec, running ...*core.PodTemplateSpec) string {
	t.Helper()
	affinity := pod.Spec.Affinity
	if affinity == nil || affinity.PodAffinity == nil {
		return "anywhere"
	}
	if affinity.PodAntiAffinity != nil {
		for _, term := range affinity.PodAntiAffinity.RequiredDuringSchedulingIgnoredDuringExecution {
			if slices.ContainsFunc(running, func(p *core.PodTemplateSpec) bool { return selects(t, term.LabelSelector, p.Labels) }) {
				return "nowhere"
			}
		}
	}

	matchesAllTerms := func(other *core.PodTemplateSpec) bool {
		return !slices.ContainsFunc(affinity.PodAffinity.RequiredDuringSchedulingIgnoredDuringExecution, func(term core.PodAffinityTerm) bool {
			return term.TopologyKey != core.LabelHostname || !selects(t, term.LabelSelector, other.Labels)
		})
	}
	switch {
	case slices.ContainsFunc(running, matchesAllTerms):
		return "beside"
	case matchesAllTerms(pod):
		return "anywhere"
	}
	return "nowhere"
}

func TestJobAndWatchShareNode(t *testing.T) {
	const rule = "{requiredDuringSchedulingIgnoredDuringExecution: [{topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app.kubernetes.io/name: signet}}}]}"
	for name, values := range map[string]string{
		"paths without dates":       doctest.Read(t, "docs/audit/shipping.md").BlockWith(t, "\nreconcile:"),
		"one replica on each node":  "pod: {affinity: {podAntiAffinity: " + rule + "}}",
		"replicas beside other pod": "pod: {affinity: {podAffinity: " + strings.Replace(rule, "signet", "redis", 1) + "}}",
		"removed affinity":          "reconcile: {pod: {affinity: {podAffinity: null}}}",
	} {
		t.Run(name, func(t *testing.T) {
			_, watch, job := renderWatch(t, values)
			expect.Equal(t, "the first watch", placement(t, watch), "anywhere")
			expect.Equal(t, "the job without a watch", placement(t, job), "anywhere")
			expect.Equal(t, "the job", placement(t, job, watch), "beside")
			expect.Equal(t, "the watch during the job", placement(t, watch, job), "beside")
		})
	}
}

func TestWatchKeepsNodeAffinity(t *testing.T) {
	all := renderObjects(t, "all", "reconcile: {watch: true, flags: [--vault-log=a, --records=b], pod: "+
		"{volumes: [{name: a, nfs: {server: a, path: /}}], containers: [{name: signet, volumeMounts: [{name: a, mountPath: /results}]}]}}")
	replicas, watch := find[*apps.Deployment](t, all, "signet"), find[*apps.Deployment](t, all, "signet-audit-watch")
	expect.Equal(t, "the watch's node affinity", watch.Spec.Template.Spec.Affinity.NodeAffinity, replicas.Spec.Template.Spec.Affinity.NodeAffinity)
	expect.Equal(t, "the replicas' pod affinity", replicas.Spec.Template.Spec.Affinity.PodAffinity, nil)
}

func TestExampleWatchSharesCollectorNode(t *testing.T) {
	_, watch, job := renderWatch(t, "reconcile: {watch: false, flags: []}", exampleFile(t, "values.yaml"))
	example := exampleObjects(t)
	collector := &find[*apps.Deployment](t, example, "audit-collector").Spec.Template
	oldCollector := &core.PodTemplateSpec{ObjectMeta: meta.ObjectMeta{Labels: map[string]string{"app": "audit-collector"}}} // of 0.22.0

	expect.Equal(t, "the first collector", placement(t, collector), "anywhere")
	for name, pod := range map[string]*core.PodTemplateSpec{"the watch": watch, "the job": job} {
		expect.Equal(t, name, placement(t, pod, collector), "beside")
		expect.Equal(t, name+" with an old collector", placement(t, pod, oldCollector), "beside")
		expect.Equal(t, "a new collector during "+name, placement(t, collector, pod), "beside")
	}
	expect.Equal(t, "the shippers reach the watch", labels.SelectorFromSet(find[*core.Service](t, example, "audit-collector").Spec.Selector).Matches(labels.Set(watch.Labels)), false)

	for _, dir := range []string{"/etc/signet/config", "/accepted"} {
		mount, _ := mountAt(t, &watch.Spec, dir)
		expect.Equal(t, "the subPath of "+dir, mount.SubPath, "")
	}
}

func TestShipperSkipsWatch(t *testing.T) {
	shipper := parseYAML[fluentBitConfig](t, find[*core.ConfigMap](t, exampleObjects(t), "ship-signet").Data["fluent-bit.yaml"])
	patterns, _ := shipper.Pipeline.Inputs[0]["exclude_path"].(string)
	all, _, _ := renderWatch(t)
	for _, d := range findAll[*apps.Deployment](all) {
		excluded := slices.ContainsFunc(strings.Split(patterns, ","), func(pattern string) bool {
			matched, _ := path.Match(pattern, "signet_"+d.Name+"-5d8f7c9b6-x2x4z_UID")
			return matched
		})
		expect.Equal(t, "the shipper skips "+d.Name, excluded, d.Name == "signet-audit-watch")
	}
}
