package setup

import (
	"bytes"
	"cmp"
	"os"
	"path"
	"path/filepath"
	"time"

	"signet/config"
	"signet/internal/deployment"
)

// WithAuditor returns the text of cfg with an auditor section that suits the packaged job and the
// collector in deploy/rsyslog. It keeps an existing section unchanged.
func WithAuditor(cfg *config.Config, text []byte, now time.Time) []byte {
	if cfg.Auditor != nil {
		return text
	}

	results := "/var/lib/signet-audit"
	if cfg.Name != deployment.Default { // one deployment's results must not close another's days
		results = path.Join(results, string(cfg.Name))
	}

	var w writer
	w.line("%s", text)
	w.line("auditor: # see docs/reference/signet-yaml.md#auditor")
	w.line("  vault_log: %s", "/srv/logs/*/%Y%m%d*/vault.*")
	w.line("  records: %s", "/srv/logs/*/%Y%m%d*/signet.*")
	w.line("  audit_device: file")
	w.line("  accept: accepted")
	w.line("  results: %s", results)
	w.line("  since: %s", now.UTC().Format(time.RFC3339)) // a later time would hide a rehearsal from the watch

	w.line("  vault:")
	w.line("    namespace: / # an ordinary namespace cannot hash values")
	w.line("    auth:")
	w.line("      method: approle")
	// A tenant's mount says nothing about the mounts of the root namespace.
	if auth := cfg.Vault.Auth; auth.Method == config.AuthAppRole && cfg.Vault.Namespace == "" {
		w.line("      mount: %q", auth.Mount)
	}
	w.line("      role_id: {file: auditor/role_id}")
	w.line("      secret_id: {file: auditor/secret_id}")
	return []byte(w.text.String())
}

// ForAuditor is like [ForOtherHost], but returns only signet.yaml and the TLS files for Vault.
// It returns an [OptionError] if those files would let the audit host use the keys.
func ForAuditor(cfg *config.Config, text []byte) (Files, error) {
	vault, keeper := cfg.Vault, cmp.Or(cfg.Keeper, &config.Keeper{})
	if sameContent(vault.TLS.Key, vault.Auth.Key) || sameContent(vault.TLS.Key, keeper.Auth.Key) {
		return nil, OptionErrorf("the audit host must not get vault.tls.key, because a replica or the keeper logs in to Vault with that key: " +
			"set vault.tls to a certificate that no Vault role accepts")
	}
	c := collector{dir: filepath.Dir(cfg.Path()), text: string(text), files: Files{}}
	return c.finish([]string{vault.CACert, vault.TLS.Cert, vault.TLS.Key})
}

// ProposeConfiguration renames signet.yaml in f, so that unpacking f leaves a host's own file
// alone. It returns the new name.
func (f Files) ProposeConfiguration() string {
	const name = configurationFile + ".new"
	f[name] = f[configurationFile]
	delete(f, configurationFile)
	return name
}

// sameContent reports whether both files are readable and equal.
func sameContent(a, b string) bool {
	first, firstErr := os.ReadFile(a)   //nolint:gosec // G304: the path comes from the configuration
	second, secondErr := os.ReadFile(b) //nolint:gosec // G304: the path comes from the configuration
	return firstErr == nil && secondErr == nil && bytes.Equal(first, second)
}
