package secretid

import (
	"context"
	"strings"

	"signet/vaultkeys/transit"
)

// IssuesBatchTokens reports whether a login with role yields a batch token, which Vault can
// neither list nor revoke. The auth mount's token type overrides the role's, unless it is
// only a default (see routeCommon in vault/router.go).
func IssuesBatchTokens(ctx context.Context, vault transit.ReadWriter, role string) (bool, error) {
	type settings struct {
		TokenType string `json:"token_type"`
	}
	var mounts map[string]struct {
		Config settings `json:"config"`
	}
	if _, err := vault.Read(ctx, "sys/auth", &mounts); err != nil {
		return false, err
	}
	mount, _, _ := strings.Cut(strings.TrimPrefix(role, "auth/"), "/role/")
	mountType := mounts[mount+"/"].Config.TokenType
	if mountType == "batch" || mountType == "service" {
		return mountType == "batch", nil
	}
	var own settings
	if _, err := vault.Read(ctx, role, &own); err != nil && !isNotFound(err) { // tokens outlive a deleted role
		return false, err
	}
	return own.TokenType == "batch" || own.TokenType != "service" && mountType == "default-batch", nil
}
