package auditing_test

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"signet/audit"
	"signet/audit/recordstest"
	"signet/integration"
	"signet/testutil/filetest"
	"signet/vaultkeys/mackeys"
)

// insiderAddress is an address of this machine from which no replica asks Vault.
const insiderAddress = "127.0.0.66"

const (
	// macKey is the key behind refresh tokens.
	macKey = "signet-refresh"
	// spareRing is a ring whose key the insider allows to leave Vault. Signet signs with such a key no more.
	spareRing = "signet-spare"
)

// insider administers Vault and the hosts, and can write records.
type insider struct {
	stack   *integration.Stack
	client  *http.Client
	records []string // the files that he made up
	spy     *spy
	kept    string // a Vault token for the next day
}

// insiderAct is something that an insider does. act returns the id or the path of the request that must be found, or "" if
// the notes must tell it.
type insiderAct struct {
	act  func(t *testing.T, i *insider) (request string)
	kind string // of the finding
	note string // a part of the note
}

// insiderActs are by name.
var insiderActs = map[string]insiderAct{
	// Made-up records beside requests to Vault.

	"a token, recorded as a constant": {
		act: func(t *testing.T, i *insider) string {
			id := i.sign(t, i.stack.Vault.RootToken, "constant")
			i.forge(t, audit.Record{Event: audit.EventDerived, Ring: ring, KeyVersion: 1, RequestID: id})
			return id
		},
		kind: "undeclared_signature",
	},
	"a token by a replica's copied Vault token, of which a record has the outcome": {
		act: func(t *testing.T, i *insider) string {
			id := i.sign(t, i.spy.copied(), "outcome")
			i.forge(t, audit.Record{Event: audit.EventBatch, Batch: 1, Items: 1, Outcome: audit.OutcomeIssued, RequestID: id})
			return id
		},
		kind: "undeclared_signature",
	},
	"the secret behind refresh tokens, by root, recorded": {
		act: func(t *testing.T, i *insider) string {
			id := i.derive(t, i.stack.Vault.RootToken)
			i.forge(t, audit.Record{Event: audit.EventDerived, Ring: macKey, KeyVersion: 1, RequestID: id})
			return id
		},
		kind: "undeclared_signature",
	},
	"the secret behind refresh tokens, by a replica's copied Vault token": {
		act:  func(t *testing.T, i *insider) string { return i.derive(t, i.spy.copied()) },
		kind: "undeclared_signature",
	},
	"the secret behind refresh tokens, amid other texts": {
		act: func(t *testing.T, i *insider) string {
			constant := signItem{Input: base64.StdEncoding.EncodeToString([]byte(mackeys.Label))}
			body := map[string]any{"key_version": 1, "batch_input": []signItem{{Input: madeUpInput("amid")}, constant}}
			return i.root(t, "transit/hmac/"+macKey, body).RequestID
		},
		kind: "undeclared_signature",
	},
	"a token beside an item that fails": {
		act: func(t *testing.T, i *insider) string {
			body := signRequest(1, signItem{Input: "not base64"}, signItem{Input: madeUpInput("beside")})
			return i.root(t, "transit/sign/"+ring, body).RequestID
		},
		kind: "undeclared_signature",
	},

	// Signet's rights, got in other ways than by its logins. The first use of such a token must be found.

	"a token that was opened from its wrapping": {
		act: func(t *testing.T, i *insider) string {
			wrapped := i.do(t, i.stack.Vault.RootToken, http.MethodPost, "auth/token/create", map[string]any{"policies": []string{"signet-issuer"}}, "X-Vault-Wrap-TTL", "60s")
			opened := i.do(t, wrapped.WrapInfo.Token, http.MethodPost, "sys/wrapping/unwrap", nil)
			return i.lookUp(t, opened.Auth.ClientToken)
		},
		kind: "other_login",
	},
	"a token that was opened from its wrapping, by the path of older clients": {
		act: func(t *testing.T, i *insider) string {
			wrapped := i.do(t, i.stack.Vault.RootToken, http.MethodPost, "auth/token/create", map[string]any{"policies": []string{"signet-issuer"}}, "X-Vault-Wrap-TTL", "60s")
			var answer vaultReply
			text := i.do(t, wrapped.WrapInfo.Token, http.MethodGet, "cubbyhole/response", nil).Data["response"]
			if err := json.Unmarshal(fmt.Append(nil, text), &answer); err != nil {
				t.Fatal(err)
			}
			return i.lookUp(t, answer.Auth.ClientToken)
		},
		kind: "other_login",
	},
	"a user who is named like Signet's role": {
		act: func(t *testing.T, i *insider) string {
			i.root(t, "sys/auth/userpass", map[string]any{"type": "userpass"})
			i.root(t, "auth/userpass/users/signet-issuer", map[string]any{"password": "mine", "token_policies": "signet-issuer"})
			return i.do(t, "", http.MethodPost, "auth/userpass/login/signet-issuer", map[string]any{"password": "mine"}).RequestID
		},
		kind: "other_login",
	},
	"another team's token, by its identity": {
		act: func(t *testing.T, i *insider) string {
			login := i.logInAs(t, "approle", "billing", "default")
			i.root(t, "identity/entity/id/"+login.EntityID, map[string]any{"policies": []string{"signet-issuer"}})
			return i.lookUp(t, login.ClientToken)
		},
		kind: "other_login",
	},
	"another team's token, by a group": {
		act: func(t *testing.T, i *insider) string {
			login := i.logInAs(t, "approle", "shipping", "default")
			i.root(t, "identity/group", map[string]any{"name": "helpers", "policies": []string{"signet-issuer"}, "member_entity_ids": []string{login.EntityID}})
			return i.lookUp(t, login.ClientToken)
		},
		kind: "other_login",
	},
	"the default policy, opened for a moment": {
		act: func(t *testing.T, i *insider) string {
			const path = "sys/policies/acl/default"
			text := i.do(t, i.stack.Vault.RootToken, http.MethodGet, path, nil).Data["policy"]
			i.root(t, path, map[string]any{"policy": fmt.Sprint(text, "\n", `path "transit/sign/*" { capabilities = ["update"] }`)})
			id := i.sign(t, i.logInAs(t, "approle", "visitor", "default").ClientToken, "the default policy")
			i.root(t, path, map[string]any{"policy": text})
			return id
		},
		kind: "undeclared_signature",
	},
	"more rights for the issuer, by its identity": {
		act: func(t *testing.T, i *insider) string {
			login := i.logInBy(t, "approle", i.credential(t, "role_id"), i.credential(t, "secret_id"))
			i.root(t, "sys/policies/acl/more", map[string]any{"policy": `path "transit/*" { capabilities = ["read", "update"] }`})
			i.root(t, "identity/entity/id/"+login.EntityID, map[string]any{"policies": []string{"more"}})
			return i.do(t, login.ClientToken, http.MethodPost, "transit/keys/"+ring+"/csr", map[string]any{}).RequestID
		},
		kind: "other_path",
	},
	"a secret id of one's own choice": {
		act: func(t *testing.T, i *insider) string {
			return i.root(t, "auth/approle/role/signet-issuer/custom-secret-id", map[string]any{"secret_id": "chosen by me"}).RequestID
		},
		kind: "role_changed",
	},
	"a longer life for Signet's tokens": {
		act: func(t *testing.T, i *insider) string {
			const path = "auth/approle/role/signet-issuer/period"
			i.root(t, path, map[string]any{"period": "768h"})
			return path
		},
		kind: "role_changed",
	},
	"a second root token, opened from its wrapping": {
		act: func(t *testing.T, i *insider) string {
			wrapped := i.do(t, i.stack.Vault.RootToken, http.MethodPost, "auth/token/create", map[string]any{}, "X-Vault-Wrap-TTL", "60s")
			i.do(t, wrapped.WrapInfo.Token, http.MethodPost, "sys/wrapping/unwrap", nil)
			return "sys/wrapping/unwrap"
		},
		kind: "root_token_made",
	},
	"a role of another auth method, with the name of Signet's": {
		act: func(t *testing.T, i *insider) string {
			i.root(t, "sys/auth/mine", map[string]any{"type": "approle"})
			return i.lookUp(t, i.logInAs(t, "mine", "signet-issuer", "signet-issuer").ClientToken)
		},
		kind: "other_login",
	},
	"a token by a token role": {
		act: func(t *testing.T, i *insider) string {
			i.root(t, "auth/token/roles/nightly", map[string]any{"allowed_policies": "signet-issuer", "orphan": true})
			made := i.root(t, "auth/token/create/nightly", map[string]any{"policies": []string{"signet-issuer"}})
			i.kept = made.Auth.ClientToken
			return made.RequestID
		},
		kind: "other_login",
	},
	"a root token that would end, and is renewed": {
		act: func(t *testing.T, i *insider) string {
			made := i.root(t, "auth/token/create", map[string]any{"period": "24h"})
			return i.do(t, made.Auth.ClientToken, http.MethodPost, "auth/token/renew-self", nil).RequestID
		},
		kind: "root_token_made",
	},
	"a batch token": {
		act: func(t *testing.T, i *insider) string {
			made := i.root(t, "auth/token/create-orphan", map[string]any{"type": "batch", "policies": []string{"signet-keeper"}, "ttl": "1h"})
			return i.lookUp(t, made.Auth.ClientToken)
		},
		kind: "other_login",
	},
	"a second root token": {
		act: func(t *testing.T, i *insider) string {
			return i.root(t, "auth/token/create", map[string]any{}).RequestID
		},
		kind: "root_token_made",
	},
	"a policy of another name that lets sign": {
		act: func(t *testing.T, i *insider) string {
			i.root(t, "sys/policies/acl/backups", map[string]any{"policy": `path "transit/sign/*" { capabilities = ["update"] }`})
			made := i.root(t, "auth/token/create", map[string]any{"policies": []string{"backups"}})
			return i.sign(t, made.Auth.ClientToken, "another policy")
		},
		kind: "undeclared_signature",
	},

	// Ways around the log, and changes that make the next theft easier.

	"a token whose signature is wrapped, and so not in the log": {
		act: func(t *testing.T, i *insider) string {
			wrapped := i.do(t, i.stack.Vault.RootToken, http.MethodPost, "transit/sign/"+ring, signRequest(1, signItem{Input: madeUpInput("wrapped")}), "X-Vault-Wrap-TTL", "60s")
			return i.do(t, wrapped.WrapInfo.Token, http.MethodPost, "sys/wrapping/unwrap", nil).RequestID // that of the signature
		},
		kind: "undeclared_signature",
	},
	"a token of a ring that leaves signet.yaml": {
		act: func(t *testing.T, i *insider) string {
			return i.root(t, "transit/hmac/"+leavingRing, map[string]any{"key_version": "1", "batch_input": []signItem{{Input: madeUpInput("HS256")}}}).RequestID
		},
		kind: "undeclared_signature",
	},
	"a key that was made outside Vault": {
		act: func(t *testing.T, i *insider) string {
			private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
			if err != nil {
				t.Fatal(err)
			}
			der, err := x509.MarshalPKCS8PrivateKey(private)
			if err != nil {
				t.Fatal(err)
			}
			wrappingKey := i.do(t, i.stack.Vault.RootToken, http.MethodGet, "transit/wrapping_key", nil).Data["public_key"]
			wrapped, err := integration.WrapKey(fmt.Sprint(wrappingKey), der)
			if err != nil {
				t.Fatal(err)
			}
			path := "transit/keys/" + importedRing + "/import"
			i.root(t, path, map[string]any{"type": "ecdsa-p256", "hash_function": "SHA256", "ciphertext": wrapped})
			return path
		},
		kind: "import",
	},
	"a copy of the key, in a transit engine of one's own": {
		act: func(t *testing.T, i *insider) string {
			i.root(t, "transit/keys/"+spareRing+"/config", map[string]any{"exportable": true, "allow_plaintext_backup": true})
			backup := i.do(t, i.stack.Vault.RootToken, http.MethodGet, "transit/backup/"+spareRing, nil).Data["backup"]
			i.root(t, "sys/mounts/mine", map[string]any{"type": "transit"})
			i.root(t, "mine/restore/copy", map[string]any{"backup": backup})
			return i.root(t, "mine/sign/copy", signRequest(1, signItem{Input: madeUpInput("a copy")})).RequestID
		},
		kind: "undeclared_signature",
	},
	"an audit device disabled": {
		act: func(t *testing.T, i *insider) string {
			const path = "sys/audit/brief"
			i.root(t, path, map[string]any{"type": "file", "options": map[string]any{"file_path": filepath.Join(t.TempDir(), "brief.log")}})
			i.do(t, i.stack.Vault.RootToken, http.MethodDelete, path, nil)
			return path
		},
		kind: "audit_device_changed",
	},
	"a mount moved": {
		act: func(t *testing.T, i *insider) string {
			i.root(t, "sys/mounts/aside", map[string]any{"type": "transit"})
			return i.root(t, "sys/remount", map[string]any{"from": "aside", "to": "elsewhere"}).RequestID
		},
		kind: "mount_changed",
	},
	"a key that may be deleted": {
		act: func(t *testing.T, i *insider) string {
			return i.root(t, "transit/keys/"+ring+"/config", map[string]any{"deletion_allowed": true}).RequestID
		},
		kind: "key_config",
	},
	"secret ids logged in the clear": {
		act: func(t *testing.T, i *insider) string {
			i.root(t, "sys/auth/approle/tune", map[string]any{"audit_non_hmac_request_keys": []string{"secret_id"}})
			return "sys/auth/approle/tune"
		},
		kind: "audit_device_changed",
	},
	"HMACs logged in the clear, such as the secret behind refresh tokens": {
		act: func(t *testing.T, i *insider) string {
			const path = "sys/mounts/transit/tune"
			i.root(t, path, map[string]any{"audit_non_hmac_response_keys": []string{"hmac"}})
			return path
		},
		kind: "mount_changed",
	},
	"Signet's policy widened, by its name in capitals": {
		act: func(t *testing.T, i *insider) string {
			text := i.do(t, i.stack.Vault.RootToken, http.MethodGet, "sys/policies/acl/signet-issuer", nil).Data["policy"]
			const path = "sys/policies/acl/SIGNET-Issuer"
			i.root(t, path, map[string]any{"policy": fmt.Sprint(text, "\n", `path "transit/export/*" { capabilities = ["read"] }`)})
			return path
		},
		kind: "policy_changed",
	},
	"a role that wants no secret id": {
		act: func(t *testing.T, i *insider) string {
			const path = "auth/approle/role/signet-keeper/bind-secret-id"
			i.root(t, "auth/approle/role/signet-keeper/secret-id-bound-cidrs", map[string]any{"secret_id_bound_cidrs": "127.0.0.0/8"})
			i.root(t, path, map[string]any{"bind_secret_id": false})
			return path
		},
		kind: "role_changed",
	},
	"a key exported for another key": {
		act: func(t *testing.T, i *insider) string {
			i.root(t, "transit/keys/"+spareRing+"/config", map[string]any{"exportable": true})
			i.root(t, "transit/keys/mine", map[string]any{"type": "rsa-2048"})
			return i.do(t, i.stack.Vault.RootToken, http.MethodGet, "transit/byok-export/mine/"+spareRing, nil).RequestID
		},
		kind: "export",
	},
	"a key that rotates by itself": {
		act: func(t *testing.T, i *insider) string {
			return i.root(t, "transit/keys/"+ring+"/config", map[string]any{"auto_rotate_period": "24h"}).RequestID
		},
		kind: "key_config",
	},
	"a device that logs everything in the clear": {
		act: func(t *testing.T, i *insider) string {
			const path = "sys/audit/raw"
			i.root(t, path, map[string]any{"type": "file", "options": map[string]any{"file_path": "/dev/null", "log_raw": "true"}})
			return path
		},
		kind: "audit_device_changed",
	},

	// What proves nothing, because operators do it too.

	"a secret id, made, used and destroyed": {
		act: func(t *testing.T, i *insider) string {
			const role = "auth/approle/role/signet-issuer/"
			made := i.root(t, role+"secret-id", map[string]any{"metadata": `{"host":"made-up-host"}`})
			i.logInBy(t, "approle", i.credential(t, "role_id"), fmt.Sprint(made.Data["secret_id"]))
			i.root(t, role+"secret-id/destroy", map[string]any{"secret_id": made.Data["secret_id"]})
			return ""
		},
		note: "made-up-host from " + insiderAddress,
	},
	// Unless --replicas names all replicas, this one looks like a new one.
	"a made-up replica, which declares its token": {
		act: func(t *testing.T, i *insider) string {
			elsewhere := newInsider(i.stack, "127.0.0.67")
			token := elsewhere.logIn(t)
			chain := newChain("signet-new")
			declared := audit.Record{Event: audit.EventToken, Batch: chain.Seq + 1, Ring: ring, KeyVersion: 1, Input: madeUpInput("declared"), JTI: "declared"}
			chain.Add(time.Now(), declared)
			id := elsewhere.sign(t, token, "declared")
			chain.Add(time.Now(), audit.Record{Event: audit.EventBatch, Batch: declared.Batch, Items: 1, Outcome: audit.OutcomeIssued, RequestID: id})
			chain.Add(time.Now(), audit.Record{Event: audit.EventStop}) // else its later records would seem to be missing
			i.write(t, chain)
			return ""
		},
		note: "signet-new from 127.0.0.67 as the issuer",
	},
	"a secret id, made and used, with a wrapped answer": {
		act: func(t *testing.T, i *insider) string {
			made := i.root(t, "auth/approle/role/signet-issuer/secret-id", map[string]any{"metadata": `{"host":"wrapped-host"}`})
			credentials := map[string]any{"role_id": i.credential(t, "role_id"), "secret_id": made.Data["secret_id"]}
			i.do(t, "", http.MethodPost, "auth/approle/login", credentials, "X-Vault-Wrap-TTL", "60s")
			return ""
		},
		note: "wrapped-host from " + insiderAddress,
	},
	"a key of his own, published by Signet": {
		act:  func(*testing.T, *insider) string { return "" }, // see publishOwnKey
		note: "verifiers also trusted keys of keys.former, by which somebody may sign without Vault, with the thumbprints (RFC 7638) ",
	},
	"a key rotated by the keeper's copied login": {
		act: func(t *testing.T, i *insider) string {
			keeper := i.logInFrom(t, i.stack.KeeperCredentialsDir)
			i.do(t, keeper, http.MethodPost, "transit/keys/"+spareRing+"/rotate", nil)
			return ""
		},
		note: "changed the key " + spareRing + " (rotated) at ",
	},
	"a root token that ends by itself": {
		act: func(t *testing.T, i *insider) string {
			i.root(t, "auth/token/create", map[string]any{"ttl": "1h"})
			return ""
		},
		note: "made a root token of Vault that ends by itself",
	},
}

// TestInsiders runs two replicas, and lets an insider do everything in insiderActs. Each act must be found with his address,
// or be in a note, and no finding may accuse anybody else. The same holds for what he does on the next day, see nextday_test.go.
func TestInsiders(t *testing.T) {
	integration.OnlyOn(t, integration.Process) // in a container, Vault would log another address
	for form, initFlags := range logForms {
		t.Run(form, func(t *testing.T) {
			spy := &spy{t: t}
			stack := integration.New(t, &integration.Options{
				Replicas: 2, Audit: true, InitFlags: initFlags, Times: &times, LogLevel: "error",
				EditConfig: func(config string) string { return publishOwnKey(t, spy.edit(config)) },
				Rings:      []integration.Ring{{Name: ring, Algorithm: "ES256"}, {Name: leavingRing, Algorithm: "HS256"}, {Name: spareRing, Algorithm: "ES256"}},
				Raft:       true, // for snapshots and other nodes
			})
			a := newAuditor(t, stack)
			l := &load{stack: stack}
			l.runUntil(t, 4, func(tokens int) bool { return tokens >= 40 })
			a.wantClean(t, "before the insider")

			i := newInsider(stack, insiderAddress)
			i.spy = spy
			acts := maps.Clone(insiderActs)
			maps.Copy(acts, vaultHostActs)
			done := i.doAll(t, acts)
			workAfterwards(t, stack)

			log := a.copyLog(t) // before the records, so that the records declare all signatures in this copy
			got, exitCode := a.reconcile(t, log, append(a.copyRecords(t), i.records...))
			if exitCode != exitFound {
				t.Errorf("exit code %d, want %d", exitCode, exitFound)
			}
			wantInsiders(t, &got, acts, done)
			a.wantNextDay(t, i)
			a.wantWithoutDevice(t, i)
		})
	}
}

// workAfterwards has each replica issue a token. Without newer records, what came after the last one could not be judged.
func workAfterwards(t *testing.T, stack *integration.Stack) {
	t.Helper()
	for i := range stack.Replicas() {
		stack.Signet(i).ClientCredentials(t, stack.Demo)
	}
}

// doAll does all acts. It returns the names of those that must be findings, by the id or the path of the request.
func (i *insider) doAll(t *testing.T, acts map[string]insiderAct) (done map[string]string) {
	t.Helper()
	done = map[string]string{}
	for _, name := range slices.Sorted(maps.Keys(acts)) {
		if request := acts[name].act(t, i); request != "" {
			done[request] = name
		}
	}
	return done
}

// wantInsiders fails the test unless the comparison has each act with its login, address and time, and accuses nobody but the
// insider. done is what doAll returned.
func wantInsiders(t *testing.T, got *comparison, acts map[string]insiderAct, done map[string]string) {
	t.Helper()
	found := map[string][]string{} // the kinds, by the name of the act
	for _, f := range got.Findings {
		if f.Kind == "not_judged" {
			continue // it accuses nobody
		}
		if isLasting := f.Path == "" && f.Record == ""; isLasting { // it names no request, and no login
			found[done[f.RequestID]] = append(found[done[f.RequestID]], f.Kind)
			continue
		}
		isOfEngine := f.Kind == "mount_changed" // his engine also handled requests of replicas
		if f.Who.RemoteAddress != insiderAddress && !isOfEngine {
			t.Errorf("it accuses somebody else: %+v", f)
		}
		needsLogin := f.Path != rootByUnsealKey
		isNamed := f.Who.DisplayName+f.Who.Accessor != "" // the token of a wrapped answer has no name
		if f.Time.IsZero() || needsLogin && !isNamed {
			t.Errorf("it lacks the time or the login: %+v", f)
		}
		for _, id := range append(f.Requests, f.RequestID, f.Path) {
			if name := done[id]; name != "" {
				found[name] = append(found[name], f.Kind)
			}
		}
	}
	notes := fmt.Sprint(got.Summary["notes"])
	for name, act := range acts {
		switch {
		case act.note != "" && !strings.Contains(notes, act.note):
			t.Errorf("%s: no note has %q: %s", name, act.note, notes)
		case act.kind != "" && !slices.Contains(found[name], act.kind):
			t.Errorf("%s: found as %q, want %s", name, found[name], act.kind)
		}
	}
}

// newInsider returns an insider who works from an address of this machine.
func newInsider(stack *integration.Stack, address string) *insider {
	from := &net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(address)}}
	return &insider{stack: stack, client: &http.Client{Transport: &http.Transport{DialContext: from.DialContext}, Timeout: time.Minute}}
}

// vaultLogin is the token that an answer of Vault gives.
type vaultLogin struct {
	ClientToken string `json:"client_token"`
	EntityID    string `json:"entity_id"`
}

// vaultReply is an answer of Vault.
type vaultReply struct {
	RequestID string         `json:"request_id"`
	Data      map[string]any `json:"data"`
	Auth      vaultLogin     `json:"auth"`
	Nonce     string         `json:"nonce"`
	WrapInfo  struct {
		Token string `json:"token"`
	} `json:"wrap_info"`
}

// do calls Vault's API from the insider's address. header has names and values.
func (i *insider) do(t *testing.T, token, method, path string, body any, header ...string) (reply vaultReply) {
	t.Helper()
	text, err := json.Marshal(body)
	if err != nil {
		t.Fatal(err)
	}
	answer := i.send(t, token, method, path, text, header...)
	if len(answer) == 0 {
		return reply
	}
	if err := json.Unmarshal(answer, &reply); err != nil {
		t.Fatalf("%s %s: %v: %s", method, path, err, answer)
	}
	return reply
}

// send is do for bodies that may be no JSON.
func (i *insider) send(t *testing.T, token, method, path string, body []byte, header ...string) (answer []byte) {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), method, i.stack.Vault.Addr+"/v1/"+path, bytes.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	request.Header.Set("X-Vault-Token", token)
	for pair := range slices.Chunk(header, 2) {
		request.Header.Set(pair[0], pair[1])
	}
	response, err := i.client.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close() //nolint:errcheck // it was only read
	answer, err = io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	if response.StatusCode/100 != 2 {
		t.Fatalf("%s %s: status %d: %s", method, path, response.StatusCode, answer)
	}
	return answer
}

// root writes to a path with Vault's root token.
func (i *insider) root(t *testing.T, path string, body map[string]any) vaultReply {
	t.Helper()
	return i.do(t, i.stack.Vault.RootToken, http.MethodPost, path, body)
}

// sign has Vault sign an input that no replica has declared, and returns the id of the request.
func (i *insider) sign(t *testing.T, token, text string) (requestID string) {
	t.Helper()
	return i.do(t, token, http.MethodPost, "transit/sign/"+ring, signRequest(1, signItem{Input: madeUpInput(text), Reference: text})).RequestID
}

// derive derives the secret behind refresh tokens as replicas do, and returns the id of the request.
func (i *insider) derive(t *testing.T, token string) (requestID string) {
	t.Helper()
	return i.do(t, token, http.MethodPost, "transit/hmac/"+macKey, map[string]any{"input": base64.StdEncoding.EncodeToString([]byte(mackeys.Label)), "key_version": "1"}).RequestID
}

// lookUp uses a token for nothing but to look at itself, and returns the id of the request.
func (i *insider) lookUp(t *testing.T, token string) (requestID string) {
	t.Helper()
	return i.do(t, token, http.MethodGet, "auth/token/lookup-self", nil).RequestID
}

// credential reads a file by which replicas log in to Vault.
func (i *insider) credential(t *testing.T, name string) string {
	t.Helper()
	return readCredential(t, i.stack.CredentialsDir, name)
}

// logIn logs in with the credentials on a replica's host, and returns the Vault token.
func (i *insider) logIn(t *testing.T) (token string) {
	t.Helper()
	return i.logInFrom(t, i.stack.CredentialsDir)
}

// logInFrom logs in with the credentials in a directory.
func (i *insider) logInFrom(t *testing.T, dir string) (token string) {
	t.Helper()
	return i.logInBy(t, "approle", readCredential(t, dir, "role_id"), readCredential(t, dir, "secret_id")).ClientToken
}

func (i *insider) logInBy(t *testing.T, method, roleID, secretID string) vaultLogin {
	t.Helper()
	return i.do(t, "", http.MethodPost, "auth/"+method+"/login", map[string]any{"role_id": roleID, "secret_id": secretID}).Auth
}

// logInAs makes a role of an auth method with a policy, and logs in by it.
func (i *insider) logInAs(t *testing.T, method, role, policy string) vaultLogin {
	t.Helper()
	path := "auth/" + method + "/role/" + role
	i.root(t, path, map[string]any{"token_policies": policy})
	roleID := i.do(t, i.stack.Vault.RootToken, http.MethodGet, path+"/role-id", nil).Data["role_id"]
	secretID := i.root(t, path+"/secret-id", map[string]any{}).Data["secret_id"]
	return i.logInBy(t, method, fmt.Sprint(roleID), fmt.Sprint(secretID))
}

// forge writes a chain of two records of a replica that does not exist: a start, and the given record.
func (i *insider) forge(t *testing.T, r audit.Record) {
	t.Helper()
	chain := newChain(fmt.Sprint("made-up-", len(i.records)))
	chain.Add(time.Now(), r)
	i.write(t, chain)
}

// newChain begins the records of a replica that does not exist.
func newChain(replica string) *recordstest.Chain {
	chain := &recordstest.Chain{Replica: replica}
	chain.Add(time.Now(), audit.Record{Event: audit.EventStart})
	return chain
}

// write writes a chain into a file of its own.
func (i *insider) write(t *testing.T, chain *recordstest.Chain) {
	t.Helper()
	i.records = append(i.records, filetest.New(t, chain.Replica+".jsonl", chain.Text()))
}
