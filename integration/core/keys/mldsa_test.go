//go:build go1.27

package keys_test

import (
	"crypto/mldsa"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"signet/integration/harness"
	"signet/testutil"
	"signet/testutil/realtest"
	"signet/vaultkeys/transit/transittest"
	"signet/vaultkeys/vaulttest"
)

// mldsaMethod lets the traffic's verifiers check ML-DSA-65 signatures with crypto/mldsa.
type mldsaMethod struct{ jwt.SigningMethod }

func (mldsaMethod) Alg() string { return "ML-DSA-65" }

func (mldsaMethod) Verify(input string, signature []byte, key any) error {
	public, ok := key.(*mldsa.PublicKey)
	if !ok {
		return jwt.ErrInvalidKeyType
	}
	return mldsa.Verify(public, []byte(input), signature, nil)
}

func init() {
	jwt.RegisterSigningMethod("ML-DSA-65", func() jwt.SigningMethod { return mldsaMethod{} })
}

var simulatedServers = map[string]vaulttest.Server{"OpenBao": vaulttest.OpenBao, "VaultEnterprise": vaulttest.VaultEnterprise}

// TestMLDSAOnServer runs the conformance suite and a rotation if the server has ML-DSA. On
// any other server, it checks that `signet init` refuses the algorithm and changes nothing.
func TestMLDSAOnServer(t *testing.T) {
	t.Parallel()
	if testMLDSAOn(t, harness.NewVault(t), false) == nil {
		t.Log("the server has no ML-DSA: Signet's refusal was checked, but the conformance suite and the rotation did not run")
	}
}

// TestLongMLDSASimulated runs TestMLDSAOnServer's checks against a simulation of each server
// that has ML-DSA, and then reconciles the logs.
func TestLongMLDSASimulated(t *testing.T) {
	realtest.Long(t)
	t.Parallel()
	for name, server := range simulatedServers {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			stack := testMLDSAOn(t, harness.NewMLDSAVault(t, server), true)
			if stack == nil {
				t.Fatal("the simulation has no ML-DSA")
			}
			auditMLDSA(t, stack, "", "reconcile").Want(t, 0)
		})
	}
}

// testMLDSAOn returns the deployment that it rotated, or nil if the server has no ML-DSA.
func testMLDSAOn(t *testing.T, vault *harness.Vault, audit bool) *harness.Stack {
	t.Helper()
	name := "pq" + strings.ToLower(rand.Text()[:8]) // an external server may be reused
	resources := func() string {
		return fmt.Sprint(vault.Must(t, http.MethodGet, "sys/mounts", nil), vault.Must(t, http.MethodGet, "sys/auth", nil), vault.Must(t, http.MethodGet, "sys/policy", nil))
	}
	if _, health := vault.Do(t, "", http.MethodGet, "sys/health", nil); strings.ContainsAny(fmt.Sprint(health["version"]), "+-") {
		// The version of such a build does not show whether it has ML-DSA, so init has to
		// mount the engine to find out.
		mountTransit(t, vault, "transit")
	}
	before, dir := resources(), t.TempDir()
	result := harness.Command{VaultToken: vault.RootToken}.Run(t, "init", "--name", name+"-init", "--algorithm", "ML-DSA-87", "--dir", dir,
		"--issuer", "http://"+harness.FreeAddr(t), "--vault", vault.Addr, "--redis", "redis://"+harness.NewRedis(t).Addr+"/0")
	after := resources()

	mountTransit(t, vault, "transit")
	conn := rootConn(t, vault)
	if !transittest.HasMLDSA(t, conn) {
		result.Want(t, 1, "ML-DSA requires OpenBao 2.7 or later, or Vault Enterprise", "ES256")
		if after != before {
			t.Errorf("the server changed from\n%s\nto\n%s", before, after)
		}
		if _, err := os.Stat(filepath.Join(dir, "signet.yaml")); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("signet.yaml was left behind: %v", err)
		}
		return nil
	}
	result.Want(t, 0, "mldsa-87, key ring for ML-DSA-87")
	t.Run("conformance", func(t *testing.T) { transittest.RunMLDSA(t, conn) })
	return rotateMLDSA(t, vault, name, audit)
}

// rotateMLDSA requests and verifies tokens until the keeper has retired the first version.
func rotateMLDSA(t *testing.T, vault *harness.Vault, name string, audit bool) *harness.Stack {
	t.Helper()
	ring := name + "-ring"
	stack := harness.NewOn(t, vault, harness.Options{
		Name: name, Rings: []harness.Ring{{Name: ring, Algorithm: "ML-DSA-65"}},
		Keeper: true, Times: &rollingTimes, Audit: audit, LogLevel: "warn", RetryOn503: true,
		EditConfig: strings.NewReplacer("keys: {", "keys: {publish_post_quantum: true, ").Replace,
	})

	var kids sync.Map
	tr := &traffic{
		stack: stack, replicas: []*harness.Signet{stack.Signet(0)}, otherAlgorithms: []string{"ML-DSA-65"},
		interval: 80 * time.Millisecond,
		checkKID: func(kid string, _, _ time.Time) error {
			kids.Store(kid, true)
			return nil
		},
	}

	tr.start(t, 2)
	signers := func() (n int) {
		for range kids.Range {
			n++
		}
		return n
	}

	harness.Eventually(t, 2*time.Minute, "two versions have signed and version 1 is retired", func() bool {
		return signers() > 1 && readKey(t, vault, ring).MinDec > 1
	})
	tr.stop()
	if n, first := tr.failures.report(); n > 0 || tr.verified.Load() == 0 {
		t.Errorf("%d tokens verified and %d failures, starting with:\n%s", tr.verified.Load(), n, first)
	}

	t.Logf("%d tokens from %d versions, %d verified", tr.issued.Load(), signers(), tr.verified.Load())
	return stack
}

// auditMLDSA runs a `signet audit` command on a snapshot of the logs. It copies Vault's log
// first, so that the records cover every signature in it.
func auditMLDSA(t *testing.T, stack *harness.Stack, stdin string, args ...string) harness.Result {
	t.Helper()
	snapshot := func(path string) string {
		text := string(testutil.ReadFile(t, path))
		return testutil.TempFile(t, filepath.Base(path), text[:strings.LastIndexByte(text, '\n')+1])
	}
	logs := []string{"--config", stack.Config(0), "--vault-log", snapshot(stack.Vault.AuditLog(t)), "--records", snapshot(stack.Records(0))}
	return harness.Command{VaultToken: stack.Vault.RootToken, Stdin: stdin}.Run(t, slices.Concat([]string{"audit"}, args, logs)...)
}

// TestLongMLDSASessionAndRevocation follows a session through a key revocation and an audit.
func TestLongMLDSASessionAndRevocation(t *testing.T) {
	realtest.Long(t)
	t.Parallel()
	for name, server := range simulatedServers {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			stack := harness.NewOn(t, harness.NewMLDSAVault(t, server), harness.Options{
				Rings: []harness.Ring{{Name: "pq", Algorithm: "ML-DSA-65"}}, Audit: true, RetryOn503: true,
			})
			s, operator := stack.Signet(0), harness.Command{VaultToken: stack.Vault.NewToken(t, "signet-key-operator")}
			first, refreshToken := s.StartSession(t, stack.Demo, "user:alice")
			kid := harness.KID(t, first)
			if !s.Active(t, stack.Demo, first) || !strings.Contains(s.Ops(t, "/status"), "ML-DSA-65") {
				t.Error("the token is inactive, or the status page lacks the ring")
			}
			if len(s.KIDs(t)) != 0 || !strings.Contains(s.Log(), "lacks the keys of the default ring") {
				t.Errorf("got kids %v in the standard JWKS, want none and a warning", s.KIDs(t))
			}
			jwks := testutil.TempFile(t, "jwks.json", string(s.Get(t, "/.well-known/jwks-all.json").Want(t, http.StatusOK).Body))

			operator.Run(t, "keys", "revoke", "--config", stack.Config(0), "--kid", kid, "--yes").Want(t, 0, "is now the signing version")
			harness.Eventually(t, time.Minute, "the revoked key's token is inactive", func() bool { return !s.Active(t, stack.Demo, first) })
			second := s.Refresh(t, stack.Demo, refreshToken).Want(t, http.StatusOK).String(t, "access_token")
			if harness.KID(t, second) == kid || !s.Active(t, stack.Demo, second) {
				t.Error("the refreshed token is inactive or has the revoked kid")
			}
			operator.Run(t, "keys", "list", "--config", stack.Config(0)).Want(t, 0, harness.KID(t, second))

			auditMLDSA(t, stack, second, "trace", "-").Want(t, 0, "verified with key "+harness.KID(t, second))
			auditMLDSA(t, stack, first, "trace", "-", "--jwks", jwks).Want(t, 0, "verified with key "+kid)
			auditMLDSA(t, stack, "", "reconcile").Want(t, 0)
			auditMLDSA(t, stack, "", "report", "--format", "json").Want(t, 0, "pq")

			// The denial holds even if another policy allows the parameters.
			stack.Vault.Must(t, http.MethodPut, "sys/policies/acl/wide", map[string]string{
				"policy": `path "transit/sign/pq" {` + "\n" + `capabilities = ["update"]` + "\n" + `allowed_parameters = {"*" = []}` + "\n}",
			})
			token := stack.Vault.NewToken(t, "signet-issuer", "wide")
			for parameter, want := range map[string]int{"prehashed": http.StatusForbidden, "hash_algorithm": http.StatusForbidden, "other": http.StatusOK} {
				in := map[string]string{"input": "eA==", "key_version": "2", "marshaling_algorithm": "jws", parameter: "true"}
				if status, _ := stack.Vault.Do(t, token, http.MethodPost, "transit/sign/pq", in); status != want {
					t.Errorf("signing with the parameter %s: got status %d, want %d", parameter, status, want)
				}
			}
		})
	}
}
