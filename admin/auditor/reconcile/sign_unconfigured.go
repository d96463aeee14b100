package reconcile

import (
	"cmp"

	"signet/admin/auditor/vaultlog"
)

// unconfiguredKeys reports signatures that Signet's role made with keys that are not in the
// configuration. APIs may still trust such a key, but its use is not reconciled.
type unconfiguredKeys struct {
	cfg      *Config
	keys     map[string]*Key
	findings *findings

	signatures *Finding // aggregates the requests in the audit period; nil if there are none
}

// add adds a transit request that Vault did not reject.
func (u *unconfiguredKeys) add(e *vaultlog.Entry) {
	configured := e.Mount == "" && u.keys[e.Key] != nil
	n := countSignatures(e)
	if configured || n == 0 || e.Duplicate || !u.isFromSignet(e) {
		return
	}
	f := newFinding(NotEvaluated, e, "Signet's role signed with keys that are not in signet.yaml, such as "+e.Mount+e.Key+"; "+addNewKeys+
		"; if you removed it, reconcile this period with a signet.yaml that lists it, and run `signet vault init --narrow-policies`")
	f.Key = e.Mount + e.Key
	if !u.cfg.inPeriod(e.Time) || u.cfg.mayAccept(e.ID) {
		u.findings.add(f)
		return
	}
	u.signatures = cmp.Or(u.signatures, f)
	u.signatures.addRequest(requestOf(e), n)
}

func (u *unconfiguredKeys) isFromSignet(e *vaultlog.Entry) bool {
	if u.cfg.OwnRoles == nil { // isOwn would include every other team
		return e.HasSignetPolicy
	}
	return u.cfg.isOwn(&e.Principal)
}

func (u *unconfiguredKeys) finish() {
	if u.signatures != nil {
		u.findings.add(u.signatures)
	}
}
