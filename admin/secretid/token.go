package secretid

import (
	"context"
	"errors"

	"signet/vaultkeys/vaultapi"
)

// A Token describes a Vault token from any auth method, without its secret value.
type Token struct {
	Accessor    string            `json:"accessor"`
	DisplayName string            `json:"display_name"`
	Policies    []string          `json:"policies"`
	Path        string            `json:"path"` // of the request that created the token
	Metadata    map[string]string `json:"meta"`
	Created     int64             `json:"creation_time"` // in Unix seconds
	Orphan      bool              `json:"orphan"`
}

// MayEndWith reports whether revoking other could revoke t. Vault revokes a token's descendants,
// but does not say who a token's parent is, so only an orphan or an older token is safe.
func (t *Token) MayEndWith(other *Token) bool {
	return t.Accessor == other.Accessor || (!t.Orphan && t.Created >= other.Created)
}

// ErrNoToken means that no valid token has an accessor.
var ErrNoToken = errors.New("no valid Vault token has that accessor")

const lookupPath = "auth/token/lookup-accessor"

// LookUp returns the token that has the given accessor, or [ErrNoToken].
func LookUp(ctx context.Context, vault Vault, accessor string) (Token, error) {
	var token Token
	_, err := vault.Write(ctx, lookupPath, map[string]string{"accessor": accessor}, &token)
	// An aborted login can leave a dangling accessor until auth/token/tidy runs.
	// Looking up such an accessor fails with "permission denied" (see
	// handleUpdateLookupAccessor in vault/token_store.go).
	if isInvalidToken(err) || (errors.Is(err, vaultapi.ErrPermissionDenied) && canLookUp(ctx, vault)) {
		return Token{}, ErrNoToken
	}
	token.Accessor = accessor
	return token, err
}

// canLookUp reports whether the caller may look up tokens. It sends a bogus accessor, which
// Vault reports as invalid only if the caller has that permission.
func canLookUp(ctx context.Context, vault Vault) bool {
	_, err := vault.Write(ctx, lookupPath, map[string]string{"accessor": "none"}, nil)
	return isInvalidToken(err)
}

// TokenAccessors returns the accessors of all tokens in the namespace. Batch tokens have none.
func TokenAccessors(ctx context.Context, vault Vault) ([]string, error) {
	accessors, err := vault.List(ctx, "auth/token/accessors")
	if isEmptyList(err) {
		return nil, nil
	}
	return accessors, err
}

// Tokens looks up all valid tokens in the namespace, except batch tokens. It calls progress before
// each lookup.
func Tokens(ctx context.Context, vault Vault, progress func(done, total int)) ([]Token, error) {
	accessors, err := TokenAccessors(ctx, vault)
	if err != nil {
		return nil, err
	}

	var tokens []Token
	for i, accessor := range accessors {
		progress(i, len(accessors))
		token, err := LookUp(ctx, vault, accessor)
		if errors.Is(err, ErrNoToken) {
			continue
		}
		if err != nil {
			return nil, err
		}
		tokens = append(tokens, token)
	}
	return tokens, nil
}
