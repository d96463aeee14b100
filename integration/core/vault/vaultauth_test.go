package vault_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"encoding/pem"
	"math/big"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"signet/integration/harness"
	"signet/testutil"
	"signet/testutil/pemtest"
	"signet/testutil/redistest"
)

// cluster is a fake Kubernetes cluster with one service account. It issues tokens and
// serves the TokenReview API:
// https://kubernetes.io/docs/reference/kubernetes-api/authentication-resources/token-review-v1/
type cluster struct {
	key        *ecdsa.PrivateKey
	validToken atomic.Value // string; the most recently issued token
}

const serviceAccountUID = "5f7a1c0e-6a41-4c52-9a8f-2b0d6f0f9a11"

// issueToken returns a new service account token and invalidates all earlier ones.
func (c *cluster) issueToken(t *testing.T, id string) string {
	t.Helper()
	token := harness.SignJWT(t, c.key, map[string]any{
		"iss": "https://kubernetes.default.svc", "aud": []string{"vault"}, "sub": "system:serviceaccount:tokens:signet", "jti": id,
		"iat": time.Now().Unix(), "exp": time.Now().Add(time.Hour).Unix(),
		"kubernetes.io": map[string]any{"namespace": "tokens", "serviceaccount": map[string]string{"name": "signet", "uid": serviceAccountUID}},
	})
	c.validToken.Store(token)
	return token
}

// ServeHTTP handles TokenReview requests from Vault's kubernetes auth method.
func (c *cluster) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var review struct {
		Spec struct {
			Token string `json:"token"`
		} `json:"spec"`
	}
	if r.URL.Path != "/apis/authentication.k8s.io/v1/tokenreviews" || json.NewDecoder(r.Body).Decode(&review) != nil {
		w.WriteHeader(http.StatusNotFound)
		return
	}
	status := map[string]any{"authenticated": false}
	if review.Spec.Token == c.validToken.Load() {
		status = map[string]any{
			"authenticated": true, "audiences": []string{"vault"},
			"user": map[string]string{"username": "system:serviceaccount:tokens:signet", "uid": serviceAccountUID},
		}
	}
	w.WriteHeader(http.StatusCreated)
	_ = json.NewEncoder(w).Encode(map[string]any{"apiVersion": "authentication.k8s.io/v1", "kind": "TokenReview", "status": status})
}

// kubernetesAuthConfig returns the configuration of the kubernetes auth method. OpenBao
// requires a CA certificate even if the API server does not use TLS.
func kubernetesAuthConfig(t *testing.T, apiServer string) map[string]any {
	t.Helper()
	return map[string]any{"kubernetes_host": apiServer, "kubernetes_ca_cert": pemtest.NewCA(t).PEM(), "disable_local_ca_jwt": true}
}

// enableAuthMethods enables the kubernetes, jwt and cert auth methods, each with a role
// that grants the signet-issuer policy.
func enableAuthMethods(t *testing.T, vault *harness.Vault, c *cluster, apiServer, certificateFile string) {
	t.Helper()
	certificate := testutil.ReadFile(t, certificateFile)
	for _, method := range []string{"kubernetes", "jwt", "cert"} {
		vault.Must(t, http.MethodPost, "sys/auth/"+method, map[string]string{"type": method})
	}
	vault.Must(t, http.MethodPost, "auth/kubernetes/config", kubernetesAuthConfig(t, apiServer))
	vault.Must(t, http.MethodPost, "auth/jwt/config", map[string]any{"jwt_validation_pubkeys": pemtest.Public(t, c.key.Public())})
	for path, role := range map[string]map[string]any{
		"auth/kubernetes/role/signet-issuer": {"bound_service_account_names": "signet", "bound_service_account_namespaces": "tokens"},
		"auth/jwt/role/signet-issuer":        {"role_type": "jwt", "user_claim": "sub", "bound_audiences": "vault", "bound_subject": "system:serviceaccount:tokens:signet"},
		"auth/cert/certs/signet-issuer":      {"certificate": string(certificate)},
	} {
		role["token_policies"] = "signet-issuer"
		role["token_no_default_policy"] = true
		role["token_ttl"] = "4s" // short enough to observe a renewal
		vault.Must(t, http.MethodPost, path, role)
	}
}

var vaultSection = regexp.MustCompile(`(?m)^vault:\n(  .*\n)+`)

// TestVaultAuthMethods starts replicas that authenticate to Vault with the kubernetes, jwt
// and cert methods. Every replica must be able to sign, and the replica that uses
// kubernetes auth must pick up a rotated JWT file.
func TestVaultAuthMethods(t *testing.T) {
	t.Parallel()
	harness.OnlyOn(t, harness.Process)
	key, _ := harness.NewClusterKey(t)
	kubernetes := &cluster{key: key}
	apiServer := httptest.NewServer(kubernetes)
	defer apiServer.Close()
	files := redistest.Certificates(t)
	jwtFile := filepath.Join(t.TempDir(), "token")
	firstJWT := kubernetes.issueToken(t, "first")
	testutil.WriteFile(t, jwtFile, firstJWT)

	// section is the "vault" section of the next replica's configuration. It starts out
	// empty, which selects the harness's default section, because "signet vault init" needs
	// that default.
	var section string
	stack := harness.New(t, &harness.Options{
		TLS: &files,
		BeforeServe: func(s *harness.Stack) {
			enableAuthMethods(t, s.Vault, kubernetes, apiServer.URL, files.Cert)
			section = "vault:\n  address: " + s.Vault.Addr + "\n  insecure: true\n  auth: {method: kubernetes, role: signet-issuer, jwt_file: " + jwtFile + "}\n"
		},
		EditConfig: func(config string) string {
			if section == "" {
				return config
			}
			return vaultSection.ReplaceAllLiteralString(config, section)
		},
	})
	section = strings.Replace(section, "kubernetes", "jwt", 1)
	stack.StartSignet(t).WaitReady(t)
	section = "vault:\n  address: " + stack.Vault.TLSAddr + "\n  ca_cert: " + files.CA + "\n  auth: {method: cert, cert: " + files.Cert + ", key: " + files.Key + "}\n"
	stack.StartSignet(t).WaitReady(t)

	// Every replica can sign.
	kubernetesReplica, jwtReplica, certReplica := stack.Signet(0), stack.Signet(1), stack.Signet(2)
	for method, s := range map[string]*harness.Signet{"kubernetes": kubernetesReplica, "jwt": jwtReplica, "cert": certReplica} {
		if status := harness.TryToken(t, stack, s).Status; status != http.StatusOK {
			t.Errorf("replica with auth method %s: got status %d, want 200", method, status)
		}
	}

	// Rotate the JWT and revoke the first replica's Vault token. The replica cannot
	// reauthenticate until the new JWT has been written to the file.
	secondJWT := kubernetes.issueToken(t, "second")
	stack.Vault.Must(t, http.MethodPut, "sys/leases/revoke-prefix/auth/kubernetes/login", nil)
	harness.Eventually(t, 20*time.Second, "the old JWT is rejected", func() bool {
		return harness.TryToken(t, stack, kubernetesReplica).Status == http.StatusServiceUnavailable
	})
	// Vault gives the same response if the API server rejects Vault's own token.
	harness.Command{}.Run(t, "vault", "check", "--config", stack.Config(0)).Want(t, 3, "token_reviewer_jwt")
	testutil.WriteFile(t, jwtFile, secondJWT)
	harness.Eventually(t, 20*time.Second, "the replica uses the new JWT", func() bool {
		return harness.TryToken(t, stack, kubernetesReplica).Status == http.StatusOK
	})
	log := kubernetesReplica.Log()
	if !strings.Contains(log, jwtFile) || !strings.Contains(log, "the role binds its service account") {
		t.Errorf("the log does not identify the rejected JWT:\n%s", log)
	}
	if !strings.Contains(log, "token_reviewer_jwt") {
		t.Errorf("the log does not name the reviewer's token as a possible cause:\n%s", log)
	}
	if strings.Contains(log, firstJWT) || strings.Contains(log, secondJWT) {
		t.Error("the log contains a JWT")
	}

	harness.Eventually(t, 20*time.Second, "the token from cert auth is renewed", func() bool {
		return certReplica.Metric(t, "signet_vault_requests_total", `operation="renew",result="ok"`) > 0
	})
	checkCertAuthRole(t, stack.Vault, stack.Config(2))
}

// checkCertAuthRole creates a cert auth role by passing a leaf certificate and its CA to
// "signet vault init". Vault must then accept a certificate from that CA only if it has the
// same common name as the leaf.
func checkCertAuthRole(t *testing.T, vault *harness.Vault, config string) {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader) // shared by the CA and all leaves
	if err != nil {
		t.Fatal(err)
	}
	ca := &x509.Certificate{SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "CA"}, IsCA: true, BasicConstraintsValid: true, NotAfter: time.Now().Add(time.Hour)}

	sign := func(certificate *x509.Certificate) (der []byte) {
		t.Helper()
		der, err := x509.CreateCertificate(rand.Reader, certificate, ca, key.Public(), key)
		if err != nil {
			t.Fatal(err)
		}
		return der
	}

	issue := func(serial int64, name string) (der []byte) {
		t.Helper()
		return sign(&x509.Certificate{
			SerialNumber: big.NewInt(serial), Subject: pkix.Name{CommonName: name}, NotAfter: ca.NotAfter,
			ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
		})
	}

	var chain []byte
	for _, der := range [][]byte{issue(2, "signet"), sign(ca)} {
		chain = append(chain, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})...)
	}
	chainFile := testutil.TempFile(t, "chain.pem", chain)
	harness.Command{VaultToken: vault.RootToken}.Run(t, "vault", "init", "--config", config, "--bound-to", chainFile).Want(t, 0)

	for name, want := range map[string]int{"signet": http.StatusOK, "signet2": http.StatusBadRequest} {
		client := &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{
			InsecureSkipVerify: true,
			Certificates:       []tls.Certificate{{Certificate: [][]byte{issue(3, name)}, PrivateKey: key}},
		}}}
		resp, err := client.Post(vault.TLSAddr+"/v1/auth/cert/login", "application/json", strings.NewReader(`{"name":"signet-issuer"}`)) //nolint:noctx // bounded by the test
		if err != nil {
			t.Fatal(err)
		}

		_ = resp.Body.Close()
		if resp.StatusCode != want {
			t.Errorf("certificate with common name %s: got status %d, want %d", name, resp.StatusCode, want)
		}
	}
}
