package reconcile

import (
	"slices"
	"strings"

	"signet/auditor/keychange"
	"signet/auditor/vaultlog"
)

// A risk describes a Vault request that Signet and its operators never make. All `signet
// audit` commands share the tables in this file.
type risk struct {
	kind        Kind
	description string
	// bypassesLog is true if the request makes it possible to sign tokens without leaving
	// an audit log entry. It is also true for enabling an audit device, because earlier
	// signatures may not have been logged.
	bypassesLog bool
}

// keyRisks classifies transit key requests. For some actions, whether the request is a
// finding also depends on the key's state; see [keychange.Kind.Suspicious].
var keyRisks = map[keychange.Action]risk{
	keychange.Create:    {kind: KeyCreated, description: "a key was re-created"},
	keychange.Configure: {kind: KeyConfig, description: "a key's settings were weakened"},
	keychange.Delete:    {kind: KeyDeleted, description: "a key was deleted"},
	keychange.Export:    {kind: Export, description: "a key was exported from Vault", bypassesLog: true},
	keychange.Backup:    {kind: Backup, description: "all versions of a key were exported in a backup", bypassesLog: true},
	keychange.Restore:   {kind: Restore, description: "a key was restored, which can overwrite the existing key or bring back trimmed versions", bypassesLog: true},
	keychange.Import:    {kind: Import, description: "an externally generated key was imported into Vault", bypassesLog: true},
}

// A systemRule classifies requests outside the transit mounts.
type systemRule struct {
	path       string   // path prefix to match
	operations []string // nil matches all writes
	risk                // zero if harmless
	// note describes a request that could give access to Signet's keys but also has
	// legitimate uses. It is a verb phrase, such as "saved a snapshot".
	note string
}

// systemRules covers Vault's system endpoints
// (https://developer.hashicorp.com/vault/api-docs/system). The first matching rule wins.
var systemRules = []systemRule{
	{path: "sys/raw", operations: []string{"read"}, risk: risk{Export, "Vault's raw storage was read, which exposes every key in plaintext", true}},
	{path: "sys/raw", risk: risk{Restore, "Vault's raw storage was written, which bypasses all checks", true}},
	{path: "sys/storage/raft/snapshot-auto", operations: readOperations}, // reads only the schedule
	{path: "sys/storage/raft/snapshot-auto", note: "reconfigured Vault's automated storage snapshots (which contain the encrypted keys)"},
	{path: "sys/storage/raft/snapshot-load", operations: readOperations},
	{path: "sys/storage/raft/snapshot-load", note: "loaded or unloaded a snapshot from which single secrets can be recovered"},
	{path: "sys/storage/raft/snapshot", operations: readOperations, note: "saved a snapshot of Vault's storage (which contains the encrypted keys)"},
	{path: "sys/storage/raft/snapshot", risk: risk{Restore, "Vault was rolled back to a snapshot, which can bring back revoked Vault tokens and old key versions", true}},
	{path: "sys/storage/raft/bootstrap/answer", note: "added a node to the Vault cluster (the node receives a copy of Vault's storage)"},
	{path: "sys/replication/", note: "changed Vault's replication (which copies the keys to other clusters)"},
	{path: "sys/audit/", operations: []string{"delete"}, risk: risk{AuditDeviceChanged, "an audit device was disabled; signatures are not logged while no device is enabled", true}},
	{path: "sys/audit/", risk: risk{AuditDeviceChanged, "an audit device was enabled; any signatures made while no device was enabled were not logged", true}},
	{path: "sys/config/auditing", risk: risk{AuditDeviceChanged, "Vault's audit configuration was changed", false}},
	{path: "sys/remount", risk: risk{MountChanged, "a mount was moved, possibly to or from Signet's path; moving a mount changes who has permission to use it", false}},
	{path: "sys/generate-root/update", risk: rootGenerationRisk},
	{path: "sys/generate-root-token/update", risk: rootGenerationRisk}, // OpenBao 2.6
}

var rootGenerationRisk = risk{kind: RootTokenCreated, description: "a new Vault root token was generated, with full access to Signet's keys"}

// systemRuleOf returns the first rule that matches a request, or the zero rule if none
// does. The path is relative to Signet's namespace.
func systemRuleOf(e *vaultlog.Entry, path string) systemRule {
	for _, rule := range systemRules {
		matchesOperation := slices.Contains(rule.operations, e.Operation) || (rule.operations == nil && !isRead(e))
		if matchesOperation && strings.HasPrefix(path, rule.path) {
			return rule
		}
	}
	return systemRule{}
}

var readOperations = []string{"read", "list", "help", "header"}

func isRead(e *vaultlog.Entry) bool { return slices.Contains(readOperations, e.Operation) }

// LogBypass reports whether a request makes it possible to sign without leaving an audit
// log entry. If so, it also returns a description of the request.
func LogBypass(e *vaultlog.Entry) (description string, ok bool) {
	if e.Error != "" {
		return "", false
	}
	r := systemRuleOf(e, strings.Trim(e.NonTransitPath, "/")).risk
	if change, keyChange := keychange.FromEntry(e); keyChange && e.Verb != "" {
		r = keyRisks[change.Action]
	}
	return r.description, r.bypassesLog
}

// bypassPaths holds path fragments. Every path for which [LogBypass] can return true
// contains one of them.
var bypassPaths = func() []string {
	parts := []string{"export/", "/backup/", "/restore", "/import"} // transit verbs; see keychange.FromEntry
	for _, rule := range systemRules {
		if rule.bypassesLog {
			parts = append(parts, rule.path)
		}
	}
	return parts
}()

// MayBypassLog reports whether [LogBypass] can return true for path. It is a fast
// preliminary check.
func MayBypassLog(path string) bool {
	return slices.ContainsFunc(bypassPaths, func(part string) bool { return strings.Contains(path, part) })
}
