package cli

import "signet/config"

// AuditHostAdvice returns the advice for a check that needs a replica's Vault credentials, if they
// are unusable and the configuration has an auditor section. Otherwise it returns "". The advice is
// conditional, because replicas may share that section.
func AuditHostAdvice(cfg *config.Config) string {
	if cfg == nil || cfg.Auditor == nil || cfg.CheckFiles("vault.auth") == nil {
		return ""
	}
	return "if this is the audit host, do not give it signing credentials, but run the command on a replica's host"
}
