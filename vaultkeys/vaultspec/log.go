package vaultspec

import (
	"time"

	"signet/internal/transitname"
)

// KVSettings holds the settings of a KV engine that matter to the revocation log
// (https://developer.hashicorp.com/vault/api-docs/secret/kv/kv-v2#configure-the-kv-engine).
type KVSettings struct {
	MaxVersions int    `json:"max_versions"`
	DeleteAfter string `json:"delete_version_after"`
}

// Deletes reports whether Vault may delete a secret by itself. A negative duration forbids that even
// if the secret's own metadata asks for it.
func (s KVSettings) Deletes() bool {
	after, err := time.ParseDuration(s.DeleteAfter)
	return err != nil || after > 0
}

// LogEngineSettings makes Vault keep each secret's newest version forever, and no other. An older
// version would still hold the entries that the log has erased.
var LogEngineSettings = KVSettings{MaxVersions: 1, DeleteAfter: "0s"}

// LogMount returns the path of the KV engine that holds the revocation log.
func (s *Spec) LogMount() string {
	mount, _ := transitname.LogMount(s.RevocationLog)
	return mount
}

// LogSettings returns the path of that engine's [KVSettings].
func (s *Spec) LogSettings() string { return s.LogMount() + "/config" }

// LogSecrets returns the pattern by which a policy names the log's secrets.
func (s *Spec) LogSecrets() string { return s.RevocationLog + "/*" }
