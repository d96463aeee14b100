package secretid

import (
	"context"
	"time"

	"signet/vaultkeys/transit"
)

// RoleID returns the RoleID of the AppRole at the path role.
func RoleID(ctx context.Context, vault transit.ReadWriter, role string) (string, error) {
	var response struct {
		ID string `json:"role_id"`
	}
	_, err := vault.Read(ctx, role+"/role-id", &response)
	return response.ID, err
}

// MaxTokenTTL returns the maximum lifetime of role's tokens, or zero if the role sets none.
func MaxTokenTTL(ctx context.Context, vault transit.ReadWriter, role string) (time.Duration, error) {
	var settings struct {
		MaxTTL int64 `json:"token_max_ttl"`
	}
	_, err := vault.Read(ctx, role, &settings)
	return time.Duration(settings.MaxTTL) * time.Second, err
}
