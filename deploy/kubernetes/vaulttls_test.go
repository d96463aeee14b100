package main

import (
	"slices"
	"testing"

	apps "k8s.io/api/apps/v1"
	batch "k8s.io/api/batch/v1"
	core "k8s.io/api/core/v1"
)

func TestVaultClientCertificateIsMounted(t *testing.T) {
	const dir = "/etc/signet/secrets/vault-client"
	all := renderObjects(t, "minimal", `
config:
  issuer: https://tokens.example.com
  vault: {address: "https://vault:8200", tls: {cert: `+dir+`/tls.crt, key: `+dir+`/tls.key}}
  redis: {addresses: ["redis:6379"]}
  `+jobResults+"\n"+minimalJob)
	for name, pod := range map[string]core.PodSpec{
		"replicas":  find[*apps.Deployment](t, all, "signet").Spec.Template.Spec,
		"keeper":    find[*apps.Deployment](t, all, "signet-keeper").Spec.Template.Spec,
		"audit job": find[*batch.CronJob](t, all, "signet-audit-reconcile").Spec.JobTemplate.Spec.Template.Spec,
	} {
		mounts := pod.Containers[0].VolumeMounts
		if !slices.ContainsFunc(mounts, func(m core.VolumeMount) bool { return m.MountPath == dir }) {
			t.Errorf("%s: got mounts %v, want %s", name, mounts, dir)
		}
	}
}
