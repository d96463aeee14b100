package vaultinit_test

import (
	"crypto/ed25519"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"maps"
	"math/big"
	"net/url"
	"slices"
	"strings"
	"testing"

	"signet/admin/vaultinit"
	"signet/internal/deployment"
	"signet/testutil/expect"
	"signet/vaultkeys"
	"signet/vaultkeys/vaultapi"
	"signet/vaultkeys/vaultspec"
)

// Two deployments share only the transit engine and the auth method.
func TestTwoDeployments(t *testing.T) {
	f := newFakeVault()
	mustRun(t, f, nil)
	deploy := func(name deployment.Name, rings ...string) func(*vaultinit.Config) {
		return func(c *vaultinit.Config) {
			c.Name = name
			c.Rings = nil
			for _, ring := range rings {
				c.Rings = append(c.Rings, vaultkeys.RingConfig{Name: ring, Algorithm: "ES256"})
			}
		}
	}
	out := mustRun(t, f, deploy("shop", "shop-es256"))
	wantWrites(t, f, "transit/keys/shop-es256", "transit/keys/shop-refresh", "sys/mounts/shop-revocations",
		"sys/policies/acl/shop-issuer", "sys/policies/acl/shop-keeper", "sys/policies/acl/shop-auditor", "sys/policies/acl/shop-key-operator",
		"auth/approle/role/shop-issuer", "auth/approle/role/shop-keeper", "shop-revocations/config")
	if !strings.Contains(out, "\nname: shop\n") {
		t.Errorf("the output omits the deployment name:\n%s", out)
	}

	f.stored["transit/keys/unowned"] = map[string]any{"type": "ecdsa-p256"}
	for name, c := range map[string]struct {
		change func(*vaultinit.Config)
		want   []string
	}{
		"another deployment's ring": {
			change: deploy("shop", "shop-es256", "web"),
			want: []string{
				"transit/keys/web belongs to the deployment signet, whose policy signet-issuer covers it",
				"different key name under rings", "`name: signet`",
			},
		},
		"another deployment's MAC key": {
			change: func(c *vaultinit.Config) { c.MACKey = "shop-refresh" },
			want:   []string{"whose policy shop-issuer covers it", "under refresh.mac_key"},
		},
		"unowned key":  {change: deploy("shop", "shop-es256", "unowned")},
		"invalid name": {change: deploy("Shop", "shop-es256"), want: []string{`name "Shop"`}},
	} {
		t.Run(name, func(t *testing.T) {
			out, err := run(t, f, func(cfg *vaultinit.Config) {
				cfg.DryRun = true
				c.change(cfg)
			})
			if (err != nil) != (c.want != nil) {
				t.Fatalf("got %v, want an error containing %q\n%s", err, c.want, out)
			}
			for _, want := range c.want {
				if !strings.Contains(err.Error(), want) {
					t.Errorf("the error lacks %q: %v", want, err)
				}
			}
		})
	}
}

// Without the list of policies, Run cannot tell whether an existing key belongs to another
// deployment. It needs the list only for a key that its own policy does not cover.
func TestPolicyListingDenied(t *testing.T) {
	f := newFakeVault()
	f.fail["read sys/policy"] = vaultapi.ErrPermissionDenied
	mustRun(t, f, nil)
	mustRun(t, f, nil)

	delete(f.stored, "sys/policies/acl/signet-issuer")
	_, err := run(t, f, nil)
	wantError(t, err, "sys/policy", vaultapi.ErrPermissionDenied.Error())
	wantWrites(t, f)
}

func TestWorkloads(t *testing.T) {
	clientPEM := newCertificate(t, &x509.Certificate{Subject: pkix.Name{CommonName: "signet"}}, nil).text
	for method, c := range map[string]struct {
		rolePrefix string
		config     map[string]any // the auth method's settings, if it needs any
		role       map[string]any
		issuer     string
		keeper     string // the keeper's workload; if empty, the keeper's role is not checked
		tooBroad   string // a binding that matches several workloads, if one exists

		// setupCommands holds the command that Run suggests when the auth method is not
		// enabled, followed by the one that it suggests when the method is not configured.
		setupCommands []string
	}{
		vaultspec.Kubernetes: {
			rolePrefix: "auth/kubernetes/role/signet-",
			config:     map[string]any{"kubernetes_host": "https://kubernetes"},
			role: map[string]any{
				"bound_service_account_namespaces": []any{"prod"}, "bound_service_account_names": []any{"signet"}, "audience": "vault",
			},
			issuer: "prod/signet", keeper: "prod/keeper", tooBroad: "prod/*",
			setupCommands: []string{"`vault auth enable -path=kubernetes kubernetes`", "`vault write auth/kubernetes/config kubernetes_host="},
		},
		vaultspec.JWT: {
			rolePrefix: "auth/jwt/role/signet-",
			config:     map[string]any{"jwks_url": "https://issuer/jwks"},
			role:       map[string]any{"role_type": "jwt", "user_claim": "sub", "bound_subject": "repo:signet", "bound_audiences": []any{"vault"}},
			issuer:     "repo:signet", keeper: "repo:keeper",
			setupCommands: []string{"`vault auth enable -path=jwt jwt`", "`vault write auth/jwt/config jwks_url="},
		},
		vaultspec.Cert: {
			rolePrefix:    "auth/cert/certs/signet-",
			role:          map[string]any{"certificate": clientPEM},
			issuer:        clientPEM,
			tooBroad:      newCA(t).text,
			setupCommands: []string{"`vault auth enable -path=cert cert`"},
		},
	} {
		t.Run(method, func(t *testing.T) {
			f := newFakeVault()
			login := func(workload string) vaultspec.Login {
				return vaultspec.Login{Method: method, Bound: workload, Audience: "vault"}
			}
			withIssuer := func(workload string) func(*vaultinit.Config) {
				return func(c *vaultinit.Config) { c.Issuer = login(workload) }
			}
			wantRejected := func(want string, change func(*vaultinit.Config)) {
				t.Helper()
				if out, err := run(t, f, change); err == nil || !strings.Contains(err.Error(), want) {
					t.Errorf("got %v, want an error containing %q\n%s", err, want, out)
				}
				wantWrites(t, f)
			}
			wantRole := func() {
				t.Helper()
				for field, want := range c.role {
					if got := f.stored[c.rolePrefix+"issuer"][field]; !equal(got, want) {
						t.Errorf("got %s = %v, want %v", field, got, want)
					}
				}
			}

			// Run fails while the auth method is not enabled, and again while it is enabled
			// but not configured.
			wantRejected(c.setupCommands[0], withIssuer(c.issuer))
			f.stored["sys/auth"][method+"/"] = map[string]any{"type": method}
			if c.config != nil {
				wantRejected(c.setupCommands[1], withIssuer(c.issuer))
				f.stored["auth/"+method+"/config"] = c.config
			}

			wantRejected("--bound-to", withIssuer(""))
			if c.tooBroad != "" {
				wantRejected("signet-issuer: ", withIssuer(c.tooBroad))
			}
			wantRejected("omit the credentials directory", func(cfg *vaultinit.Config) {
				cfg.Issuer = login(c.issuer)
				cfg.CredentialsDir = t.TempDir()
			})

			// Run creates a role only for the issuer, because the keeper has no workload.
			out := mustRun(t, f, withIssuer(c.issuer))
			wantRole()
			role := f.stored[c.rolePrefix+"issuer"]
			for field, want := range map[string]any{
				"token_policies": []any{"signet-issuer"}, "token_no_default_policy": true, "token_max_ttl": 86400.0, "token_type": "service",
			} {
				if got := role[field]; !equal(got, want) {
					t.Errorf("got %s = %v, want %v", field, got, want)
				}
			}
			expect.Equal(t, "the keeper's role without a workload", f.stored[c.rolePrefix+"keeper"], nil)
			expect.Equal(t, "the keeper's AppRole", f.stored["auth/approle/role/signet-keeper"], nil)
			if strings.Contains(out, "secret_id") {
				t.Errorf("the report mentions a SecretID:\n%s", out)
			}

			// A later run that specifies no workload keeps the existing binding, even when
			// it updates the role.
			mustRun(t, f, withIssuer(""))
			wantWrites(t, f)
			role["token_no_default_policy"] = false
			mustRun(t, f, withIssuer(""))
			wantWrites(t, f, c.rolePrefix+"issuer")
			wantRole()

			if method == vaultspec.JWT { // Vault resets this field in every write that omits it
				maps.Copy(f.stored[c.rolePrefix+"issuer"], map[string]any{"token_no_default_policy": false, "bound_claims_type": "glob"})
				mustRun(t, f, withIssuer(""))
				wantWrites(t, f, c.rolePrefix+"issuer")
				expect.Equal(t, "bound_claims_type", f.stored[c.rolePrefix+"issuer"]["bound_claims_type"], any("glob"))
			}

			// The keeper's workload must differ from the issuer's.
			withKeeper := func(workload string) func(*vaultinit.Config) {
				return func(cfg *vaultinit.Config) {
					cfg.Issuer = login(c.issuer)
					cfg.Keeper.Bound = workload
				}
			}
			wantRejected("the same workload", withKeeper(c.issuer))
			if c.keeper != "" {
				mustRun(t, f, withKeeper(c.keeper))
				wantWrites(t, f, c.rolePrefix+"keeper")
			}
		})
	}
}

// If the certificate file includes the CA certificate, and the client certificate has a
// name without wildcards, the role trusts that CA and name, so that renewed certificates
// keep working. Otherwise the role pins the client certificate.
func TestRenewedCertificates(t *testing.T) {
	ca := newCA(t)
	uri, err := url.Parse("spiffe://example.com/signet")
	if err != nil {
		t.Fatal(err)
	}

	for name, c := range map[string]struct {
		client   x509.Certificate
		caPEM    string // the CA certificate in the file, if any
		caFirst  bool
		inferred bool              // sets BoundInferred and adds an existing role whose certificate is "old"
		want     map[string]string // expected role fields; nil means that the client certificate is pinned
	}{
		"several names": {
			client: x509.Certificate{
				Subject: pkix.Name{CommonName: "signet"}, DNSNames: []string{"*.example.com", "signet.example.com", "localhost"},
			},
			caPEM: ca.text,
			want: map[string]string{
				"certificate": ca.text, "allowed_common_names": "[signet]", "allowed_dns_sans": "[signet.example.com]", "allowed_uri_sans": "[]",
			},
		},
		"CA first": {
			client: x509.Certificate{Subject: pkix.Name{CommonName: "signet"}}, caPEM: ca.text, caFirst: true,
			want: map[string]string{"certificate": ca.text, "allowed_common_names": "[signet]"},
		},
		"SPIFFE ID": {
			client: x509.Certificate{URIs: []*url.URL{uri}}, caPEM: ca.text,
			want: map[string]string{"certificate": ca.text, "allowed_common_names": "[]", "allowed_uri_sans": "[spiffe://example.com/signet]"},
		},
		"only a wildcard name": {client: x509.Certificate{Subject: pkix.Name{CommonName: "*"}}, caPEM: ca.text},
		"unrelated CA":         {client: x509.Certificate{Subject: pkix.Name{CommonName: "signet"}}, caPEM: newCA(t).text},
		"no CA":                {client: x509.Certificate{Subject: pkix.Name{CommonName: "signet"}}},
		"existing role keeps its certificate": {
			client: x509.Certificate{Subject: pkix.Name{CommonName: "signet"}}, caPEM: ca.text,
			inferred: true, want: map[string]string{"certificate": "old"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFakeVault()
			f.stored["sys/auth"]["cert/"] = map[string]any{"type": "cert"}
			if c.inferred {
				f.stored["auth/cert/certs/signet-issuer"] = map[string]any{"certificate": "old"}
			}
			client := newCertificate(t, &c.client, &ca)
			if c.want == nil {
				c.want = map[string]string{"certificate": client.text, "allowed_common_names": "[]"}
			}
			file := client.text + c.caPEM
			if c.caFirst {
				file = c.caPEM + client.text
			}

			mustRun(t, f, func(cfg *vaultinit.Config) {
				cfg.Issuer = vaultspec.Login{Method: vaultspec.Cert, Bound: file, BoundInferred: c.inferred}
			})
			for field, want := range c.want {
				if got := fmt.Sprint(f.stored["auth/cert/certs/signet-issuer"][field]); got != want {
					t.Errorf("got %s = %s, want %s", field, got, want)
				}
			}
		})
	}
}

type testCert struct {
	*x509.Certificate

	key  ed25519.PrivateKey
	text string
}

func newCA(t *testing.T) testCert {
	t.Helper()
	return newCertificate(t, &x509.Certificate{Subject: pkix.Name{CommonName: "CA"}, IsCA: true, BasicConstraintsValid: true}, nil)
}

// newCertificate issues a certificate, which is self-signed if parent is nil.
func newCertificate(t *testing.T, template *x509.Certificate, parent *testCert) testCert {
	t.Helper()
	public, key, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}
	template.SerialNumber = big.NewInt(1)
	if parent == nil {
		parent = &testCert{Certificate: template, key: key}
	}
	der, err := x509.CreateCertificate(nil, template, parent.Certificate, public, parent.key)
	if err != nil {
		t.Fatal(err)
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	return testCert{Certificate: cert, key: key, text: string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))}
}

func equal(got, want any) bool {
	gotList, isList := got.([]any)
	if !isList {
		return got == want
	}
	wantList, _ := want.([]any)
	return slices.Equal(gotList, wantList)
}
