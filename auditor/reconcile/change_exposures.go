package reconcile

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strconv"

	"signet/auditor/vaultlog"
	"signet/vaultkeys/transit"
)

// An Exposure describes a way in which a key has existed, or could exist, outside Vault,
// where its use is not logged.
type Exposure struct {
	Kind        Kind
	Description string // a verb phrase, such as "was exported in a backup"
}

// Exposures returns the exposures that the key's state reveals. Vault records these facts
// permanently, so an exposure is detected even if it happened long ago or while the key had
// another name.
func (k *Key) Exposures(state *transit.KeyData) (all []Exposure) {
	if state.Imported && !k.Imported {
		all = append(all, Exposure{Import, "was generated outside Vault"})
	}
	if state.RestoreInfo != nil {
		all = append(all, Exposure{Restore, "was restored from a backup"})
	}
	if state.BackupInfo != nil {
		all = append(all, Exposure{Backup, "was exported in a backup"})
	}
	if state.Exportable || state.AllowPlaintextBackup {
		all = append(all, Exposure{KeyConfig, "can be exported from Vault"})
	}
	return all
}

// exposures detects two persistent conditions: a key that is exposed, and an audit device
// that logs secrets. Every run reports these conditions, under stable IDs such as
// import:signet-es256, until an auditor accepts them. The findings do not name an identity,
// because the requests that reveal the conditions are only reads.
type exposures struct {
	cfg      *Config
	findings *findings

	found map[Scope]*Finding // log_raw has a finding for each day
	// alreadyReported holds the IDs of exposures that need no separate finding, because
	// another finding already reports the request that caused the exposure and who sent it.
	alreadyReported map[string]bool
}

const logRawID = "log_raw"

func exposureID(kind Kind, key string) string { return string(kind) + ":" + key }

// addState adds the exposures that a logged response reveals about one of Signet's keys.
func (x *exposures) addState(e *vaultlog.Entry, key *Key, state *transit.KeyData) {
	for _, exposure := range key.Exposures(state) {
		x.add(e, Finding{Kind: exposure.Kind, RequestID: exposureID(exposure.Kind, key.Name), Key: key.Name, Description: "the key " + key.Name + " " + exposure.Description})
	}
}

// addCause records that f already reports the request that exposed a key.
func (x *exposures) addCause(f *Finding) {
	if x.cfg.inPeriod(f.Time) || x.cfg.accepts(f) {
		x.alreadyReported[exposureID(f.Kind, f.Key)] = true
	}
}

func (x *exposures) evaluateEntry(e *vaultlog.Entry) {
	if e.HasRawToken {
		x.add(e, Finding{Kind: AuditDeviceChanged, RequestID: logRawID, Description: "the audit device that wrote " + e.File + " " + logRawProblem})
	}
}

const logRawProblem = "is set to log secrets in plaintext (log_raw), including Vault tokens and the refresh token secret"

func (x *exposures) add(e *vaultlog.Entry, f Finding) {
	scope := ScopeOf(f.RequestID, f.Kind, e.Time)
	if x.found[scope] != nil || !x.cfg.inPeriod(e.Time) {
		return
	}
	f.Time = e.Time
	f.Log = e.String()
	x.found[scope] = new(f)
}

// checkDevices asks Vault whether any audit device has log_raw enabled. This catches
// devices whose logs were not provided
// (https://developer.hashicorp.com/vault/api-docs/system/audit#list-enabled-audit-devices).
func (x *exposures) checkDevices(ctx context.Context) error {
	var devices map[string]struct {
		Options map[string]string `json:"options"`
	}
	if _, err := x.cfg.Vault.Read(ctx, "sys/audit", &devices); err != nil {
		return err
	}
	for _, path := range slices.Sorted(maps.Keys(devices)) {
		if logsRaw, _ := strconv.ParseBool(devices[path].Options["log_raw"]); logsRaw { // false if unset
			x.found[Scope{ID: logRawID}] = &Finding{Kind: AuditDeviceChanged, RequestID: logRawID, Description: "Vault reports that its audit device " + path + " " + logRawProblem}
		}
	}
	return nil
}

func (x *exposures) finish(ctx context.Context, notes *notes) {
	logsRaw := slices.ContainsFunc(slices.Collect(maps.Keys(x.found)), func(s Scope) bool { return s.ID == logRawID })
	if x.cfg.Vault == nil {
		notes.add("Vault was not checked for other audit devices that log secrets in plaintext (log_raw), because no Vault token was provided")
	} else if !logsRaw && !x.cfg.Quick {
		if err := x.checkDevices(ctx); err != nil {
			notes.add("could not check Vault for other audit devices that log secrets in plaintext (log_raw): " + err.Error())
		}
	}

	byID := func(a, b Scope) int { return cmp.Or(cmp.Compare(a.ID, b.ID), cmp.Compare(a.Date, b.Date)) }
	for _, scope := range slices.SortedFunc(maps.Keys(x.found), byID) {
		if !x.alreadyReported[scope.ID] {
			x.findings.add(x.found[scope])
		}
	}
}
