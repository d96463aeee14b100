package main

import (
	"slices"
	"strings"
	"testing"

	apps "k8s.io/api/apps/v1"
	batch "k8s.io/api/batch/v1"
	core "k8s.io/api/core/v1"
)

const caDir = "/etc/signet/secrets/ca"

// wantMountedKeys checks which keys of the Secret named ca the pod mounts. If want is empty,
// the pod must require the whole Secret.
func wantMountedKeys(t *testing.T, pod *core.PodSpec, want ...string) {
	t.Helper()
	i := slices.IndexFunc(pod.Volumes, func(v core.Volume) bool { return v.Secret != nil && v.Secret.SecretName == "ca" })
	if i < 0 {
		t.Fatalf("got volumes %v, want the Secret ca", pod.Volumes)
	}
	secret := pod.Volumes[i].Secret
	isKey := func(item core.KeyToPath, key string) bool { return item.Key == key && item.Path == key }
	optional := secret.Optional != nil && *secret.Optional
	if !slices.EqualFunc(secret.Items, want, isKey) || optional != (len(want) > 0) {
		t.Errorf("got %v, want the keys %q", secret, want)
	}
}

func TestCASecretInClientFile(t *testing.T) {
	for text, want := range map[string][]string{
		"ca_cert: DIR/ca.crt":                                   {"ca.crt"},
		"ca_cert: DIR/ca.crt\r\n":                               {"ca.crt"},
		"[{ca_cert: DIR/b.pem},{ca_cert: 'DIR/a.pem', dns: a}]": {"a.pem", "b.pem"},
		`[{"ca_cert":"DIR/ca.crt"}, {"ca_cert": "DIR/ca.crt"}]`: {"ca.crt"},
		"a: {ca_cert: &ca DIR/ca.crt}\nb: {ca_cert: *ca}":       {"ca.crt"},
		"ca_cert: >-\n  DIR/ca.crt\n":                           {"ca.crt"},
		"ca_cert: # not DIR/tls.key\n  DIR/ca.crt\n":            {"ca.crt"},
		"{{ invalid\nca_cert: DIR/ca.crt\n":                     {"ca.crt"},
		"{ca_cert: DIR/ca.crt, token_file: DIR-2/token}":        {"ca.crt"},
		"{ca_cert: DIR/ca.crt, token_file: DIR/token}":          nil,
		"ca_cert: DIR/..data/ca.crt":                            nil,
		"file: DIR/jwks.json":                                   nil,
	} {
		t.Run(text, func(t *testing.T) {
			files, err := renderClients(t, nil, map[string]any{"shop": strings.ReplaceAll(text, "DIR", caDir)})
			if err != nil {
				t.Fatal(err)
			}
			wantMountedKeys(t, &find[*apps.Deployment](t, decode(t, files), "signet").Spec.Template.Spec, want...)
		})
	}
}

func TestCASecretInConfig(t *testing.T) {
	config := minimalJob + strings.Replace(requiredConfig, "vault: {", jobResults+"\n  vault: {ca_cert: DIR/ca.crt, ", 1)
	onlyCA := []string{"ca.crt"}
	for name, c := range map[string]struct {
		values           string
		replicas, others []string // others are the keeper and the audit job
	}{
		"only ca_cert":              {replicas: onlyCA, others: onlyCA},
		"replicas use the key pair": {values: "  listen: {tls: {cert: DIR/tls.crt, key: DIR/tls.key}}", others: onlyCA},
		"pod value uses a file":     {values: "pod: {containers: [{name: signet, env: [{name: SSL_CERT_FILE, value: DIR/roots.pem}]}]}"},
	} {
		t.Run(name, func(t *testing.T) {
			all := renderObjects(t, "minimal", strings.ReplaceAll(config+c.values, "DIR/", caDir+"/"))
			wantMountedKeys(t, &find[*apps.Deployment](t, all, "signet").Spec.Template.Spec, c.replicas...)
			wantMountedKeys(t, &find[*apps.Deployment](t, all, "signet-keeper").Spec.Template.Spec, c.others...)
			wantMountedKeys(t, &find[*batch.CronJob](t, all, "signet-audit-reconcile").Spec.JobTemplate.Spec.Template.Spec, c.others...)
		})
	}
}
