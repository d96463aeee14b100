package secretid

import (
	"context"
	"errors"
	"time"

	"signet/vaultkeys/transit"
	"signet/vaultkeys/vaultapi"
)

// EnsureRole creates the AppRole at the path role with the given settings. If the role exists,
// EnsureRole leaves it unchanged and returns its policies.
func EnsureRole(ctx context.Context, vault transit.ReadWriter, role string, settings map[string]any) (created bool, policies []string, err error) {
	var existing struct {
		Policies []string `json:"token_policies"`
	}
	_, err = vault.Read(ctx, role, &existing)
	if !errors.Is(err, vaultapi.ErrNotFound) {
		return false, existing.Policies, err
	}

	_, err = vault.Write(ctx, role, settings, nil)
	return err == nil, nil, err
}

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
