package reconcile

import (
	"context"
	"maps"
	"slices"
	"strconv"

	"signet/admin/auditor/vaultlog"
	"signet/vaultkeys/transit"
)

// Exposure is a way by which a key was or can be outside Vault, where it signs without a line in Vault's log.
type Exposure struct {
	Kind        Kind
	Description string // a clause without its subject
}

// Exposures returns those that a state of the key shows. Vault shows them for ever, so it does not matter when the key was
// outside, or under which name.
func (k *Key) Exposures(state *transit.KeyData) (all []Exposure) {
	if state.Imported && !k.Imported {
		all = append(all, Exposure{Import, "was made outside Vault"})
	}
	if state.RestoreInfo != nil {
		all = append(all, Exposure{Restore, "was restored from a backup"})
	}
	if state.BackupInfo != nil {
		all = append(all, Exposure{Backup, "was taken out of Vault by a backup"})
	}
	if state.Exportable || state.AllowPlaintextBackup {
		all = append(all, Exposure{KeyConfig, "can be taken out of Vault"})
	}
	return all
}

// exposures finds what lasts: keys that were or can be outside Vault, and audit devices that log secrets. Every comparison
// has these findings until an auditor accepts them, by ids that stay the same, such as import:signet-es256. They name no
// login, because the requests that show them have only read.
type exposures struct {
	*shared

	byID map[string]*Finding
	// caused has the ids of the exposures whose cause is a finding about a request, which also names the login.
	caused map[string]bool
}

const logRawID = "log_raw"

func exposureID(kind Kind, key string) string { return string(kind) + ":" + key }

// addState adds the state of one of Signet's keys, as an answer shows it.
func (x *exposures) addState(e *vaultlog.Entry, key *Key, state *transit.KeyData) {
	for _, exposure := range key.Exposures(state) {
		x.add(e, Finding{Kind: exposure.Kind, RequestID: exposureID(exposure.Kind, key.Name), Key: key.Name, Description: "the key " + key.Name + " " + exposure.Description})
	}
}

// addCause adds the finding about a request that has exposed a key.
func (x *exposures) addCause(f *Finding) {
	if x.cfg.isJudged(f.Time) || x.cfg.isAccepted(f.RequestID) {
		x.caused[exposureID(f.Kind, f.Key)] = true
	}
}

func (x *exposures) judgeLine(e *vaultlog.Entry) {
	if e.HasClearToken {
		x.add(e, Finding{Kind: AuditDeviceChanged, RequestID: logRawID, Description: "the audit device of " + e.File + " " + logsSecrets})
	}
}

const logsSecrets = "logs secrets in the clear (log_raw): Vault tokens, and the secret behind refresh tokens"

func (x *exposures) add(e *vaultlog.Entry, f Finding) {
	if x.byID[f.RequestID] != nil || !x.cfg.isJudged(e.Time) {
		return
	}
	f.Time = e.Time
	f.Log = e.String()
	x.byID[f.RequestID] = new(f)
}

// askVault finds the devices with log_raw whose logs were not given
// (https://developer.hashicorp.com/vault/api-docs/system/audit#list-enabled-audit-devices).
func (x *exposures) askVault(ctx context.Context) error {
	var devices map[string]struct {
		Options map[string]string `json:"options"`
	}
	if _, err := x.cfg.Vault.Read(ctx, "sys/audit", &devices); err != nil {
		return err
	}
	for _, path := range slices.Sorted(maps.Keys(devices)) {
		if logsRaw, _ := strconv.ParseBool(devices[path].Options["log_raw"]); logsRaw { // false if the option is not set
			x.byID[logRawID] = &Finding{Kind: AuditDeviceChanged, RequestID: logRawID, Description: "Vault says that its audit device " + path + " " + logsSecrets}
		}
	}
	return nil
}

func (x *exposures) finish(ctx context.Context) {
	if x.cfg.Vault != nil && x.byID[logRawID] == nil {
		if err := x.askVault(ctx); err != nil {
			x.notes.add("Vault could not be asked whether another audit device logs secrets in the clear: " + err.Error())
		}
	}
	for _, id := range slices.Sorted(maps.Keys(x.byID)) {
		if !x.caused[id] {
			x.findings.add(x.byID[id])
		}
	}
}
