package auditing_test

import (
	"archive/tar"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"signet/audit"
	"signet/integration/harness"
	"signet/testutil"
	"signet/testutil/realtest"
)

// TestLongManualProcedures follows the manual's procedures on one deployment, and then
// reconciles its whole history. The only result may be the one that the manual tells
// operators to expect.
func TestLongManualProcedures(t *testing.T) {
	realtest.Long(t)
	harness.OnlyOn(t, harness.Process, harness.Docker) // needs Vault's audit log
	t.Parallel()
	o := &operator{credentials: "credentials/secret_id"}
	o.stack = harness.New(t, &harness.Options{
		Binary: harness.PreviousBinary(t), Keeper: true, Audit: true, Times: &shortKeyTimes, LogLevel: "error",
		EditConfig: func(config string) string { return strings.Replace(config, "credentials/secret_id", o.credentials, 1) },
	})
	a := newAuditor(t, o.stack)
	for _, procedure := range []func(*testing.T){o.upgrade, o.addHost, o.rotateSecretIDs, o.revokeKey, o.recoverFromTheft, o.startMisconfigured} {
		procedure(t)
		issueOnEachReplica(t, o.stack)
	}
	o.wantFindings(t, a, "before the algorithm change", exitClean)

	const issuerPolicy = "sys/policies/acl/signet-issuer"
	oldRing := string(ringLine.Find(testutil.ReadFile(t, o.stack.Config(0))))
	newRing := strings.Replace(oldRing, signingRing+", algorithm: ES256", "signet-es384, algorithm: ES384", 1)
	o.setRings(t, oldRing+newRing)
	o.run(t, "vault", "init")
	o.restart(t)
	oldPolicy := o.stack.Vault.Must(t, http.MethodGet, issuerPolicy, nil)["policy"]
	o.setRings(t, newRing+oldRing)
	o.restart(t)
	o.wantFindings(t, a, "with the new ring first", exitClean)

	o.setRings(t, newRing)
	o.restart(t)
	o.wantFindings(t, a, "before narrowing", exitFindings, "policy_changed", "not_judged")
	o.run(t, "vault", "init", "--narrow-policies")
	got := o.wantFindings(t, a, "after narrowing", exitClean)
	if notes, want := fmt.Sprint(got.Summary["notes"]), "wrote the policy signet-issuer with rules for "+signingRing; !strings.Contains(notes, want) {
		t.Errorf("after narrowing: no note contains %q: %s", want, notes)
	}

	// Narrowing the policy a second time does not excuse restoring it.
	newInsider(o.stack, replicaAddress).postAsRoot(t, issuerPolicy, map[string]any{"policy": oldPolicy})
	o.wantFindings(t, a, "old policy restored", exitFindings, "policy_changed")
	o.run(t, "vault", "init", "--narrow-policies")
	o.wantFindings(t, a, "old policy restored and narrowed again", exitFindings, "policy_changed")
}

// An operator carries out the manual's procedures.
type operator struct {
	stack       *harness.Stack
	credentials string // path of the SecretID in the configuration of the next new replica
}

// run runs a signet command with the configuration of the first replica.
func (o *operator) run(t *testing.T, args ...string) harness.Result {
	t.Helper()
	return harness.Command{VaultToken: o.stack.Vault.RootToken, Program: harness.SignetForCommands(t)}.Run(t, append(args, "--config", o.stack.Config(0))...).Want(t, 0)
}

func (o *operator) restart(t *testing.T) {
	t.Helper()
	for i := range o.stack.Replicas() {
		o.stack.Restart(t, o.stack.Signet(i))
	}
}

// editConfigs replaces the matches of pattern in every replica's configuration.
func (o *operator) editConfigs(t *testing.T, pattern *regexp.Regexp, replacement string) {
	t.Helper()
	for i := range o.stack.Replicas() {
		config := string(testutil.ReadFile(t, o.stack.Config(i)))
		if !pattern.MatchString(config) {
			t.Fatalf("%s does not match:\n%s", pattern, config)
		}
		testutil.WriteFile(t, o.stack.Config(i), pattern.ReplaceAllLiteralString(config, replacement))
	}
}

var ringLine = regexp.MustCompile(`(?m)(^  - \{name: .*\n)+`)

func (o *operator) setRings(t *testing.T, lines string) {
	t.Helper()
	o.editConfigs(t, ringLine, lines)
}

// wantFindings reconciles all logs, including the records of commands, and checks the exit
// code and the kinds of the findings.
func (o *operator) wantFindings(t *testing.T, a *auditor, label string, wantExit int, wantKinds ...string) reconcileOutput {
	t.Helper()
	issueOnEachReplica(t, o.stack)
	log := a.copyLog(t) // copy the log first, so that the records cover every signature in it
	got, exitCode := a.reconcile(t, log, append(a.copyRecords(t), o.stack.Records(0)+audit.CommandsSuffix))
	var kinds []string
	for _, f := range got.Findings {
		kinds = append(kinds, f.Kind)
	}
	if exitCode != wantExit || !slices.Equal(slices.Compact(kinds), wantKinds) {
		t.Errorf("%s: got exit code %d, want %d with %q: %+v", label, exitCode, wantExit, wantKinds, got.Findings)
	}
	return got
}

// upgrade follows docs/operate/upgrade.md.
func (o *operator) upgrade(t *testing.T) {
	o.stack.Binary = harness.SignetBinary(t)
	o.run(t, "vault", "init")
	o.restart(t)
	o.run(t, "vault", "check")
}

// addHost follows "Add more hosts" in docs/deploy/production.md. The new replica takes only its
// SecretID from the archive, because it needs addresses of its own on this machine.
func (o *operator) addHost(t *testing.T) {
	dir := filepath.Dir(o.stack.Config(0))
	testutil.WriteFile(t, filepath.Join(dir, "signet.yaml"), testutil.ReadFile(t, o.stack.Config(0)))
	result := harness.Command{VaultToken: o.stack.Vault.RootToken}.Run(t, "init", "--dir", dir, "--for", "replica", "--host", "app2").Want(t, 0)
	archive := tar.NewReader(strings.NewReader(result.Stdout))
	for {
		header, err := archive.Next()
		if err != nil {
			t.Fatalf("looking for the SecretID in the archive: %v", err)
		}
		if header.Name == o.credentials {
			break
		}
	}
	secretID, err := io.ReadAll(archive)
	if err != nil {
		t.Fatal(err)
	}
	o.credentials = "credentials/secret_id_of_app2"
	if err := os.WriteFile(filepath.Join(dir, o.credentials), secretID, 0o600); err != nil {
		t.Fatal(err)
	}
	o.stack.StartSignet(t).WaitReady(t)
}

// rotateSecretIDs follows "Rotate the AppRole SecretID" in docs/operate/vault.md.
func (o *operator) rotateSecretIDs(t *testing.T) {
	for _, flags := range [][]string{nil, {"--keeper"}} {
		output := o.run(t, append([]string{"vault", "secret-id", "new"}, flags...)...).Output()
		old := regexp.MustCompile(`--accessor (\S+)`).FindStringSubmatch(output)
		if old == nil {
			t.Fatalf("the output has no command to revoke the old SecretID:\n%s", output)
		}
		o.run(t, append([]string{"vault", "secret-id", "revoke", "--accessor", old[1], "--yes"}, flags...)...)
	}
	wrappingToken := o.run(t, "vault", "secret-id", "new", "--for", "app2").Stdout
	harness.Command{Stdin: wrappingToken}.Run(t, "vault", "secret-id", "unwrap", "--config", o.stack.Config(1)).Want(t, 0)
}

// revokeKey follows "Signing key compromise" in docs/incidents/signing-keys.md, after a rehearsal
// and a manual rotation.
func (o *operator) revokeKey(t *testing.T) {
	kid := o.stack.Signet(0).KIDs(t)[0]
	o.run(t, "keys", "revoke", "--all", "--dry-run")
	o.run(t, "keys", "rotate", "--ring", signingRing, "--yes")
	o.run(t, "keys", "list")
	o.run(t, "keys", "revoke", "--ring", signingRing, "--version", "1", "--yes")
	o.editConfigs(t, regexp.MustCompile(`revoked_kids: \[\]`), `revoked_kids: ["`+kid+`"]`)
	o.restart(t)
}

// recoverFromTheft follows steps 1 to 3 of "Stolen credentials or compromised host" in
// docs/incidents/vault-credentials.md.
func (o *operator) recoverFromTheft(t *testing.T) {
	o.run(t, "vault", "secret-id", "revoke", "--logins", "--yes")
	o.stack.Vault.Rotate(t, macKey)
	o.stack.Vault.Configure(t, macKey, map[string]any{"min_decryption_version": 2, "min_encryption_version": 2})
	o.run(t, "keys", "revoke", "--all", "--yes")
}

// startMisconfigured starts a replica whose ring does not match the key in Vault. The
// replica exits while it is deriving the refresh token secret.
func (o *operator) startMisconfigured(t *testing.T) {
	o.stack.Signet(0).Stop(t)
	wrong := filepath.Join(filepath.Dir(o.stack.Config(0)), "wrong.yaml")
	testutil.WriteFile(t, wrong, strings.Replace(string(testutil.ReadFile(t, o.stack.Config(0))), "algorithm: ES256", "algorithm: ES512", 1))
	if result := (harness.Command{}).Run(t, "serve", "--config", wrong); result.Code == 0 || !strings.Contains(result.Output(), "ecdsa-p521") {
		t.Fatalf("got exit code %d, want an error about the key type:\n%s", result.Code, result.Output())
	}
	o.stack.Restart(t, o.stack.Signet(0))
}
