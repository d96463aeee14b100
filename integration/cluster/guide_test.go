//go:build cluster

package cluster

import (
	"strings"

	"signet/integration/harness"
	"signet/testutil/doctest"
)

// testGuide follows docs/deploy/kubernetes.md from the installation to a pod with a token.
func testGuide(s *site) {
	s.install()
	s.requestFirstToken()
	s.checkVaultInPods()
	s.runSidecar()
	s.checkProduction()
	s.upgradeAfterManualChanges()
	s.step("done")
}

// vaultChecks returns the commands that check Vault in a replica's pod and in the keeper's pod.
func (s *site) vaultChecks() (replica, keeper string) {
	replica, keeper, _ = strings.Cut(s.guide.Code(s.t, "Troubleshoot an unready pod", 0), "\n")
	return replica, keeper
}

func (s *site) install() {
	s.step("install under the restricted Pod Security level")
	s.run("kubectl -n signet create configmap trust-bundle --from-file=bundle.pem=tls.crt")
	s.setValues(doctest.Read(s.t, "docs/reference/helm.md").Code(s.t, "CA bundles in a ConfigMap", 0))
	// `signet check` connects to the issuer, whose name must not lead out of the cluster.
	s.setValues(`pod: {hostAliases: [{ip: "` + s.serviceIP("servers", "ingress") + `", hostnames: [tokens.example.com]}]}`)
	s.run(s.guide.BlockWith(s.t, "helm install"))
	s.wantFailure("kubectl -n signet run unrestricted --image=registry.example.com/orders:1.0.0 --dry-run=server", "violates PodSecurity")

	s.await("kubectl -n signet logs deploy/signet", "run `signet vault check`")
	replica, _ := s.vaultChecks()
	s.wantFailure(replica, "issuer: Vault rejected the credentials")

	s.step("prepare Vault with the operator token")
	s.enableKubernetesAuth()
	s.initVault("signet", "deploy")
	s.awaitRollout()
}

func (s *site) requestFirstToken() {
	s.step("add a client and request a token")
	entry, credentials := s.newClient("orders")
	s.setValues("clients:\n" + entry)
	s.run(s.upgradeCommand(""))
	s.syncClients()
	forward, curl, _ := strings.Cut(s.guide.BlockWith(s.t, "port-forward", "signet 8080", "signet :8080", "orders:SECRET", credentials), "\n")
	s.await(strings.Replace(curl, "127.0.0.1:8080", s.forward(forward), 1), `"access_token"`)
}

func (s *site) checkVaultInPods() {
	s.step("check Vault in each pod")
	replica, keeper := s.vaultChecks()
	for _, command := range []string{replica, keeper} {
		s.wantFailure(command, "unknown  sys/audit", " checks passed, 1 finding\n", "exit code 3")
	}
}

// checkProduction runs `signet check` as Helm's notes print it. The site's Vault lacks TLS.
func (s *site) checkProduction() {
	s.step("run signet check in a replica's pod")
	s.t.Log(s.wantFailure(s.fromNotes("/signet check"), "backend-tls", "remain for you to confirm", "exit code 3"))
}

// runSidecar runs the guide's pod as a Job, whose application prints its token without waiting.
func (s *site) runSidecar() {
	const section = "Give a pod a token with a sidecar"
	t := s.t
	s.step("give a Job a token")
	s.setValues(s.guide.Code(t, section, 1, "grants:", "workload_claims: {kubernetes.io: {namespace: namespace}}\n      grants:"))
	s.run(s.upgradeCommand(""))
	s.startWorkload("ingress", `[proxy, "`+s.serviceURL()+`"]`)
	s.awaitRollout()

	s.run(s.guide.Code(t, section, 0))
	s.run("kubectl -n shop create configmap ca --from-file=tls.crt")
	// The example assumes public DNS and a public certificate for the issuer.
	pod := doctest.Replace(t, "sidecar.yaml", doctest.Read(t, "docs/examples/kubernetes/sidecar.yaml").Text,
		"--issuer=", "--ca-cert=/run/ca/tls.crt, --issuer=",
		"{name: identity, mountPath:", "{name: ca, mountPath: /run/ca}, {name: identity, mountPath:",
		"  volumes:\n", `  hostAliases: [{ip: "`+s.serviceIP("servers", "ingress")+`", hostnames: [tokens.example.com]}]`+
			"\n  volumes:\n    - {name: ca, configMap: {name: ca}}\n",
		"- name: orders\n", "- name: orders\n      args: [cat, /run/orders/token]\n")
	_, spec, _ := strings.Cut(pod, "\nspec:")
	s.write("job.yaml", `apiVersion: batch/v1
kind: Job
metadata: {name: orders}
spec:
  backoffLimit: 0
  template:
    spec:
      restartPolicy: Never`+strings.ReplaceAll(spec, "\n", "\n    "))
	s.run("kubectl -n shop create -f job.yaml; kubectl -n shop wait job/orders --for=condition=Complete --timeout=170s")
	claims := harness.Claims(t, s.run("kubectl -n shop logs job/orders -c orders"))
	if namespace := s.run("echo $SITE-shop"); claims["sub"] != "orders" || claims["namespace"] != namespace {
		t.Errorf("got claims %v, want the client orders and the namespace %s", claims, namespace)
	}
}

func (s *site) upgradeAfterManualChanges() {
	s.step("upgrade after kubectl scale and kubectl patch")
	s.run(`kubectl -n signet scale deploy/signet --replicas=1
		kubectl -n signet patch configmap signet-clients --patch '{"data": {"clients.yaml": "clients: []"}}'`)
	s.wantFailure(s.upgradeCommand("--set upgradeCheck.enabled=false"), "conflict", ".spec.replicas", ".data.clients.yaml")
	s.run(s.upgradeCommand("--force-conflicts"))
	s.awaitRollout()
}
