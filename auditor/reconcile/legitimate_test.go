package reconcile_test

import (
	"encoding/base64"
	"fmt"
	"testing"
	"time"

	"signet/audit"
	"signet/auditor/vaultlog/vaultlogtest"
	"signet/vaultkeys"
	"signet/vaultkeys/mackeys"
	"signet/vaultkeys/vaultcheck"
	"signet/vaultkeys/vaultspec"
)

// legitimateEvents lists events that occur in normal operation. They must not be
// reported as findings.
var legitimateEvents = map[string]func(w *world){
	"no event": noEvent,

	// Retries. If a request or its response is lost, the replica writes a second intent
	// record for the same input.

	"response lost, signed again": func(w *world) { w.issueAfterLostResponse(w.newToken(ring)) },
	"canary response lost":        func(w *world) { w.issueAfterLostResponse(w.newCanary(ring)) },
	"request lost": func(w *world) {
		token := w.newToken(ring)
		w.recordOutcome(w.recordIntents("r1", token), audit.OutcomeUnknown)
		w.issueAll("r1", token)
	},
	"response missing from the audit log": func(w *world) {
		b := w.recordIntents("r1", w.newToken(ring))
		w.sign(b).responded = false
		w.recordOutcome(b, audit.OutcomeUnknown)
	},
	// The retried token has key version 2 in its header, so its signing input is different.
	"version rejected, header rebuilt": func(w *world) {
		token := w.newToken(ring)
		b := w.recordIntents("r1", token)
		w.sign(b).err = "requested version for signing is less than the minimum encryption key version"
		w.recordOutcome(b, audit.OutcomeDiscarded)
		token.Input = w.newInput()
		token.KeyVersion = 2
		w.issueAll("r1", token)
	},
	"batch with discarded signatures": func(w *world) {
		b := w.recordIntents("r1", w.newToken(ring), w.newToken(ring), w.newToken(ring))
		w.sign(b)
		w.recordOutcome(b, audit.OutcomeIssued, audit.OutcomeDiscarded, audit.OutcomeUnknown)
	},
	// Signet 0.2.0 and 0.3.0 write a record a second time if the disk fills up during the
	// first attempt.
	"outcome recorded twice": func(w *world) {
		b := w.issueTokens("r1", ring, 3)
		w.recordOutcome(b, audit.OutcomeIssued)
	},
	"replica killed before recording the outcome": func(w *world) {
		w.sign(w.recordIntents("r1", w.newToken(ring)))
		w.start("r1")
	},
	"replica killed before sending the request": func(w *world) {
		w.recordIntents("r1", w.newToken(ring))
		w.startWithoutFile("r1")
	},

	// Signatures that are logged well before or after their intent records.

	"clock skew": func(w *world) { // within the 10-second margin
		token := w.newToken(ring)
		id := w.signOne(ring, itemOf(&token))
		w.advance(5 * time.Second)
		b := w.recordIntents("r1", token)
		b.requestID, w.lastEntry().head = id, w.chain("r1").HeadFor(token.Input)
		w.recordOutcome(b, audit.OutcomeIssued)
	},
	// Vault is paused for 20 seconds, then signs the queued requests.
	"Vault signs after a pause": func(w *world) {
		var waiting []*batch
		for range 10 {
			waiting = append(waiting, w.recordIntents("r1", w.newToken(ring), w.newToken(ring)))
		}
		w.advance(15 * time.Second)
		for _, b := range waiting {
			w.recordOutcome(b, audit.OutcomeUnknown)
		}
		w.advance(5 * time.Second)
		for _, b := range waiting {
			w.sign(b)
		}
	},

	// Tokens issued around the time that a session is revoked.

	"session revoked during a refresh": func(w *world) {
		w.write("r1", audit.Record{Event: audit.EventRevoked, SID: "s1"})
		w.refresh("s1", "user:alice")
	},
	"token for a revoked session, never delivered": func(w *world) {
		w.write("r1", audit.Record{Event: audit.EventRevoked, SID: "s1"})
		w.advance(time.Minute)
		token := w.refresh("s1", "user:alice")
		w.write("r1", audit.Record{Event: audit.EventUndelivered, JTI: token.JTI, SID: token.SID, Reason: "invalid_grant"})
	},
	"revocation that may have failed": func(w *world) {
		w.write("r1", audit.Record{Event: audit.EventRevoked, SID: "s1", Reason: "not confirmed: temporarily_unavailable"})
		w.advance(time.Minute)
		w.refresh("s1", "user:alice")
	},
	"a user's sessions revoked, then a new session": func(w *world) {
		w.write("r1", audit.Record{Event: audit.EventRevoked, Subject: "user:bob"})
		w.advance(time.Minute)
		w.issueForSession("issue", "s1", "user:bob")
		w.refresh("s1", "user:bob")
	},
	"a user's sessions revoked, then a new login at an external IdP": func(w *world) {
		w.write("r1", audit.Record{Event: audit.EventRevoked, Subject: "okta:bob"})
		w.advance(time.Minute)
		first := w.newToken(ring)
		first.Grant, first.SID, first.Subject, first.FromIssuer = "token_exchange", "s1", "okta:bob", "okta"
		w.issueAll("r1", first)
		w.refresh("s1", "okta:bob")
	},

	// Requests made by Signet's commands, its replicas and its operators.

	// `signet vault check` signs a probe with each key ring. It also tests the policies by
	// sending requests that Vault is expected to reject.
	"signet vault check": func(w *world) {
		for _, r := range rings {
			w.signOne(r.Name, item{input: vaultcheck.ProbeInput(r.Algorithm), reference: vaultcheck.ProbeReference, version: 1})
			w.signUndeclared(r.Name).err = "permission denied"
		}
		w.request("update", "transit/verify/"+hmacRing)
		w.request("update", "transit/keys/"+ring+"/config").err = "cannot set min decryption version of 999999999"
		w.request("delete", "transit/keys/"+ring).err = "permission denied"
	},
	"signet vault init rerun": func(w *world) {
		for _, p := range policies() {
			w.requestWith("update", "sys/policies/acl/"+p.Name, map[string]any{"policy": p.Text})
		}
		for _, r := range vaultspec.Roles(vaultspec.Spec{}) {
			path := "auth/approle/role/" + r.Name
			w.requestWith("update", path, r.Body)
			w.request("read", path+"/role-id")
			w.request("update", path+"/secret-id")
			w.request("update", path+"/secret-id-accessor/destroy")
		}
		w.requestWith("update", "sys/mounts/transit/tune", map[string]any{"audit_non_hmac_request_keys": []string{"input", "reference", "key_version"}})
	},
	"derivations without a record": func(w *world) {
		w.derive(macKey, mackeys.Label)
		w.derive(hmacRing, vaultkeys.KIDLabel)
	},
	"derivations with a record": func(w *world) {
		w.recordDerived(macKey, w.derive(macKey, mackeys.Label))
		w.recordDerived(hmacRing, w.derive(hmacRing, vaultkeys.KIDLabel))
		w.recordDerived(macKey, "request-to-another-vault")
	},
	"derivation with a lost response": func(w *world) {
		w.derive(macKey, mackeys.Label)
		w.recordDerived(macKey, w.derive(macKey, mackeys.Label))
	},
	"login and token renewal, but no signing": func(w *world) {
		w.logIn("auth/approle/login", attacker)
		w.logIn("auth/token/renew-self", vaultlogtest.Identity{})
	},
	"a replica behind a gateway with two addresses": func(w *world) {
		for i := range 6 {
			b := w.recordIntents("r1", w.newToken(ring))
			w.sign(b).sender = vaultlogtest.Identity{Accessor: "r1", Address: fmt.Sprint("10.0.0.", 1+i%2)}
			w.recordOutcome(b, audit.OutcomeIssued)
		}
	},
	"key rotation": func(w *world) {
		w.request("update", "transit/keys/"+ring+"/rotate").setResponseState(keyState{minDecryption: 1, minEncryption: 1})
		w.configure(map[string]any{"min_encryption_version": "2"}, keyState{minDecryption: 1, minEncryption: 2})
		w.configure(map[string]any{"min_decryption_version": "2"}, keyState{minDecryption: 2, minEncryption: 2})
		w.requestWith("update", "transit/keys/"+ring+"/trim", map[string]any{"min_available_version": "2"}).setResponseState(keyState{minDecryption: 2, minEncryption: 2})
		w.version = 2
	},
	"min_decryption_version raised, no response": func(w *world) {
		w.requestWith("update", "transit/keys/"+ring+"/config", map[string]any{"min_decryption_version": "2"}).responded = false
	},
	"deletion disallowed": func(w *world) {
		w.configure(map[string]any{"deletion_allowed": false}, keyState{minDecryption: 1, minEncryption: 1})
	},

	// Requests that do not affect Signet.

	"root token generation started and canceled": func(w *world) {
		w.request("read", "sys/generate-root/attempt")
		w.requestWith("update", "sys/generate-root/attempt", map[string]any{})
		w.submitKeyShare(map[string]any{"started": true, "complete": false})
		w.request("delete", "sys/generate-root/attempt")
	},
	"key share rejected": func(w *world) { // anyone can call this endpoint without authenticating
		w.submitKeyShare(map[string]any{"errors": []string{"no root generation in progress"}})
		w.submitKeyShare(map[string]any{"errors": []string{}})
	},

	"reads and lists": func(w *world) {
		for _, path := range []string{
			"transit/keys/" + ring, "transit/keys/" + macKey, "sys/policies/acl/signet-issuer", "auth/approle/role/signet-issuer", "sys/audit",
			"sys/mounts", "sys/mounts/transit", "sys/mounts/transit/tune", "sys/storage/raft/snapshot", "transit/export/public-key/" + ring,
		} {
			w.request("read", path)
		}
		w.request("list", "transit/keys/")
		w.request("list", "sys/raw/logical")
	},
	// This case includes the signet-key-operator policy because operators are free to edit
	// it. `signet vault init` only creates and extends the policy.
	"changes to other teams' keys, policies, roles and mounts": func(w *world) {
		for _, path := range []string{
			"transit/sign/billing", "transit/encrypt/billing", "transit/datakey/plaintext/billing", "transit/random/32", "transit/hash/sha2-256",
			"transit/keys/billing", "transit/keys/billing/config", "transit/config/keys", "elsewhere/sign/" + ring,
			"sys/policies/acl/signet-key-operator", "sys/policies/acl/billing", "sys/mounts/kv", "sys/mounts/kv/tune",
			"auth/approle/role/billing", "auth/approle/role/signet-billing", "sys/storage/raft/snapshot-auto/config/daily",
		} {
			w.requestWith("update", path, map[string]any{"x": "y"}).sender = otherTeam
		}
		w.request("read", "transit/export/signing-key/billing")
	},
}

func base64Of(text string) string { return base64.StdEncoding.EncodeToString([]byte(text)) }

func TestLegitimateEventsAreClean(t *testing.T) {
	for name, event := range legitimateEvents {
		forEachForm(t, func(t *testing.T, form logForm) {
			worldWith(form, event).compare(t).wantKinds(t, name)
		})
	}
}
