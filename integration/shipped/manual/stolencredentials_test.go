package manual

import (
	"crypto"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"math/big"
	"net/http"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"signet/integration/harness"
	"signet/testutil"
	"signet/testutil/doctest"
	"signet/testutil/pemtest"
	"signet/testutil/redistest"
)

// TestStolenCredentialsRunbook follows the runbook for a compromised host that had the
// credentials of both roles, and saw the login service's secret. The attacker uses them after
// every step. In the end, nothing of theirs may work, and the legitimate host must sign without
// a restart.
func TestStolenCredentialsRunbook(t *testing.T) {
	t.Parallel()
	harness.OnlyOn(t, harness.Process)
	for name, setUp := range map[string]func(*incident, *testing.T) (lockOut func()){
		"approle":         (*incident).useAppRole,
		"jwt":             (*incident).useJWT,
		"cert":            (*incident).useRenamedCertificates,
		"cert with a CRL": (*incident).useCRL,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			in := newIncident(t, false)
			lockOut := setUp(in, t)
			before := in.host.ClientCredentials(t, in.Demo)
			in.attacker.client = &in.Other
			in.attacker.wantAccess(t, "MAC secret, access token, client secret, forged token, key management, session, signing")

			leases := in.leases(t, in.method)
			if len(leases) == 0 || len(in.leases(t, "mistyped")) > 0 {
				t.Errorf("got the leases %q, want some, and only at the right mount", leases)
			}

			section := in.page.Section(t, stolenSection)
			for _, step := range inPageOrder(t, section, []pageAction{
				{"Isolate the compromised host", lockOut},
				{"all Vault tokens of the", in.revokeLogins},
				{"#log-out-all-users)", func() { in.logOutAllUsers(t) }},
				{"signet keys revoke --all", func() {
					out := in.asKeyOperator(t).run(t, confirmed(section.BlockWith(t, "signet keys revoke")))
					section.SampleOf(t, "signet keys revoke", "Version 3", "Version 2").WantSamples(t, out)
				}},
				{"#leaked-client-secret)", func() {
					in.awaitNewKey(t, before) // so that the attacker has something to lose
					in.replaceLeakedSecret(t)
				}},
			}) {
				step.run()
				in.attacker.act(t)
			}
			in.attacker.wantAccess(t, "")
			in.checkKeyGone(t, before)

			if in.method == "approle" { // the legitimate keeper keeps its token, and so its lease
				listed := in.asOperator(t).run(t, section.BlockWith(t, "secret-id list"))
				wantText(t, "the list of SecretIDs", listed, "used by this host")
				wantNoText(t, "the list of SecretIDs", listed, "app2")
				in.checkClients(t, section)
			} else {
				harness.Eventually(t, time.Minute, "the earlier leases are gone", func() bool {
					return !slices.ContainsFunc(in.leases(t, in.method), func(lease any) bool { return slices.Contains(leases, lease) })
				})
			}
		})
	}
}

// awaitNewKey waits until the legitimate host no longer signs with the key of an earlier token.
func (in *incident) awaitNewKey(t *testing.T, earlier string) {
	t.Helper()
	harness.Eventually(t, time.Minute, "the legitimate host signs with a new key", func() bool {
		resp := harness.TryToken(t, in.Stack, in.host)
		return resp.Status == http.StatusOK && harness.KID(t, resp.String(t, "access_token")) != harness.KID(t, earlier)
	})
}

const stolenSection = "Stolen credentials or compromised host"

// vaultRoles lists the roles whose credentials the compromised host had.
var vaultRoles = []string{"issuer", "keeper"}

// An incident is a deployment, some of whose credentials an attacker has.
type incident struct {
	*harness.Stack

	page doctest.Page
	term terminal        // a Vault administrator's, in the directory of signet.yaml
	host *harness.Signet // a legitimate replica
	tls  redistest.PEMFiles

	method       string              // the auth method, which is also its mount
	editConfig   func(string) string // applied to the configuration of each new replica
	revokeLogins func()              // the second part of the runbook's first step

	loginService harness.Client // with the secret that the legitimate service has
	attacker     *attacker
}

// newIncident starts a deployment. With raft, its Vault supports snapshots instead of TLS.
func newIncident(t *testing.T, raft bool) *incident {
	t.Helper()
	in := &incident{
		page: readIncidents(t), tls: redistest.Certificates(t),
		method: "approle", editConfig: func(config string) string { return config },
	}
	in.attacker = &attacker{in: in, logins: map[string]vaultLogin{}, vaultTokens: map[string][]string{}}
	in.Stack = harness.New(t, &harness.Options{
		TLS: &in.tls, Raft: raft, Keeper: true, RetryOn503: true,
		EditConfig: func(config string) string { return in.editConfig(config) },
	})
	in.host, in.loginService = in.Signet(0), in.Other
	in.term = newTerminal(t, filepath.Dir(in.Config(0))).withStack(in.Stack, in.Vault.RootToken)
	in.term.checkStderr = wantNoWarning
	in.write(t, "signet.yaml", string(testutil.ReadFile(t, in.Config(0))))
	return in
}

func (in *incident) write(t *testing.T, name, text string) {
	t.Helper()
	testutil.WriteIn(t, in.term.dir, name, text)
}

// reconfigure edits the operator's signet.yaml and the first replica's.
func (in *incident) reconfigure(t *testing.T, edit func(config string) string) {
	t.Helper()
	config := edit(string(testutil.ReadFile(t, in.Config(0))))
	testutil.WriteFile(t, in.Config(0), config)
	in.write(t, "signet.yaml", config)
}

// leases returns what the runbook's check lists for an auth mount.
func (in *incident) leases(t *testing.T, mount string) []any {
	t.Helper()
	match := regexp.MustCompile("`vault list (sys/leases/\\S+)`").FindStringSubmatch(in.page.Section(t, stolenSection).Text)
	if match == nil {
		t.Fatal("the runbook does not list the leases")
	}
	_, body := in.Vault.Do(t, in.Vault.RootToken, "LIST", strings.Replace(match[1], "MOUNT", mount, 1), nil)
	data, _ := body["data"].(map[string]any)
	keys, _ := data["keys"].([]any)
	return keys
}

// confirmed adds --yes to each command, because there is no terminal for a prompt.
func confirmed(commands string) string { return strings.ReplaceAll(commands, "\n", " --yes\n") }

func (in *incident) useAppRole(t *testing.T) (lockOut func()) {
	t.Helper()
	for role, flag := range map[string]string{"issuer": "", "keeper": "--keeper"} {
		in.attacker.logins[role] = vaultLogin{body: map[string]string{
			"role_id":   in.term.run(t, "vault read -field=role_id auth/approle/role/signet-"+role+"/role-id"),
			"secret_id": in.term.run(t, `vault unwrap -field=secret_id "$(signet vault secret-id new --for app2 `+flag+`)"`),
		}}
	}

	operator := in.asOperator(t)
	in.revokeLogins = func() {} // one command does both
	return func() {
		out := operator.run(t, confirmed(in.page.BlockWith(t, "--for HOST", "HOST", "app2")))
		in.page.SampleOf(t, "--for HOST", "ee9f68e3-e037-2a0b-38b3-22244b454768", "...-...", "tokens   3", "tokens ...").WantSamples(t, out)
	}
}

// switchMethod replaces the legitimate replica with one that uses an auth method other than
// AppRole. In settings and boundTo, ROLE stands for each role.
func (in *incident) switchMethod(t *testing.T, method, settings, boundTo, initFlags string) {
	t.Helper()
	forRole := func(text, role string) string { return strings.ReplaceAll(text, "ROLE", role) }
	auth := "{method: " + method + ", role: signet-ROLE, " + settings + "}"
	sections := fmt.Sprintf("vault: {address: %q, ca_cert: %q, auth: %s}\nkeeper: {vault: {auth: %s}}\n",
		in.Vault.TLSAddr, in.tls.CA, forRole(auth, "issuer"), forRole(auth, "keeper"))
	in.method = method
	in.editConfig = func(config string) string {
		return regexp.MustCompile(`(?m)^vault:\n(  .*\n)+keeper: .*\n`).ReplaceAllLiteralString(config, sections)
	}
	in.revokeLogins = func() {
		in.term.run(t, in.page.Section(t, stolenSection).BlockWith(t, "vault lease revoke", "MOUNT", method))
	}

	in.host.Stop(t)
	in.term.env = append(in.term.env, "VAULT_ADDR="+in.Vault.TLSAddr, "VAULT_CACERT="+in.tls.CA)
	in.write(t, "signet.yaml", in.editConfig(string(testutil.ReadFile(t, in.Config(0)))))
	in.term.run(t, "signet vault init --bound-to "+forRole(boundTo, "issuer")+" --keeper-bound-to "+forRole(boundTo, "keeper")+" "+initFlags)
	in.host = in.StartSignet(t)
	in.host.WaitReady(t)
}

// rebind runs the runbook's command that binds the roles to new identities.
func (in *incident) rebind(t *testing.T, issuer, keeper string) {
	t.Helper()
	in.term.run(t, in.page.BlockWith(t, "--bound-to", "NEW_KEEPER", keeper, "NEW", issuer))
}

func (in *incident) useJWT(t *testing.T) (lockOut func()) {
	t.Helper()
	key, _ := harness.NewClusterKey(t)
	in.Vault.Must(t, http.MethodPost, "sys/auth/jwt", map[string]string{"type": "jwt"})
	in.Vault.Must(t, http.MethodPost, "auth/jwt/config", map[string]any{"jwt_validation_pubkeys": pemtest.Public(t, key.Public())})
	issue := func(role, subject string) string {
		jwt := harness.SignJWT(t, key, map[string]any{"sub": subject, "aud": "vault", "iat": time.Now().Unix(), "exp": time.Now().Add(time.Hour).Unix()})
		in.write(t, role+".jwt", jwt)
		return jwt
	}
	for _, role := range vaultRoles {
		in.attacker.logins[role] = vaultLogin{body: map[string]string{"role": "signet-" + role, "jwt": issue(role, "old-"+role)}}
	}
	in.switchMethod(t, "jwt", "jwt_file: ROLE.jwt", "old-ROLE", "--bound-audience vault")
	return func() {
		for _, role := range vaultRoles {
			issue(role, "new-"+role)
		}
		in.rebind(t, "new-issuer", "new-keeper")
	}
}

// useCertificates sets up the cert auth method, and returns the CA.
func (in *incident) useCertificates(t *testing.T) *pemtest.Certificate {
	t.Helper()
	ca := pemtest.NewCA(t, func(c *x509.Certificate) { c.KeyUsage |= x509.KeyUsageCRLSign })
	in.Vault.Must(t, http.MethodPost, "sys/auth/cert", map[string]string{"type": "cert"})
	for _, role := range vaultRoles {
		in.attacker.logins[role] = in.issueCertificate(t, ca, role, "old")
	}
	in.switchMethod(t, "cert", "cert: ROLE.pem, key: ROLE-key.pem", "ROLE-chain.pem", "")
	return ca
}

// issueCertificate gives the legitimate host a new certificate for a role.
func (in *incident) issueCertificate(t *testing.T, ca *pemtest.Certificate, role, name string) vaultLogin {
	t.Helper()
	name += "-" + role
	certificate := ca.Issue(t, name+".test", func(c *x509.Certificate) { c.Subject.CommonName = name })
	in.write(t, role+".pem", certificate.PEM())
	in.write(t, role+"-key.pem", certificate.KeyPEM(t))
	in.write(t, role+"-chain.pem", certificate.PEM()+ca.PEM())
	return vaultLogin{body: map[string]string{"name": "signet-" + role}, certificates: []tls.Certificate{*certificate.TLS()}}
}

func (in *incident) useRenamedCertificates(t *testing.T) (lockOut func()) {
	t.Helper()
	ca := in.useCertificates(t)
	return func() {
		renamed := in.issueCertificate(t, ca, "issuer", "new")
		in.issueCertificate(t, ca, "keeper", "new")

		withoutCA := in.page.BlockWith(t, "--bound-to", "NEW_KEEPER", "keeper.pem", "NEW", "issuer.pem")
		wantText(t, "the output without the CA", in.term.run(t, strings.TrimSpace(withoutCA)+" 2>&1 || echo refused"), "refused")
		if in.logIn(t, in.attacker.logins["issuer"]) == "" {
			t.Error("the refused command changed the role")
		}

		in.rebind(t, "issuer-chain.pem", "keeper-chain.pem")
		if in.logIn(t, renamed) == "" {
			t.Error("Vault rejects the new certificate")
		}
	}
}

func (in *incident) useCRL(t *testing.T) (lockOut func()) {
	t.Helper()
	ca := in.useCertificates(t)
	return func() {
		list := &x509.RevocationList{Number: big.NewInt(1), ThisUpdate: time.Now(), NextUpdate: time.Now().Add(time.Hour)}
		for _, role := range vaultRoles {
			in.issueCertificate(t, ca, role, "old")
			list.RevokedCertificateEntries = append(list.RevokedCertificateEntries,
				x509.RevocationListEntry{SerialNumber: in.attacker.logins[role].certificates[0].Leaf.SerialNumber, RevocationTime: time.Now()})
		}
		key, _ := ca.TLS().PrivateKey.(crypto.Signer)
		der, err := x509.CreateRevocationList(rand.Reader, list, ca.Chain[0], key)
		if err != nil {
			t.Fatal(err)
		}
		in.write(t, "crl.pem", string(pem.EncodeToMemory(&pem.Block{Type: "X509 CRL", Bytes: der})))
		out := in.term.run(t, in.page.BlockWith(t, "/crls/", "MOUNT", "cert"))
		for _, entry := range list.RevokedCertificateEntries {
			if !strings.Contains(out, entry.SerialNumber.String()) {
				t.Errorf("the runbook's check does not show the serial number %s:\n%s", entry.SerialNumber, out)
			}
		}
	}
}
