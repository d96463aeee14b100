package vaultapi_test

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"signet/vaultkeys/vaultapi"
)

// connectAsTenant returns a connection to the configured namespace with a token from
// tokenNamespace. Every request but the token's lookup fails with status and message.
func connectAsTenant(t *testing.T, configured, tokenNamespace string, status int, message string) (conn, *fakeVault) {
	t.Helper()
	vault := newFakeVault()
	vault.interceptor = func(r *http.Request) *http.Response {
		if strings.HasSuffix(r.URL.Path, lookupPath) {
			return okResponse(fmt.Sprintf(`{"data":{"namespace_path":%q}}`, tokenNamespace))
		}
		return errorResponse(status, message)
	}
	return connect(t, vault, vaultapi.Token(staticValue("hvs.tenant")), func(c *vaultapi.Config) { c.Namespace = configured }), vault
}

func TestHashRequestsGoToTokenNamespace(t *testing.T) {
	for _, namespace := range []string{"", "admin/", "admin/team/"} {
		t.Run(namespace, func(t *testing.T) {
			c, vault := connectAsTenant(t, "admin/team", namespace, http.StatusForbidden, "permission denied")
			for path, want := range map[string]string{
				"sys/audit-hash/file": strings.TrimSuffix(namespace, "/"),
				"sys/audit":           "",
				"transit/keys/k":      "admin/team",
			} {
				_, _ = c.Write(t.Context(), path, nil, nil)
				if got := vault.requests(path)[0].header.Get("X-Vault-Namespace"); got != want {
					t.Errorf("%s went to the namespace %q, want %q", path, got, want)
				}
			}
		})
	}
}

// A listener with chroot_namespace prepends its namespace to the one that a request names.
func TestHashRequestBehindChrootListener(t *testing.T) {
	type answer struct {
		status  int
		message string
	}

	var (
		hashed   = answer{status: 200}
		denied   = answer{403, "permission denied"}
		unserved = answer{404, "unsupported path"}
		doubled  = answer{404, "no handler for route"}
	)

	for name, test := range map[string]struct {
		named, unnamed answer // with and without a namespace
		want           error
	}{
		"not found":           {named: doubled, unnamed: hashed},
		"denied":              {named: denied, unnamed: hashed},
		"outage":              {named: denied, unnamed: answer{502, "failed"}, want: vaultapi.ErrUnavailable},
		"may not hash":        {named: doubled, unnamed: denied, want: vaultapi.ErrPermissionDenied},
		"not administrative":  {named: doubled, unnamed: unserved, want: vaultapi.ErrRootOnly},
		"unknown device":      {named: denied, unnamed: answer{400, "unknown audit backend"}, want: vaultapi.ErrBadRequest},
		"no chroot":           {named: unserved, unnamed: denied, want: vaultapi.ErrRootOnly},
		"an unrelated reason": {named: answer{400, "failed"}, unnamed: hashed, want: vaultapi.ErrBadRequest},
	} {
		t.Run(name, func(t *testing.T) {
			vault := newFakeVault()
			vault.interceptor = func(r *http.Request) *http.Response {
				switch {
				case strings.HasSuffix(r.URL.Path, lookupPath):
					return okResponse(`{"data":{"namespace_path":"admin/"}}`)
				case r.Header.Get("X-Vault-Namespace") != "":
					return errorResponse(test.named.status, test.named.message)
				case test.unnamed != hashed:
					return errorResponse(test.unnamed.status, test.unnamed.message)
				}

				return okResponse(`{"data":{}}`)
			}

			c := connect(t, vault, vaultapi.Token(staticValue("hvs.tenant")), nil)
			if _, err := c.Write(t.Context(), "sys/audit-hash/file", nil, nil); !errors.Is(err, test.want) {
				t.Errorf("got %v, want %v", err, test.want)
			}
		})
	}
}

func TestDenialBehindChrootListener(t *testing.T) {
	for allowed, want := range map[string]bool{"transit/keys/k": true, "sys/health": false, "auth/token/renew-self": false} {
		t.Run(allowed, func(t *testing.T) {
			vault := newFakeVault()
			vault.interceptor = func(r *http.Request) *http.Response {
				if strings.HasSuffix(r.URL.Path, "/rotate") {
					return errorResponse(403, "permission denied")
				}
				return okResponse(`{"data":{"namespace_path":"team/"}}`)
			}
			c := connect(t, vault, vaultapi.Token(staticValue("hvs.tenant")), nil)
			if _, err := c.Read(t.Context(), allowed, nil); err != nil {
				t.Fatal(err)
			}
			if _, err := c.Write(t.Context(), "transit/keys/k/rotate", nil, nil); vaultapi.DeniedByPolicy(err) != want {
				t.Errorf("got %v, want the policy as its cause: %t", err, want)
			}
		})
	}
}

func TestNamespaceAsCause(t *testing.T) {
	const denied, hash, key = "permission denied", "sys/audit-hash/file", "transit/keys/k"

	for _, test := range []struct {
		name, configured, token, path string
		status                        int
		message                       string
		want                          error
	}{
		{"forgotten", "", "org/team/", key, 403, denied, vaultapi.ErrWrongNamespace},
		{"parent", "org", "org/team/", key, 403, denied, vaultapi.ErrWrongNamespace},
		{"sibling", "org/team2", "org/team/", key, 403, denied, vaultapi.ErrWrongNamespace},
		{"own", "/org/team/", "org/team/", key, 403, denied, vaultapi.ErrPermissionDenied},
		{"child", "org/team", "org/", key, 403, denied, vaultapi.ErrPermissionDenied},
		{"path prefix", "", "org/", "org/" + key, 403, denied, vaultapi.ErrPermissionDenied},
		{"outage", "", "org/", key, 500, "internal error", vaultapi.ErrUnavailable},
		{"devices", "org", "org/", "sys/audit", 403, denied, vaultapi.ErrRootOnly},
		{"devices with a token from the root namespace", "org", "", "sys/audit", 403, denied, vaultapi.ErrPermissionDenied},
		{"hash on OpenBao", "org", "org/", hash, 400, "operation only available in root namespace", vaultapi.ErrRootOnly},
		{"hash on OpenBao before 2.6", "org", "org/", hash, 400, "operation unavailable in namespaces", vaultapi.ErrRootOnly},
		{"hash on Vault Enterprise", "org", "org/", hash, 404, "unsupported path", vaultapi.ErrRootOnly},
		{"hash without the policy", "", "admin/", hash, 403, denied, vaultapi.ErrPermissionDenied},
		{"hash with another device", "admin", "admin/", hash, 400, "unknown audit backend", vaultapi.ErrBadRequest},
		{"other unsupported path", "org", "org/", key, 404, "unsupported path", vaultapi.ErrBadRequest},
	} {
		t.Run(test.name, func(t *testing.T) {
			c, _ := connectAsTenant(t, test.configured, test.token, test.status, test.message)
			_, err := c.Write(t.Context(), test.path, nil, nil)
			if kind := errors.Unwrap(err); !errors.Is(kind, test.want) || !errors.Is(test.want, kind) {
				t.Fatalf("got %v (%v), want exactly %v", kind, err, test.want)
			}
			if strings.Contains(err.Error(), "VAULT_NAMESPACE") != errors.Is(err, vaultapi.ErrWrongNamespace) {
				t.Errorf("got %v, want VAULT_NAMESPACE named only if it is the cause", err)
			}
		})
	}
}

func TestLoginNamespace(t *testing.T) {
	for setting, namespace := range map[string]string{"/": "", "admin/": "admin", "admin/team": "admin/team"} {
		t.Run(setting, func(t *testing.T) {
			vault := newFakeVault()
			c := connect(t, vault, appRole(), func(c *vaultapi.Config) {
				c.Namespace = "admin/team"
				c.LoginNamespace = setting
			})
			for path, want := range map[string]string{
				"auth/approle/login":    namespace,
				"auth/token/renew-self": namespace,
				"sys/audit-hash/file":   namespace,
				"sys/audit":             "",
				"transit/keys/k":        "admin/team",
			} {
				_, _ = c.Write(t.Context(), path, struct{}{}, nil)
				if got := vault.requests(path)[0].header.Get("X-Vault-Namespace"); got != want {
					t.Errorf("%s went to the namespace %q, want %q", path, got, want)
				}
			}
		})
	}
}
