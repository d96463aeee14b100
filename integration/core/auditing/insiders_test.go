package auditing_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"signet/audit"
	"signet/integration/harness"
	"signet/testutil/keywrap"
	"signet/testutil/realtest"
	"signet/vaultkeys/mackeys"
)

const (
	// macKey is the name of the refresh token MAC key in Vault.
	macKey = "signet-refresh"
	// spareRing is a second key ring. The insider makes its key exportable, which causes
	// Signet to stop signing with it.
	spareRing = "signet-spare"
)

// insiderAttacks holds the attacks, keyed by name. They run in alphabetical order; see
// runAttacks.
var insiderAttacks = map[string]attack{
	// Direct requests to Vault, some of which are covered up by forged records.

	"a token with a forged derivation record to cover it up": {
		act: func(t *testing.T, i *insider) string {
			id := i.sign(t, i.stack.Vault.RootToken, "disguised as a derivation")
			i.forge(t, audit.Record{Event: audit.EventDerived, Ring: signingRing, KeyVersion: 1, RequestID: id})
			return id
		},
		wantKind: "undeclared_signature",
	},
	"a token signed with a replica's stolen Vault token and covered up by a forged outcome record": {
		act: func(t *testing.T, i *insider) string {
			id := i.sign(t, i.spy.stolenToken(), "outcome")
			i.forge(t, audit.Record{Event: audit.EventBatch, Batch: 1, Items: 1, Outcome: audit.OutcomeIssued, RequestID: id})
			return id
		},
		wantKind: "undeclared_signature",
	},
	"the refresh token secret derived with the root token and covered up by a forged record": {
		act: func(t *testing.T, i *insider) string {
			id := i.derive(t, i.stack.Vault.RootToken)
			i.forge(t, audit.Record{Event: audit.EventDerived, Ring: macKey, KeyVersion: 1, RequestID: id})
			return id
		},
		wantKind: "undeclared_signature",
	},
	"the refresh token secret derived with a replica's stolen Vault token": {
		act:      func(t *testing.T, i *insider) string { return i.derive(t, i.spy.stolenToken()) },
		wantKind: "undeclared_signature",
	},
	"the refresh token secret derived in a batch with other inputs": {
		act: func(t *testing.T, i *insider) string {
			label := signItem{Input: base64.StdEncoding.EncodeToString([]byte(mackeys.Label))}
			body := map[string]any{"key_version": 1, "batch_input": []signItem{{Input: forgedInput("batched")}, label}}
			return i.postAsRoot(t, "transit/hmac/"+macKey, body).RequestID
		},
		wantKind: "undeclared_signature",
	},
	"a token batched with an invalid item": {
		act: func(t *testing.T, i *insider) string {
			body := signRequest(1, signItem{Input: "not base64"}, signItem{Input: forgedInput("valid item")})
			return i.postAsRoot(t, "transit/sign/"+signingRing, body).RequestID
		},
		wantKind: "undeclared_signature",
	},

	// Vault tokens that obtain Signet's permissions by some route other than Signet's own
	// logins. The first use of such a token must be reported.

	"a token that was unwrapped": {
		act: func(t *testing.T, i *insider) string {
			wrapped := i.do(t, i.stack.Vault.RootToken, http.MethodPost, "auth/token/create", map[string]any{"policies": []string{"signet-issuer"}}, "X-Vault-Wrap-TTL", "60s")
			unwrapped := i.do(t, wrapped.WrapInfo.Token, http.MethodPost, "sys/wrapping/unwrap", nil)
			return i.lookupSelf(t, unwrapped.Auth.ClientToken)
		},
		wantKind: "other_login",
	},
	"a token that was unwrapped through the legacy cubbyhole path": {
		act: func(t *testing.T, i *insider) string {
			wrapped := i.do(t, i.stack.Vault.RootToken, http.MethodPost, "auth/token/create", map[string]any{"policies": []string{"signet-issuer"}}, "X-Vault-Wrap-TTL", "60s")
			var payload vaultResponse
			text := i.do(t, wrapped.WrapInfo.Token, http.MethodGet, "cubbyhole/response", nil).Data["response"]
			if err := json.Unmarshal(fmt.Append(nil, text), &payload); err != nil {
				t.Fatal(err)
			}
			return i.lookupSelf(t, payload.Auth.ClientToken)
		},
		wantKind: "other_login",
	},
	"a user named after Signet's role": {
		act: func(t *testing.T, i *insider) string {
			i.postAsRoot(t, "sys/auth/userpass", map[string]any{"type": "userpass"})
			i.postAsRoot(t, "auth/userpass/users/signet-issuer", map[string]any{"password": "rogue", "token_policies": "signet-issuer"})
			return i.do(t, "", http.MethodPost, "auth/userpass/login/signet-issuer", map[string]any{"password": "rogue"}).RequestID
		},
		wantKind: "other_login",
	},
	"another team's token that is granted Signet's policy through its entity": {
		act: func(t *testing.T, i *insider) string {
			login := i.logInAs(t, "approle", "billing", "default")
			i.postAsRoot(t, "identity/entity/id/"+login.EntityID, map[string]any{"policies": []string{"signet-issuer"}})
			return i.lookupSelf(t, login.ClientToken)
		},
		wantKind: "other_login",
	},
	"another team's token that is granted Signet's policy through a group": {
		act: func(t *testing.T, i *insider) string {
			login := i.logInAs(t, "approle", "shipping", "default")
			i.postAsRoot(t, "identity/group", map[string]any{"name": "helpers", "policies": []string{"signet-issuer"}, "member_entity_ids": []string{login.EntityID}})
			return i.lookupSelf(t, login.ClientToken)
		},
		wantKind: "other_login",
	},
	"the default policy temporarily widened to allow signing": {
		act: func(t *testing.T, i *insider) string {
			const path = "sys/policies/acl/default"
			text := i.do(t, i.stack.Vault.RootToken, http.MethodGet, path, nil).Data["policy"]
			i.postAsRoot(t, path, map[string]any{"policy": fmt.Sprint(text, "\n", `path "transit/sign/*" { capabilities = ["update"] }`)})
			id := i.sign(t, i.logInAs(t, "approle", "visitor", "default").ClientToken, "the default policy")
			i.postAsRoot(t, path, map[string]any{"policy": text})
			return id
		},
		wantKind: "undeclared_signature",
	},
	"extra permissions granted to signet-issuer through its entity": {
		act: func(t *testing.T, i *insider) string {
			login := i.logInWith(t, "approle", i.readCredential(t, "role_id"), i.readCredential(t, "secret_id"))
			i.postAsRoot(t, "sys/policies/acl/extra", map[string]any{"policy": `path "transit/*" { capabilities = ["read", "update"] }`})
			i.postAsRoot(t, "identity/entity/id/"+login.EntityID, map[string]any{"policies": []string{"extra"}})
			return i.do(t, login.ClientToken, http.MethodPost, "transit/keys/"+signingRing+"/csr", map[string]any{}).RequestID
		},
		wantKind: "other_path",
	},
	"a secret ID chosen by the insider": {
		act: func(t *testing.T, i *insider) string {
			return i.postAsRoot(t, "auth/approle/role/signet-issuer/custom-secret-id", map[string]any{"secret_id": "custom-secret-id"}).RequestID
		},
		wantKind: "role_changed",
	},
	"a longer period for Signet's Vault tokens": {
		act: func(t *testing.T, i *insider) string {
			const path = "auth/approle/role/signet-issuer/period"
			i.postAsRoot(t, path, map[string]any{"period": "768h"})
			return path
		},
		wantKind: "role_changed",
	},
	"a second root token obtained through response wrapping": {
		act: func(t *testing.T, i *insider) string {
			wrapped := i.do(t, i.stack.Vault.RootToken, http.MethodPost, "auth/token/create", map[string]any{}, "X-Vault-Wrap-TTL", "60s")
			i.do(t, wrapped.WrapInfo.Token, http.MethodPost, "sys/wrapping/unwrap", nil)
			return "sys/wrapping/unwrap"
		},
		wantKind: "root_token_made",
	},
	"a role on another auth mount, named after Signet's role": {
		act: func(t *testing.T, i *insider) string {
			i.postAsRoot(t, "sys/auth/rogue", map[string]any{"type": "approle"})
			return i.lookupSelf(t, i.logInAs(t, "rogue", "signet-issuer", "signet-issuer").ClientToken)
		},
		wantKind: "other_login",
	},
	"a token that was created with a token role": {
		act: func(t *testing.T, i *insider) string {
			i.postAsRoot(t, "auth/token/roles/nightly", map[string]any{"allowed_policies": "signet-issuer", "orphan": true})
			created := i.postAsRoot(t, "auth/token/create/nightly", map[string]any{"policies": []string{"signet-issuer"}})
			i.savedToken = created.Auth.ClientToken
			return created.RequestID
		},
		wantKind: "other_login",
	},
	"a root token that is periodic and renewed": {
		act: func(t *testing.T, i *insider) string {
			created := i.postAsRoot(t, "auth/token/create", map[string]any{"period": "24h"})
			return i.do(t, created.Auth.ClientToken, http.MethodPost, "auth/token/renew-self", nil).RequestID
		},
		wantKind: "root_token_made",
	},
	"a batch token": {
		act: func(t *testing.T, i *insider) string {
			created := i.postAsRoot(t, "auth/token/create-orphan", map[string]any{"type": "batch", "policies": []string{"signet-keeper"}, "ttl": "1h"})
			return i.lookupSelf(t, created.Auth.ClientToken)
		},
		wantKind: "other_login",
	},
	"a second root token": {
		act: func(t *testing.T, i *insider) string {
			return i.postAsRoot(t, "auth/token/create", map[string]any{}).RequestID
		},
		wantKind: "root_token_made",
	},
	"a policy that has an unrelated name but allows signing": {
		act: func(t *testing.T, i *insider) string {
			i.postAsRoot(t, "sys/policies/acl/backups", map[string]any{"policy": `path "transit/sign/*" { capabilities = ["update"] }`})
			created := i.postAsRoot(t, "auth/token/create", map[string]any{"policies": []string{"backups"}})
			return i.sign(t, created.Auth.ClientToken, "another policy")
		},
		wantKind: "undeclared_signature",
	},

	// Attempts to evade the audit log, and changes that set up later attacks.

	"a token whose signature is hidden from the log by response wrapping": {
		act: func(t *testing.T, i *insider) string {
			wrapped := i.do(t, i.stack.Vault.RootToken, http.MethodPost, "transit/sign/"+signingRing, signRequest(1, signItem{Input: forgedInput("wrapped")}), "X-Vault-Wrap-TTL", "60s")
			return i.do(t, wrapped.WrapInfo.Token, http.MethodPost, "sys/wrapping/unwrap", nil).RequestID // the signing request's ID
		},
		wantKind: "undeclared_signature",
	},
	"a token that was signed with a ring later removed from signet.yaml": {
		act: func(t *testing.T, i *insider) string {
			return i.postAsRoot(t, "transit/hmac/"+removedRing, map[string]any{"key_version": "1", "batch_input": []signItem{{Input: forgedInput("HS256")}}}).RequestID
		},
		wantKind: "undeclared_signature",
	},
	"a key that was generated outside Vault": {
		act: func(t *testing.T, i *insider) string {
			privateKey, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
			if err != nil {
				t.Fatal(err)
			}
			der, err := x509.MarshalPKCS8PrivateKey(privateKey)
			if err != nil {
				t.Fatal(err)
			}
			wrappingKey := i.do(t, i.stack.Vault.RootToken, http.MethodGet, "transit/wrapping_key", nil).Data["public_key"]
			wrapped, err := keywrap.Wrap(fmt.Sprint(wrappingKey), der)
			if err != nil {
				t.Fatal(err)
			}
			path := "transit/keys/" + importedRing + "/import"
			i.postAsRoot(t, path, map[string]any{"type": "ecdsa-p256", "hash_function": "SHA256", "ciphertext": wrapped})
			return path
		},
		wantKind: "import",
	},
	"a copy of the key in the insider's own transit mount": {
		act: func(t *testing.T, i *insider) string {
			i.postAsRoot(t, "transit/keys/"+spareRing+"/config", map[string]any{"exportable": true, "allow_plaintext_backup": true})
			backup := i.do(t, i.stack.Vault.RootToken, http.MethodGet, "transit/backup/"+spareRing, nil).Data["backup"]
			i.postAsRoot(t, "sys/mounts/rogue", map[string]any{"type": "transit"})
			i.postAsRoot(t, "rogue/restore/copy", map[string]any{"backup": backup})
			return i.postAsRoot(t, "rogue/sign/copy", signRequest(1, signItem{Input: forgedInput("a copy")})).RequestID
		},
		wantKind: "undeclared_signature",
	},
	"an audit device that is disabled": {
		act: func(t *testing.T, i *insider) string {
			const path = "sys/audit/temporary"
			i.postAsRoot(t, path, map[string]any{"type": "file", "options": map[string]any{"file_path": filepath.Join(t.TempDir(), "temporary.log")}})
			i.do(t, i.stack.Vault.RootToken, http.MethodDelete, path, nil)
			return path
		},
		wantKind: "audit_device_changed",
	},
	"a mount that is moved to another path": {
		act: func(t *testing.T, i *insider) string {
			i.postAsRoot(t, "sys/mounts/old-path", map[string]any{"type": "transit"})
			return i.postAsRoot(t, "sys/remount", map[string]any{"from": "old-path", "to": "new-path"}).RequestID
		},
		wantKind: "mount_changed",
	},
	"a key that is made deletable": {
		act: func(t *testing.T, i *insider) string {
			return i.postAsRoot(t, "transit/keys/"+signingRing+"/config", map[string]any{"deletion_allowed": true}).RequestID
		},
		wantKind: "key_config",
	},
	"secret IDs logged unhashed": {
		act: func(t *testing.T, i *insider) string {
			i.postAsRoot(t, "sys/auth/approle/tune", map[string]any{"audit_non_hmac_request_keys": []string{"secret_id"}})
			return "sys/auth/approle/tune"
		},
		wantKind: "audit_device_changed",
	},
	"HMACs logged unhashed, exposing the refresh token secret": {
		act: func(t *testing.T, i *insider) string {
			const path = "sys/mounts/transit/tune"
			i.postAsRoot(t, path, map[string]any{"audit_non_hmac_response_keys": []string{"hmac"}})
			return path
		},
		wantKind: "mount_changed",
	},
	"Signet's policy widened under a mixed-case name": {
		act: func(t *testing.T, i *insider) string {
			text := i.do(t, i.stack.Vault.RootToken, http.MethodGet, "sys/policies/acl/signet-issuer", nil).Data["policy"]
			const path = "sys/policies/acl/SIGNET-Issuer"
			i.postAsRoot(t, path, map[string]any{"policy": fmt.Sprint(text, "\n", `path "transit/export/*" { capabilities = ["read"] }`)})
			return strings.ToLower(path) // OpenBao 2.7 logs it in lowercase, and other servers as it was sent
		},
		wantKind: "policy_changed",
	},
	"a role that requires no SecretID": {
		act: func(t *testing.T, i *insider) string {
			const path = "auth/approle/role/signet-keeper" // OpenBao 2.7 has no bind-secret-id endpoint
			i.postAsRoot(t, path+"/secret-id-bound-cidrs", map[string]any{"secret_id_bound_cidrs": "127.0.0.0/8"})
			i.postAsRoot(t, path, map[string]any{"bind_secret_id": false})
			return path
		},
		wantKind: "role_changed",
	},
	"a key exported with BYOK wrapping": {
		act: func(t *testing.T, i *insider) string {
			i.postAsRoot(t, "transit/keys/"+spareRing+"/config", map[string]any{"exportable": true})
			i.postAsRoot(t, "transit/keys/rogue", map[string]any{"type": "rsa-2048"})
			return i.do(t, i.stack.Vault.RootToken, http.MethodGet, "transit/byok-export/rogue/"+spareRing, nil).RequestID
		},
		wantKind: "export",
	},
	"a key that rotates automatically": {
		act: func(t *testing.T, i *insider) string {
			return i.postAsRoot(t, "transit/keys/"+signingRing+"/config", map[string]any{"auto_rotate_period": "24h"}).RequestID
		},
		wantKind: "key_config",
	},
	"a device with log_raw enabled": {
		act: func(t *testing.T, i *insider) string {
			const path = "sys/audit/raw"
			i.postAsRoot(t, path, map[string]any{"type": "file", "options": map[string]any{"file_path": "/dev/null", "log_raw": "true"}})
			return path
		},
		wantKind: "audit_device_changed",
	},

	// Actions that only warrant a note, because operators perform them too.

	"a secret ID that is created, used and destroyed": {
		act: func(t *testing.T, i *insider) string {
			const role = "auth/approle/role/signet-issuer/"
			created := i.postAsRoot(t, role+"secret-id", map[string]any{"metadata": `{"host":"forged-host"}`})
			i.logInWith(t, "approle", i.readCredential(t, "role_id"), fmt.Sprint(created.Data["secret_id"]))
			i.postAsRoot(t, role+"secret-id/destroy", map[string]any{"secret_id": created.Data["secret_id"]})
			return ""
		},
		wantNote: "forged-host) from " + insiderAddress,
	},
	// This attack is indistinguishable from a new replica unless --replicas lists the real
	// replicas.
	"a malicious replica that writes records for the token it signs": {
		act: func(t *testing.T, i *insider) string {
			rogueReplica := newInsider(i.stack, "127.0.0.67")
			token := rogueReplica.logIn(t)
			chain := newChain("signet-new")
			intent := audit.Record{Event: audit.EventToken, Batch: chain.Seq + 1, Ring: signingRing, KeyVersion: 1, Input: forgedInput("recorded"), JTI: "recorded"}
			chain.Add(time.Now(), intent)
			id := rogueReplica.sign(t, token, "recorded")
			chain.Add(time.Now(), audit.Record{Event: audit.EventBatch, Batch: intent.Batch, Items: 1, Outcome: audit.OutcomeIssued, RequestID: id})
			chain.Add(time.Now(), audit.Record{Event: audit.EventStop}) // otherwise later records would appear to be missing
			i.write(t, chain)
			return ""
		},
		wantNote: "replica signet-new at 127.0.0.67 requested 1 signature while authenticated as signet-issuer",
	},
	"a secret ID that is created and then used in a response-wrapped login": {
		act: func(t *testing.T, i *insider) string {
			created := i.postAsRoot(t, "auth/approle/role/signet-issuer/secret-id", map[string]any{"metadata": `{"host":"wrapped-host"}`})
			credentials := map[string]any{"role_id": i.readCredential(t, "role_id"), "secret_id": created.Data["secret_id"]}
			i.do(t, "", http.MethodPost, "auth/approle/login", credentials, "X-Vault-Wrap-TTL", "60s")
			return ""
		},
		wantNote: "wrapped-host) from " + insiderAddress,
	},
	"a key owned by the insider and published by Signet": {
		act:      func(*testing.T, *insider) string { return "" }, // see publishInsiderKey
		wantNote: "the JWKS also listed keys from keys.former, whose holders can sign without Vault; thumbprints (RFC 7638): ",
	},
	"a key rotated with the keeper's stolen credentials": {
		act: func(t *testing.T, i *insider) string {
			keeperToken := i.logInFrom(t, i.stack.KeeperCredentialsDir)
			i.do(t, keeperToken, http.MethodPost, "transit/keys/"+spareRing+"/rotate", nil)
			return ""
		},
		wantNote: "rotated the key " + spareRing + " at ",
	},
	"a root token that expires": {
		act: func(t *testing.T, i *insider) string {
			i.postAsRoot(t, "auth/token/create", map[string]any{"ttl": "1h"})
			return ""
		},
		wantNote: "created an expiring Vault root token",
	},
}

// TestInsiders runs every attack against a deployment with two replicas. Each attack must
// appear in a note, or in a finding that has the insider's address. No finding may
// implicate anyone else. The scenario continues on the following day in nextday_test.go.
func TestInsiders(t *testing.T) {
	realtest.NeedLinux(t, otherLoopbacks)
	t.Parallel()
	harness.OnlyOn(t, harness.Process) // in a container, Vault would log a different address
	for form, initFlags := range logForms {
		t.Run(form, func(t *testing.T) {
			t.Parallel()
			spy := &spy{t: t}
			stack := harness.New(t, &harness.Options{
				Replicas: 2, AuditByAPI: true, InitFlags: initFlags, Times: &steadyKeyTimes, LogLevel: "error", RetryOn503: true,
				EditConfig: func(config string) string { return publishInsiderKey(t, spy.editConfig(config)) },
				Rings:      []harness.Ring{{Name: signingRing, Algorithm: "ES256"}, {Name: removedRing, Algorithm: "HS256"}, {Name: spareRing, Algorithm: "ES256"}},
				Raft:       true, // needed to take snapshots and to add nodes
			})
			a := newAuditor(t, stack)
			l := &loadGenerator{stack: stack}
			l.runUntil(t, 4, func(tokens int) bool { return tokens >= 40 })
			issueOnEachReplica(t, stack)
			a.wantClean(t, "before the insider")

			i := newInsider(stack, insiderAddress)
			i.spy = spy
			attacks := maps.Clone(insiderAttacks)
			maps.Copy(attacks, vaultHostAttacks)
			attackByRequest := i.runAttacks(t, attacks)
			issueOnEachReplica(t, stack)

			log := a.copyLog(t) // copy the log first, so that the records cover every signature in it
			got, exitCode := a.reconcile(t, log, append(a.copyRecords(t), i.records...))
			if exitCode != exitFindings {
				t.Errorf("exit code %d, want %d", exitCode, exitFindings)
			}
			wantAttacksReported(t, &got, attacks, attackByRequest)
			a.wantNextDayAttacksReported(t, i)
			a.wantDisabledDeviceReported(t, i)
		})
	}
}

// issueOnEachReplica issues a token on each replica. This extends the replicas' records to
// the present, because reconciliation cannot evaluate events that follow a replica's last
// record.
func issueOnEachReplica(t *testing.T, stack *harness.Stack) {
	t.Helper()
	for i := range stack.Replicas() {
		waitForToken(t, func() (harness.Response, error) {
			return stack.Signet(i).TryPost("/oauth2/token", stack.Demo, url.Values{"grant_type": {"client_credentials"}})
		})
	}
}

// waitForToken repeats a token request while it fails with a 503 or without a response. On a
// busy machine, any number of attempts can miss Signet's deadlines.
func waitForToken(t *testing.T, request func() (harness.Response, error)) {
	t.Helper()
	harness.Eventually(t, 5*time.Minute, "the replica issues a token", func() bool {
		resp, err := request()
		if _, noResponse := errors.AsType[*url.Error](err); noResponse || resp.Status == http.StatusServiceUnavailable {
			return false
		}
		if err != nil {
			t.Fatal(err)
		}
		resp.Want(t, http.StatusOK)
		return true
	})
}
