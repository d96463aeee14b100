//go:build cluster

package cluster

import (
	"cmp"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"signet/integration/harness"
	"signet/testutil"
	"signet/testutil/testenv"
)

// previousTag is the image tag of the release that the upgrade test starts from. It is not that
// release's version, which this tree shares until it is released.
const previousTag = "previous"

const instructions = "see integration/cluster/doc.go for an example with kind"

func TestCluster(t *testing.T) {
	host := newShell(t, clusterEnv(t))
	t.Log(host.run("kubectl config current-context; kubectl version"))
	version := host.run("helm version --short")
	if !strings.HasPrefix(version, "v4.") {
		t.Fatalf("got Helm %s, want Helm 4", version)
	}
	t.Log("Helm", version)
	previousBinary := harness.PreviousBinary(t)
	loadImages(t, previousBinary)

	// The subtests take turns. On a small cluster, the guide's starting pods would compete
	// for CPU with the traffic, of which no request may fail.
	t.Run("guide", func(t *testing.T) { testGuide(newSite(t, host.env)) })
	t.Run("upgrade", func(t *testing.T) { testUpgrade(newSite(t, host.env), previousBinary) })
}

// clusterEnv returns an environment in which helm and kubectl can reach only the cluster in
// SIGNET_TEST_KUBECONFIG, and in which signet does not find the user's Vault.
func clusterEnv(t *testing.T) []string {
	t.Helper()
	path := os.Getenv("SIGNET_TEST_KUBECONFIG")
	if path == "" || os.Getenv("SIGNET_TEST_LOAD_IMAGES") == "" {
		t.Fatalf("set SIGNET_TEST_KUBECONFIG and SIGNET_TEST_LOAD_IMAGES; %s", instructions)
	}
	if !filepath.IsAbs(path) {
		path = filepath.Join(testutil.Root(), path) // where make was run
	}
	kubeconfig, err := os.Stat(path)
	if err != nil {
		t.Fatalf("SIGNET_TEST_KUBECONFIG: %v; %s", err, instructions)
	}
	if standard, err := os.Stat(filepath.Join(testenv.Home, ".kube", "config")); err == nil && os.SameFile(kubeconfig, standard) {
		t.Fatalf("SIGNET_TEST_KUBECONFIG is the default kubeconfig, whose current context may be a real cluster; %s", instructions)
	}
	return []string{
		"KUBECONFIG=" + path,
		"HOME=" + t.TempDir(),
		"PATH=" + filepath.Join(testutil.Root(), "bin") + string(filepath.ListSeparator) + os.Getenv("PATH"),
	}
}

// loadImages builds the images under the names that the guide uses, and loads them into the
// cluster.
func loadImages(t *testing.T, previousBinary string) {
	t.Helper()
	host := newShell(t, testenv.ForBuild("ROOT="+testutil.Root(), "PREVIOUS="+previousBinary))
	host.run(`cp "$PREVIOUS" signet; CGO_ENABLED=0 go build -C "$ROOT" -tags cluster -o "$PWD/workload" ./integration/cluster/workload; chmod 755 *`)
	current := cmp.Or(os.Getenv("SIGNET_IMAGE"), "signet:dev")
	var images []string
	for name, dockerfile := range map[string]string{
		"signet:" + testutil.Version(t): "FROM " + current,
		"signet:" + previousTag:         "FROM " + current + "\nCOPY signet /signet",
		"vault:test":                    "FROM " + cmp.Or(os.Getenv("VAULT_IMAGE"), "signet-vault:dev"),
		"redis:test":                    "FROM " + cmp.Or(os.Getenv("REDIS_IMAGE"), "signet-redis:dev"),
		"orders:1.0.0":                  "FROM scratch\nCOPY workload /\nUSER 65532:65532\nENTRYPOINT [\"/workload\"]",
	} {
		image := "registry.example.com/" + name
		host.write("Dockerfile", dockerfile)
		host.run("docker build --tag " + image + " .")
		t.Cleanup(func() { host.cleanUp("docker rmi " + image) })
		images = append(images, image)
	}
	slices.Sort(images)
	host.run(os.Getenv("SIGNET_TEST_LOAD_IMAGES") + " " + strings.Join(images, " "))
}
