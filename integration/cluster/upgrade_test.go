//go:build cluster

package cluster

import (
	"net"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"signet/integration/harness"
	"signet/testutil"
	"signet/testutil/doctest"
)

// An upgradeTest operates a release that began with the previous chart and image. Traffic runs
// throughout, and no request may fail.
type upgradeTest struct {
	*site
	loadEntry          string // the entry of the client that sends the traffic
	retiredCredentials string // of a client that the test removes
	requests           int    // how many the traffic had sent at the last check
	auditStart         time.Time
	podLogs            map[string]*testutil.LogBuffer // keyed by the name of a replica's pod
}

const ring = "{name: signet-es384, algorithm: ES384, publish_delay: 20s}"

func testUpgrade(s *site, previousBinary string) {
	u := &upgradeTest{site: s, podLogs: map[string]*testutil.LogBuffer{}}
	u.installPrevious(previousBinary)

	for _, step := range []struct {
		name string
		run  func()
	}{
		{"upgrade", u.upgrade},
		{"reject bad upgrades, then delete pods", u.rejectBadUpgrades},
		{"roll back", u.rollBack},
		{"upgrade again, to config.rings", u.upgradeToRings},
		{"change the clients", u.changeClients},
		{"rotate the key", u.rotateKey},
		{"audit", u.auditClean},
		{"stall a rollout, roll back and audit", u.auditStalledRollout},
		{"audit on demand", u.auditOnDemand},
		{"check the nightly job's setup", u.auditCheck},
		{"accept a failed day", u.auditDays},
		{"raise an alarm", u.auditWatch},
	} {
		u.step(step.name)
		step.run()
		u.checkTraffic()
	}

	u.step("done")
	u.t.Logf("%d requests, none failed", u.requests)
}

func (u *upgradeTest) installPrevious(binary string) {
	u.step("install " + harness.PreviousRelease.Version)
	var credentials, retiredEntry string
	u.loadEntry, credentials = u.newClient("load")
	retiredEntry, u.retiredCredentials = u.newClient("retired")
	u.setValues("clients:\n" + u.loadEntry + retiredEntry)
	u.setValues(`
algorithm: ES384
config:
  keys: {jwks_max_age: 2s, stale_if_error: 0s, refresh_interval: 2s}
  redis: {tls: {ca_cert: /etc/signet/secrets/ca/ca.crt}}`)
	// Like cert-manager's CA Secret, this Secret holds the private key too.
	u.run(`kubectl -n signet create secret generic ca --from-file=ca.crt=tls.crt --from-file=tls.key
		mkdir previous; git -C "$ROOT" archive ` + harness.PreviousRelease.Commit + " deploy | tar -x -C previous")
	u.run(u.guide.BlockWith(u.t, "helm install", "deploy/chart", "previous/deploy/chart --set image.tag="+previousTag))
	u.enableKubernetesAuth()
	u.initVault(binary, "previous/deploy")
	u.awaitVersion(previousTag)
	u.auditStart = time.Now()
	u.startWorkload("traffic", `[traffic, "`+credentials+`", "`+u.serviceURL()+`"]`)
}

// awaitVersion waits for the rollout, and checks that the pods run the given version's image.
func (u *upgradeTest) awaitVersion(version string) {
	u.t.Helper()
	u.awaitRollout()
	u.followReplicas()
	images := strings.Fields(u.run("kubectl -n signet get deployments -o 'jsonpath={..image}'"))
	if want := "registry.example.com/signet:" + version; !slices.Equal(images, []string{want, want}) {
		u.t.Fatalf("got images %q, want %s for the replicas and the keeper", images, want)
	}
}

// checkTraffic checks that the traffic has continued since the last call, without a failed
// request. It returns the kid of the latest token.
func (u *upgradeTest) checkTraffic() (kid string) {
	u.t.Helper()
	lines := strings.Split(u.run("kubectl -n servers logs traffic"), "\n")
	failed := slices.DeleteFunc(slices.Clone(lines), func(line string) bool { return strings.HasPrefix(line, "ok ") })
	if len(failed) > 0 {
		u.logWarnings()
		u.t.Fatalf("%d of %d requests failed:\n%s", len(failed), len(lines), strings.Join(failed[:min(len(failed), 10)], "\n"))
	}
	if len(lines) <= u.requests {
		u.t.Fatalf("the traffic stopped after %d requests", u.requests)
	}
	u.requests = len(lines)
	return strings.TrimPrefix(lines[len(lines)-1], "ok ")
}

// caKeyMounted reports whether a replica can open the CA's private key. The image has no shell,
// so it passes the key to signet as a configuration file.
func (u *upgradeTest) caKeyMounted() bool {
	out := u.wantFailure("kubectl -n signet exec deploy/signet -- /signet serve --check --config /etc/signet/secrets/ca/tls.key", "tls.key")
	return !strings.Contains(out, "no such file")
}

func (u *upgradeTest) upgrade() {
	u.wantRejected("--set 'clients[1].nonsense=1'", "pre-upgrade hooks failed")
	u.await(u.guide.Code(u.t, "Upgrade checks", 0), `clients\[retired\]\.nonsense`)

	// Vault keeps the previous release's policies, because the changelog has no step for it.
	u.run(doctest.Read(u.t, "docs/operate/upgrade.md").BlockWith(u.t, "helm upgrade"))
	u.awaitVersion(testutil.Version(u.t))
	if u.caKeyMounted() {
		u.t.Error("the replicas can read the CA's private key")
	}
}

// wantRejected checks that an upgrade with the given flags fails without changing anything that
// the pods read.
func (u *upgradeTest) wantRejected(flags string, want ...string) {
	u.t.Helper()
	const state = `kubectl -n signet get configmap/signet configmap/signet-keeper configmap/signet-clients deploy/signet deploy/signet-keeper \
		-o 'jsonpath={range .items[*]}{.data}{.spec}{end}'`
	before := u.run(state)
	u.wantFailure(u.upgradeCommand(flags), want...)
	if after := u.run(state); after != before {
		u.t.Fatalf("the upgrade with %s changed the release from\n%s\nto\n%s", flags, before, after)
	}
}

func (u *upgradeTest) rejectBadUpgrades() {
	u.wantRejected("--set algorithm=", "omitting algorithm and config.rings would replace the key ring signet-es384", "helm rollback")
	u.wantRejected("--set config.redis.password.file=/etc/signet/secrets/typo/password", "no Secret typo")
	u.wantRejected("--set clients=null --set 'clientFiles.shop=clients: ['", "pre-upgrade hooks failed")
	u.await(u.guide.Code(u.t, "Upgrade checks", 0), "shop.yaml")
	u.wantRejected("--set config.nonsense=1,config.keeper.typo=1", "pre-upgrade hooks failed")
	u.await(u.guide.Code(u.t, "Upgrade checks", 0), "keeper.typo")
	u.await(u.guide.Code(u.t, "Upgrade checks", 0), "nonsense")

	u.run(`kubectl -n signet delete --wait=false $(kubectl -n signet get pods -o name` + replicas + `| head -1) \
		$(kubectl -n signet get pods -o name -l app.kubernetes.io/component=keeper)`)
	u.awaitVersion(testutil.Version(u.t))
}

func (u *upgradeTest) rollBackTo(revision string) {
	u.t.Helper()
	u.run(doctest.Read(u.t, "docs/operate/upgrade.md").BlockWith(u.t, "helm rollback", "REVISION", revision))
}

// rollBack runs while the Job of the last rejected upgrade still exists.
func (u *upgradeTest) rollBack() {
	u.rollBackTo("1")
	u.awaitVersion(previousTag)
}

// upgradeToRings passes --reuse-values, which hides the new chart's default values.
func (u *upgradeTest) upgradeToRings() {
	u.setValues("image: {tag: ''}\nalgorithm: ''\nconfig: {rings: [" + ring + "]}")
	u.enableAudit()
	u.run(u.upgradeCommand("--reuse-values"))
	u.awaitVersion(testutil.Version(u.t))
	u.wantRejected("--set-json 'config.rings=[]'", "omitting algorithm and config.rings would replace the key ring signet-es384")
}

// changeClients adds one client and removes another, next to an invalid entry.
func (u *upgradeTest) changeClients() {
	const listReplicas = "kubectl -n signet get pods" + replicas + "-o 'jsonpath={..podIP}'"
	before := u.run(listReplicas)
	addedEntry, addedCredentials := u.newClient("added")
	invalidEntry, _ := u.newClient("invalid")
	invalidEntry = doctest.Replace(u.t, "the entry", invalidEntry, "grants:", "nonsense:")
	u.setValues("clients:\n" + u.loadEntry + addedEntry + invalidEntry)
	u.wantRejected("", "pre-upgrade hooks failed")
	u.run(u.upgradeCommand("--set upgradeCheck.enabled=false"))
	u.syncClients()
	for ip := range strings.FieldsSeq(before) {
		for credentials, want := range map[string]string{addedCredentials: "200", u.retiredCredentials: "401"} {
			u.await("kubectl -n servers exec traffic -- /workload status "+credentials+" http://"+net.JoinHostPort(ip, "8080"), want)
		}
	}
	if after := u.run(listReplicas); after != before {
		u.t.Errorf("the replicas were replaced: got addresses %s, want %s", after, before)
	}

	// The invalid entry would stop every later upgrade.
	u.setValues("clients:\n" + u.loadEntry + addedEntry)
}

// rotateKey runs `signet keys` on this machine, with the changes to signet.yaml that the guide
// describes.
func (u *upgradeTest) rotateKey() {
	oldKID := u.checkTraffic()
	config := u.run(`kubectl -n signet get configmap signet-keeper -o 'jsonpath={.data.signet\.yaml}'`)
	u.write("signet.yaml", doctest.Replace(u.t, "signet.yaml", config,
		u.redisAddr, u.forward("kubectl -n servers port-forward redis :6379"),
		"/etc/signet/secrets/ca/ca.crt", filepath.Join(u.dir, "tls.crt"),
		"/etc/signet/secrets/signet-redis", u.dir))
	u.useForwardedVault()
	u.run("VAULT_TOKEN=" + u.vaultToken("signet-key-operator") + " signet keys rotate --ring signet-es384 --yes")
	u.await("kubectl -n servers logs traffic --tail=10 | grep -c -e '"+oldKID+"' || true", `^0\n$`)
}
