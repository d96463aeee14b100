package reconcile_test

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"testing"

	"signet/auditor/reconcile"
	"signet/auditor/vaultlog/vaultlogtest"
	"signet/testutil/expect"
	"signet/vaultkeys/vaultapi"
)

// publicKeyVault is a fake Vault that serves one public key per path.
type publicKeyVault map[string]string

func (p publicKeyVault) Read(_ context.Context, path string, out any) (vaultapi.Meta, error) {
	if p[path] == "" {
		return vaultapi.Meta{}, nil
	}
	return vaultapi.Meta{}, json.Unmarshal(fmt.Appendf(nil, `{"keys":{"1":{"public_key":%q}}}`, p[path]), out)
}

func (publicKeyVault) Write(context.Context, string, any, any) (vaultapi.Meta, error) {
	return vaultapi.Meta{}, errDown
}

// When a key is restored under a new name and then used, there is one finding for the
// restore and another for the signatures. Neither is reported if the key is known not to be
// a copy of Signet's key, or if the restore is on the accepted list.
func TestKeyRestoredUnderNewName(t *testing.T) {
	restoreID := ""
	w := worldWith(unhashedLog, func(w *world) {
		restoreID = w.request("update", "transit/restore/innocent").requestID
		w.signUndeclaredBatch("innocent", 2).sender = otherTeam
	})

	got := w.compare(t)
	got.wantKinds(t, "possibly a copy", reconcile.Restore, reconcile.UndeclaredSignature)

	cfg := w.config()
	cfg.Vault = publicKeyVault{"transit/keys/" + ring: "Signet's key", "transit/keys/innocent": "another key"}
	compare(t, cfg, t.TempDir()).wantKinds(t, "not a copy")

	cfg = w.config()
	cfg.Accepted = reconcile.Acceptances{{ID: restoreID}: {}}
	compare(t, cfg, t.TempDir()).wantKinds(t, "accepted")
}

// Accepting a restore covers the key's signatures only until the next restore, which may
// replace the key.
func TestAcceptanceEndsAtNextRestore(t *testing.T) {
	acceptedID := ""
	w := worldWith(unhashedLog, func(w *world) {
		acceptedID = w.request("update", "transit/restore/innocent").requestID
		w.signUndeclaredBatch("innocent", 2).sender = otherTeam
		w.request("update", "transit/restore/innocent")
		w.signUndeclaredBatch("innocent", 1).sender = otherTeam
	})
	cfg := w.config()
	cfg.Accepted = reconcile.Acceptances{{ID: acceptedID}: {}}
	got := compare(t, cfg, t.TempDir())
	got.wantKinds(t, "restored again", reconcile.Restore, reconcile.UndeclaredSignature)
	for _, f := range got.findings {
		if f.Kind == reconcile.UndeclaredSignature && f.Count != 1 {
			t.Errorf("got %d signing requests, want 1", f.Count)
		}
	}
}

var billingHost = vaultlogtest.Identity{Role: "billing", Policies: []string{"billing"}, Address: "10.0.0.9"}

func TestAcceptedSignatureOfCopyCoversNoOther(t *testing.T) {
	var ids []string
	w := worldWith(unhashedLog, func(w *world) {
		w.request("update", "transit/restore/innocent")
		for range 3 {
			e := w.signUndeclared("innocent")
			e.sender, ids = billingHost, append(ids, e.requestID)
		}
	})
	for i, id := range ids {
		t.Run(fmt.Sprint("request ", i), func(t *testing.T) {
			cfg := w.config()
			cfg.Accepted = reconcile.Acceptances{{ID: id}: {}}

			got := compare(t, cfg, t.TempDir())

			expect.Equal(t, "open requests", requestsByAddress(got.findings), map[string][]string{billingHost.Address: slices.Delete(slices.Clone(ids), i, i+1)})
			expect.Equal(t, "accepted findings", len(got.accepted), 1)
		})
	}
}

func TestSignaturesOfCopyNameTheirSenders(t *testing.T) {
	want := map[string][]string{}
	got := worldWith(unhashedLog, func(w *world) {
		w.request("update", "transit/restore/innocent")
		for _, sender := range []vaultlogtest.Identity{billingHost, attacker, billingHost} {
			e := w.signUndeclared("innocent")
			e.sender, want[sender.Address] = sender, append(want[sender.Address], e.requestID)
		}
	}).compare(t)

	expect.Equal(t, "requests", requestsByAddress(got.findings), want)
	expect.Equal(t, "signatures without a record", got.summary.Undeclared, 3)
}

// requestsByAddress returns the requests of the aggregated signatures among findings.
func requestsByAddress(findings []reconcile.Finding) map[string][]string {
	all := map[string][]string{}
	for _, f := range findings {
		if f.Kind == reconcile.UndeclaredSignature {
			all[f.Principal.RemoteAddress] = f.Requests
		}
	}
	return all
}

// Restoring a key into another mount and using it there is inconclusive. It is misuse if the key is
// known to be a copy, or if one of Signet's keys was backed up.
func TestKeyRestoredIntoOtherMount(t *testing.T) {
	for name, c := range map[string]struct {
		restorePath string
		isCopy      bool // if false, Vault does not return the restored key
		leaked      bool // Signet's key was backed up
		want        kinds
	}{
		"possibly a copy":      {restorePath: "elsewhere/restore", want: kinds{reconcile.NotEvaluated}},
		"a copy":               {restorePath: "elsewhere/restore", isCopy: true, want: kinds{reconcile.Restore, reconcile.UndeclaredSignature}},
		"a copy, name in path": {restorePath: "elsewhere/restore/" + ring, isCopy: true, want: kinds{reconcile.Restore, reconcile.UndeclaredSignature}},
		"Signet's key leaked":  {restorePath: "elsewhere/restore", leaked: true, want: kinds{reconcile.Backup, reconcile.Restore, reconcile.UndeclaredSignature}},
	} {
		w := worldWith(unhashedLog, func(w *world) {
			if c.leaked {
				w.request("read", "transit/backup/"+ring)
			}
			w.request("update", c.restorePath)
			w.request("update", "elsewhere/sign/"+ring).sender = otherTeam
		})

		cfg := w.config()
		vault := publicKeyVault{"transit/keys/" + ring: "Signet's key"}
		if c.isCopy {
			vault["elsewhere/keys/"+ring] = "Signet's key"
		}
		cfg.Vault = vault

		compare(t, cfg, t.TempDir()).wantKinds(t, name, c.want...)
	}
}

// Two keys are restored into another mount, and only the second is known to be a copy.
func TestNamedRestoreAfterUnnamedRestore(t *testing.T) {
	w := worldWith(unhashedLog, func(w *world) {
		w.request("update", "elsewhere/restore")
		w.request("update", "elsewhere/restore/stolen")
	})
	cfg := w.config()
	cfg.Vault = publicKeyVault{"transit/keys/" + ring: "Signet's key", "elsewhere/keys/stolen": "Signet's key"}
	compare(t, cfg, t.TempDir()).wantKinds(t, "two restores", reconcile.Restore, reconcile.NotEvaluated)
}

// If a key is configured as imported, importing its versions is legitimate. All other rules
// still apply to the key.
func TestImportedKey(t *testing.T) {
	const imported = "github-app"
	w := worldWith(unhashedLog, func(w *world) {
		w.request("update", "transit/keys/"+imported+"/import")
		w.request("update", "transit/keys/"+imported+"/import_version")
		w.request("update", "transit/sign/"+imported).items = []item{w.undeclaredItem()}
		w.request("read", "transit/export/signing-key/"+imported)
		w.request("read", "transit/backup/"+imported)
	})
	cfg := w.config()
	cfg.Keys = append(cfg.Keys, reconcile.Key{Name: imported, Imported: true})
	got := compare(t, cfg, t.TempDir())
	got.wantKinds(t, "an imported key", reconcile.Backup, reconcile.Export, reconcile.UndeclaredSignature)
	got.wantNote(t, "an imported key", "imported the key github-app 2 times, first at")
}

// The auditor's role cannot read the keys of other mounts.
func TestUnreadableKeyInAnotherMountIsInconclusive(t *testing.T) {
	id := ""
	w := worldWith(unhashedLog, func(w *world) { id = w.request("update", "payments/restore/innocent").requestID })
	got := w.compare(t)
	got.wantKinds(t, "unreadable", reconcile.NotEvaluated)
	expect.Equal(t, "doubts about the tokens", len((&reconcile.Result{Findings: got.findings}).TokenDoubts()), 0)

	cfg := w.config()
	cfg.Vault = publicKeyVault{"transit/keys/" + ring: "Signet's key", "payments/keys/innocent": "another key"}
	compare(t, cfg, t.TempDir()).wantKinds(t, "not a copy")

	cfg = w.config()
	cfg.Accepted = reconcile.Acceptances{reconcile.ScopeOf(id, reconcile.NotEvaluated, got.findings[0].Time): {}}
	compare(t, cfg, t.TempDir()).wantKinds(t, "accepted")
}
