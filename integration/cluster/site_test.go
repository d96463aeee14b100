//go:build cluster

package cluster

import (
	"crypto/rand"
	"net"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	hashicorp "github.com/hashicorp/vault/api"
	"go.yaml.in/yaml/v4"

	"signet/testutil"
	"signet/testutil/doctest"
	"signet/testutil/pemtest"
)

// A site is what a reader of the guide has: a cluster, a Vault, a Redis, and a directory with
// the chart and values.yaml. Commands name the namespaces signet, shop and servers, which the
// shell replaces with the site's own.
type site struct {
	*shell
	guide     doctest.Page
	vault     *hashicorp.Client // has the root token
	vaultAddr string            // as the pods reach it
	redisAddr string            // as the pods reach it
	values    map[string]any    // the contents of values.yaml
	started   time.Time
}

// replicas selects the pods that serve tokens.
const replicas = " -l app.kubernetes.io/component=serve "

func newSite(t *testing.T, env []string) *site {
	s := &site{shell: newShell(t, env), guide: doctest.Read(t, "docs/deploy/kubernetes.md"), values: map[string]any{}, started: time.Now()}
	name := "signet-test-" + strings.ToLower(rand.Text()[:6])
	s.replacer = strings.NewReplacer(
		"-n signet ", "-n "+name+" ", "--namespace signet", "--namespace "+name, "bound-to signet/", "bound-to "+name+"/",
		"-n shop ", "-n "+name+"-shop ", "namespace: shop", "namespace: "+name+"-shop", ":shop:", ":"+name+"-shop:",
		"-n servers ", "-n "+name+"-servers ",
	)
	s.env = slices.Concat(env, []string{"ROOT=" + testutil.Root(), "SITE=" + name})
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(s.cleanUp(`for n in $SITE $SITE-shop $SITE-servers; do kubectl -n $n get pods -o wide; kubectl -n $n get events --field-selector type=Warning; done
				kubectl -n signet logs -l app.kubernetes.io/name=signet --prefix --tail=4 || true`))
		}
		s.cleanUp("kubectl delete --ignore-not-found --wait=false clusterrolebinding/$SITE namespace/$SITE namespace/$SITE-shop namespace/$SITE-servers")
	})
	s.run(`ln -s "$ROOT/deploy" deploy
		for n in $SITE $SITE-shop $SITE-servers; do kubectl create namespace $n; done
		kubectl label namespace $SITE $SITE-shop pod-security.kubernetes.io/enforce=restricted
		kubectl create clusterrolebinding $SITE --clusterrole=system:auth-delegator --serviceaccount=$SITE-servers:servers
		kubectl -n servers create -f "$ROOT/integration/cluster/testdata/services.yaml"`)
	s.startServers()
	return s
}

func (s *site) step(name string) {
	s.t.Helper()
	s.t.Logf("%3.0fs %s", time.Since(s.started).Seconds(), name)
}

// startServers starts Vault and Redis, and writes the guide's first values with their addresses.
// Redis needs a password and TLS, with the self-signed certificate in tls.crt.
func (s *site) startServers() {
	t := s.t
	redisIP := s.serviceIP("servers", "redis")
	s.redisAddr = net.JoinHostPort(redisIP, "6379")
	cert, key := pemtest.Pair(t, "tokens.example.com", redisIP)
	s.write("tls.crt", cert)
	s.write("tls.key", key)
	s.write("password", "test-password")
	s.run(`kubectl -n servers create secret generic tls --from-file=tls.crt --from-file=tls.key
		kubectl -n servers create -f "$ROOT/integration/cluster/testdata/servers.yaml"
		kubectl -n servers wait pod --all --for=condition=Ready --timeout=170s`)
	s.run(s.guide.BlockWith(t, "--from-file=password"))

	address := "http://" + s.forward("kubectl -n servers port-forward vault :8200")
	s.env = append(s.env, "VAULT_ADDR="+address)
	var err error
	if s.vault, err = hashicorp.NewClient(&hashicorp.Config{Address: address}); err != nil {
		t.Fatal(err)
	}
	s.vault.SetToken("root")
	s.vault.ClearNamespace()
	s.vaultWrite("sys/audit/file", map[string]any{"type": "file", "options": map[string]string{"file_path": "/vault/logs/audit.log"}})

	s.vaultAddr = net.JoinHostPort(s.serviceIP("servers", "vault"), "8200")
	s.setValues(s.guide.Code(t, "Install the Helm chart", 0,
		"https://vault.example.com:8200", `"http://`+s.vaultAddr+`", insecure: true`, "redis.example.com:6379", s.redisAddr))
	s.setValues(`
resources: {requests: {cpu: 100m}}
config:
  redis:
    password: {file: /etc/signet/secrets/signet-redis/password}
    timeout: 1s # the cluster may be short of CPU`)
}

func (s *site) serviceIP(namespace, name string) string {
	s.t.Helper()
	return s.run("kubectl -n " + namespace + " get service " + name + " -o 'jsonpath={.spec.clusterIP}'")
}

func (s *site) serviceURL() string {
	return "http://" + net.JoinHostPort(s.serviceIP("signet", "signet"), "8080")
}

// startWorkload runs the workload program in a pod. The arguments are a YAML list.
func (s *site) startWorkload(name, args string) {
	s.t.Helper()
	pod := string(testutil.ReadFile(s.t, filepath.Join("testdata", "workload.yaml")))
	s.write("workload.yaml", strings.NewReplacer("NAME", name, "ARGS", args).Replace(pod))
	s.run("kubectl -n servers create -f workload.yaml; kubectl -n servers wait pod " + name + " --for=condition=Ready --timeout=170s")
}

func (s *site) vaultWrite(path string, data map[string]any) *hashicorp.Secret {
	s.t.Helper()
	secret, err := s.vault.Logical().WriteWithContext(s.t.Context(), path, data)
	if err != nil {
		s.t.Fatal(err)
	}
	return secret
}

// runVaultWrite sends a `vault write` command without flags or quotes to Vault's API.
func (s *site) runVaultWrite(command string) {
	s.t.Helper()
	words := strings.Fields(command)
	data := map[string]any{}
	for _, word := range words[3:] {
		name, value, _ := strings.Cut(word, "=")
		data[name] = value
	}
	s.vaultWrite(words[2], data)
}

// fromNotes returns the command in Helm's notes that contains text.
func (s *site) fromNotes(text string) string {
	s.t.Helper()
	notes := s.run("helm get notes signet --namespace signet")
	for command := range strings.Lines(strings.ReplaceAll(notes, "\\\n", "")) {
		if strings.Contains(command, text) {
			return command
		}
	}
	s.t.Fatalf("Helm's notes lack %q:\n%s", text, notes)
	return ""
}

func (s *site) vaultToken(policy string) string {
	s.t.Helper()
	return s.vaultWrite("auth/token/create", map[string]any{"policies": []string{policy}}).Auth.ClientToken
}

// enableKubernetesAuth sends the administrator's commands in step 4 of the guide to Vault's API, so
// the Vault CLI is not needed.
func (s *site) enableKubernetesAuth() {
	s.t.Helper()
	for line := range strings.Lines(s.guide.BlockWith(s.t, "--keeper-bound-to")) {
		switch words := strings.Fields(line); {
		case strings.HasPrefix(line, "vault auth enable "):
			s.vaultWrite("sys/auth/"+words[3], map[string]any{"type": words[3]})
		case strings.HasPrefix(line, "vault write "):
			s.runVaultWrite(line)
		}
	}
}

// initVault runs the rest of step 4 with the given signet program, and with a token that has the
// operator policy in the directory deploy.
func (s *site) initVault(signet, deploy string) {
	s.t.Helper()
	s.vaultWrite("sys/policies/acl/signet-operator", map[string]any{"policy": s.run("cat " + deploy + "/vault/operator.hcl")})
	operator := "export VAULT_TOKEN=" + s.vaultToken("signet-operator") + "\n"
	for line := range strings.Lines(s.guide.BlockWith(s.t, "--keeper-bound-to", "signet vault init", "'"+signet+"' vault init")) {
		if strings.Contains(line, " vault init ") {
			s.useForwardedVault()
		}
		if !strings.HasPrefix(line, "vault ") {
			s.run(operator + line)
		}
	}
}

// useForwardedVault replaces the pods' address for Vault in the saved signet.yaml, as the guide says.
func (s *site) useForwardedVault() {
	s.t.Helper()
	config := string(testutil.ReadFile(s.t, filepath.Join(s.dir, "signet.yaml")))
	s.write("signet.yaml", doctest.Replace(s.t, "signet.yaml", config, "http://"+s.vaultAddr, s.vault.Address()))
}

// setValues merges text into values.yaml. Lists are replaced.
func (s *site) setValues(text string) {
	s.t.Helper()
	var values map[string]any
	if err := yaml.Unmarshal([]byte(text), &values); err != nil {
		s.t.Fatalf("%v\n%s", err, text)
	}
	merge(s.values, values)
	merged, err := yaml.Marshal(s.values)
	if err != nil {
		s.t.Fatal(err)
	}
	s.write("values.yaml", string(merged))
}

func merge(to, from map[string]any) {
	for key, value := range from {
		old, oldIsMap := to[key].(map[string]any)
		if fields, ok := value.(map[string]any); ok && oldIsMap {
			merge(old, fields)
		} else {
			to[key] = value
		}
	}
}

// upgradeCommand returns the guide's `helm upgrade` command with additional flags.
func (s *site) upgradeCommand(flags string) string {
	return strings.TrimSpace(s.guide.BlockWith(s.t, "helm upgrade signet deploy/chart --namespace signet --values values.yaml\n")) + " " + flags
}

// awaitRollout waits until all pods are ready and the pods that they replace are gone.
func (s *site) awaitRollout() {
	s.t.Helper()
	s.run("kubectl -n signet rollout status deployment --timeout=170s")
	s.await("kubectl -n signet get pods --no-headers -l 'app.kubernetes.io/component in (serve,keeper)'", `^(\S+ +1/1 +Running +0 .*\n){3}$`)
}

// syncClients makes the kubelet update the replicas' volumes now instead of within two minutes.
func (s *site) syncClients() {
	s.t.Helper()
	s.run("kubectl -n signet annotate pods --overwrite" + replicas + "example.com/sync=" + rand.Text())
}

// newClient runs the guide's `signet client new` for the given ID. It returns the entry as a YAML list item
// and the credentials as ID:SECRET.
func (s *site) newClient(id string) (entry, credentials string) {
	s.t.Helper()
	out := s.run(s.guide.BlockWith(s.t, "\nsignet client new", "--id orders", "--id "+id))
	m := regexp.MustCompile(`(?s)(sgc_\S+).*?\n( *- id:.*)`).FindStringSubmatch(out)
	if m == nil {
		s.t.Fatalf("got no secret and entry in:\n%s", out)
	}
	return m[2] + "\n", id + ":" + m[1]
}
