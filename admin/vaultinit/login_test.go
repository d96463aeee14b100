package vaultinit_test

import (
	"crypto/ed25519"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"math/big"
	"net/url"
	"slices"
	"strings"
	"testing"

	"signet/admin/vaultinit"
	"signet/internal/deployment"
	"signet/vaultkeys"
	"signet/vaultkeys/vaultapi"
)

// TestTwoNames: two deployments must share only the transit engine and the auth method.
func TestTwoNames(t *testing.T) {
	f := newFake()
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
	wantWrites(t, f, "transit/keys/shop-es256", "transit/keys/shop-refresh",
		"sys/policies/acl/shop-issuer", "sys/policies/acl/shop-keeper", "sys/policies/acl/shop-auditor", "sys/policies/acl/shop-key-operator",
		"auth/approle/role/shop-issuer", "auth/approle/role/shop-keeper")
	if !strings.Contains(out, "\nname: shop\n") {
		t.Errorf("the advice leaves the name out:\n%s", out)
	}

	f.stored["transit/keys/unowned"] = map[string]any{"type": "ecdsa-p256"}
	for name, c := range map[string]struct {
		change func(*vaultinit.Config)
		want   []string
	}{
		"shop wants a ring of signet": {
			change: deploy("shop", "shop-es256", "web"),
			want: []string{
				"transit/keys/web belongs to the deployment signet, whose policy signet-issuer covers it",
				"another key name under rings", "`name: signet`",
			},
		},
		"signet wants the key behind shop's refresh tokens": {
			change: func(c *vaultinit.Config) { c.MACKey = "shop-refresh" },
			want:   []string{"whose policy shop-issuer covers it", "under refresh.mac_key"},
		},
		"shop wants a key that no deployment has": {change: deploy("shop", "shop-es256", "unowned")},
		"a name that is not valid":                {change: deploy("Shop", "shop-es256"), want: []string{`name "Shop"`}},
	} {
		t.Run(name, func(t *testing.T) {
			out, err := run(t, f, func(cfg *vaultinit.Config) {
				cfg.DryRun = true
				c.change(cfg)
			})
			if (err != nil) != (c.want != nil) {
				t.Fatalf("error %v, want one with %q\n%s", err, c.want, out)
			}
			for _, want := range c.want {
				if !strings.Contains(err.Error(), want) {
					t.Errorf("the error does not say %q: %v", want, err)
				}
			}
		})
	}
}

// TestWithoutTheRightToListPolicies: the operator's policy of earlier releases does not allow listing
// policies. Run must succeed for the default name, because these releases had no other.
func TestWithoutTheRightToListPolicies(t *testing.T) {
	f := newFake()
	f.fail["read sys/policy"] = vaultapi.ErrPermissionDenied
	f.stored["transit/keys/web"] = map[string]any{"type": "ecdsa-p256"} // as after a run that was interrupted
	mustRun(t, f, nil)
	mustRun(t, f, nil)
	wantWrites(t, f)
	if _, err := run(t, f, func(c *vaultinit.Config) { c.Name = "shop" }); err == nil || !strings.Contains(err.Error(), "sys/policy") {
		t.Errorf("error %v, want one about the right", err)
	}
}

func TestWorkloads(t *testing.T) {
	client := certificate(t, &x509.Certificate{Subject: pkix.Name{CommonName: "signet"}}, nil).text
	for method, c := range map[string]struct {
		rolePrefix string
		config     map[string]any // the settings of the auth method; nil = it needs none
		role       map[string]any
		issuer     string
		keeper     string // the keeper's workload; "" = not tried
		tooMany    string // names more than one workload; "" = there is no such value

		// The commands in the error while the method is not enabled, and then while it is not
		// configured.
		setupCommands []string
	}{
		vaultinit.Kubernetes: {
			rolePrefix: "auth/kubernetes/role/signet-",
			config:     map[string]any{"kubernetes_host": "https://kubernetes"},
			role: map[string]any{
				"bound_service_account_namespaces": []any{"prod"}, "bound_service_account_names": []any{"signet"}, "audience": "vault",
			},
			issuer: "prod/signet", keeper: "prod/keeper", tooMany: "prod/*",
			setupCommands: []string{"`vault auth enable -path=kubernetes kubernetes`", "`vault write auth/kubernetes/config kubernetes_host="},
		},
		vaultinit.JWT: {
			rolePrefix: "auth/jwt/role/signet-",
			config:     map[string]any{"jwks_url": "https://issuer/jwks"},
			role:       map[string]any{"role_type": "jwt", "user_claim": "sub", "bound_subject": "repo:signet", "bound_audiences": []any{"vault"}},
			issuer:     "repo:signet", keeper: "repo:keeper",
			setupCommands: []string{"`vault auth enable -path=jwt jwt`", "`vault write auth/jwt/config jwks_url="},
		},
		vaultinit.Cert: {
			rolePrefix:    "auth/cert/certs/signet-",
			role:          map[string]any{"certificate": client},
			issuer:        client,
			tooMany:       authority(t).text,
			setupCommands: []string{"`vault auth enable -path=cert cert`"},
		},
	} {
		t.Run(method, func(t *testing.T) {
			f := newFake()
			login := func(workload string) vaultinit.Login {
				return vaultinit.Login{Method: method, Bound: workload, Audience: "vault"}
			}
			withIssuer := func(workload string) func(*vaultinit.Config) {
				return func(c *vaultinit.Config) { c.Issuer = login(workload) }
			}
			wantRefused := func(want string, change func(*vaultinit.Config)) {
				t.Helper()
				if out, err := run(t, f, change); err == nil || !strings.Contains(err.Error(), want) {
					t.Errorf("error %v, want %q\n%s", err, want, out)
				}
				wantWrites(t, f)
			}
			wantRole := func() {
				t.Helper()
				for member, want := range c.role {
					if got := f.stored[c.rolePrefix+"issuer"][member]; !equal(got, want) {
						t.Errorf("%s is %v, want %v", member, got, want)
					}
				}
			}

			// The auth method is not enabled, and then not configured.
			wantRefused(c.setupCommands[0], withIssuer(c.issuer))
			f.stored["sys/auth"][method+"/"] = map[string]any{"type": method}
			if c.config != nil {
				wantRefused(c.setupCommands[1], withIssuer(c.issuer))
				f.stored["auth/"+method+"/config"] = c.config
			}

			wantRefused("--bound-to", withIssuer(""))
			if c.tooMany != "" {
				wantRefused("signet-issuer: ", withIssuer(c.tooMany))
			}
			wantRefused("leave the directory out", func(cfg *vaultinit.Config) {
				cfg.Issuer = login(c.issuer)
				cfg.CredentialsDir = t.TempDir()
			})

			// The issuer gets its role. The keeper gets none, because its workload is not named.
			out := mustRun(t, f, withIssuer(c.issuer))
			wantRole()
			role := f.stored[c.rolePrefix+"issuer"]
			for member, want := range map[string]any{
				"token_policies": []any{"signet-issuer"}, "token_no_default_policy": true, "token_max_ttl": 86400.0, "token_type": "service",
			} {
				if got := role[member]; !equal(got, want) {
					t.Errorf("%s is %v, want %v", member, got, want)
				}
			}
			if f.stored[c.rolePrefix+"keeper"] != nil || f.stored["auth/approle/role/signet-keeper"] != nil || strings.Contains(out, "secret_id") {
				t.Errorf("the keeper got a role, although its workload is not named:\n%s", out)
			}

			// The role keeps its workload if a later run does not name it, also when that run
			// changes the role.
			mustRun(t, f, withIssuer(""))
			wantWrites(t, f)
			role["token_no_default_policy"] = false
			mustRun(t, f, withIssuer(""))
			wantWrites(t, f, c.rolePrefix+"issuer")
			wantRole()

			// The keeper must be another workload than the issuer.
			withKeeper := func(workload string) func(*vaultinit.Config) {
				return func(cfg *vaultinit.Config) {
					cfg.Issuer = login(c.issuer)
					cfg.Keeper.Bound = workload
				}
			}
			wantRefused("one workload", withKeeper(c.issuer))
			if c.keeper != "" {
				mustRun(t, f, withKeeper(c.keeper))
				wantWrites(t, f, c.rolePrefix+"keeper")
			}
		})
	}
}

// If the certificate of the authority is in the file too, and the client has a name that is no pattern, the
// role must have the authority and that name, so that a renewed certificate can log in. Otherwise it must
// have the client's certificate itself.
func TestRenewedCertificates(t *testing.T) {
	ca := authority(t)
	uri, err := url.Parse("spiffe://example.com/signet")
	if err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		client    x509.Certificate
		authority string // the certificate after the client's; "" = none
		turned    bool
		presumed  bool              // Login.BoundInferred is set, and the role exists already with the certificate "old"
		want      map[string]string // members of the role; nil = the client's certificate itself
	}{
		"a client with names": {
			client: x509.Certificate{
				Subject: pkix.Name{CommonName: "signet"}, DNSNames: []string{"*.example.com", "signet.example.com", "localhost"},
			},
			authority: ca.text,
			want: map[string]string{
				"certificate": ca.text, "allowed_common_names": "[signet]", "allowed_dns_sans": "[signet.example.com]", "allowed_uri_sans": "[]",
			},
		},
		"the authority comes first": {
			client: x509.Certificate{Subject: pkix.Name{CommonName: "signet"}}, authority: ca.text, turned: true,
			want: map[string]string{"certificate": ca.text, "allowed_common_names": "[signet]"},
		},
		"a client with a SPIFFE ID": {
			client: x509.Certificate{URIs: []*url.URL{uri}}, authority: ca.text,
			want: map[string]string{"certificate": ca.text, "allowed_common_names": "[]", "allowed_uri_sans": "[spiffe://example.com/signet]"},
		},
		"the only name is a pattern": {client: x509.Certificate{Subject: pkix.Name{CommonName: "*"}}, authority: ca.text},
		"another authority follows":  {client: x509.Certificate{Subject: pkix.Name{CommonName: "signet"}}, authority: authority(t).text},
		"no authority follows":       {client: x509.Certificate{Subject: pkix.Name{CommonName: "signet"}}},
		"an existing role keeps its certificate": {
			client: x509.Certificate{Subject: pkix.Name{CommonName: "signet"}}, authority: ca.text,
			presumed: true, want: map[string]string{"certificate": "old"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFake()
			f.stored["sys/auth"]["cert/"] = map[string]any{"type": "cert"}
			if c.presumed {
				f.stored["auth/cert/certs/signet-issuer"] = map[string]any{"certificate": "old"}
			}
			client := certificate(t, &c.client, &ca)
			if c.want == nil {
				c.want = map[string]string{"certificate": client.text, "allowed_common_names": "[]"}
			}
			file := client.text + c.authority
			if c.turned {
				file = c.authority + client.text
			}
			mustRun(t, f, func(cfg *vaultinit.Config) {
				cfg.Issuer = vaultinit.Login{Method: vaultinit.Cert, Bound: file, BoundInferred: c.presumed}
			})
			for member, want := range c.want {
				if got := fmt.Sprint(f.stored["auth/cert/certs/signet-issuer"][member]); got != want {
					t.Errorf("%s is %s, want %s", member, got, want)
				}
			}
		})
	}
}

type issued struct {
	*x509.Certificate

	key  ed25519.PrivateKey
	text string
}

func authority(t *testing.T) issued {
	t.Helper()
	return certificate(t, &x509.Certificate{Subject: pkix.Name{CommonName: "CA"}, IsCA: true, BasicConstraintsValid: true}, nil)
}

// by = nil makes a self-signed certificate.
func certificate(t *testing.T, template *x509.Certificate, by *issued) issued {
	t.Helper()
	public, key, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}
	template.SerialNumber = big.NewInt(1)
	if by == nil {
		by = &issued{Certificate: template, key: key}
	}
	der, err := x509.CreateCertificate(nil, template, by.Certificate, public, by.key)
	if err != nil {
		t.Fatal(err)
	}
	made, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	return issued{Certificate: made, key: key, text: string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))}
}

func equal(got, want any) bool {
	gotList, isList := got.([]any)
	if !isList {
		return got == want
	}
	wantList, _ := want.([]any)
	return slices.Equal(gotList, wantList)
}
