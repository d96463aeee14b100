// Package secretid creates, lists and destroys the SecretIDs of Signet's AppRoles, and
// finds and revokes Vault tokens. It requires an operator's Vault token.
//
// Vault reveals a SecretID only on creation. Later requests identify it by its accessor,
// which is not secret (https://developer.hashicorp.com/vault/api-docs/auth/approle).
package secretid

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"signet/vaultkeys/transit"
	"signet/vaultkeys/vaultapi"
)

// A Secret is a newly created SecretID. Its ID field is confidential, and must be written only
// to the host's SecretID file.
type Secret struct {
	ID       string `json:"secret_id"`
	Accessor string `json:"secret_id_accessor"`
	TTL      int64  `json:"secret_id_ttl"`      // seconds; zero if it never expires
	Uses     int64  `json:"secret_id_num_uses"` // the number of logins allowed; zero if unlimited
}

// These are the keys of a SecretID's metadata. At login, Vault copies the metadata to the
// new token and keeps no other link from the token to the SecretID. Each SecretID therefore
// needs unique metadata (see [Login.Used]).
const (
	hostKey    = "host"
	issuerKey  = "issuer"
	createdKey = "secret_id_made" // distinguishes SecretIDs for the same host
	// expiryKey lets a replica warn before its SecretID expires. Vault tracks the expiry
	// too, but a login response includes only the metadata.
	expiryKey = vaultapi.SecretIDExpiryKey
	roleKey   = "role_name" // added by Vault to tokens, not to SecretIDs
)

// maxValueLen is the longest metadata value that Vault's identity store accepts. A longer
// value would make every login with the SecretID fail.
const maxValueLen = 512

// An Owner identifies the host and deployment that a SecretID is created for. Empty fields
// are not recorded.
type Owner struct {
	Host   string
	Issuer string // the deployment's issuer URL
}

// Create creates a SecretID for owner. The role argument is the path of the AppRole, such
// as auth/approle/role/signet-issuer.
func Create(ctx context.Context, vault transit.ReadWriter, role string, owner Owner) (Secret, error) {
	var settings struct {
		TTL int64 `json:"secret_id_ttl"`
	}
	meta, err := vault.Read(ctx, role, &settings)
	if err != nil {
		return Secret{}, err
	}
	vaultTime := meta.Date
	if vaultTime.IsZero() {
		vaultTime = time.Now()
	}
	first, err := create(ctx, vault, role, newMetadata(owner, vaultTime, settings.TTL))
	if err != nil {
		return first, err
	}
	if first.TTL == settings.TTL {
		return first, nil
	}

	// Vault has capped the role's secret_id_ttl at the auth method's maximum lease TTL, and
	// the cap is not known until the response arrives. The expiry recorded in the metadata
	// is therefore wrong, so replace the SecretID. If the first SecretID cannot be
	// destroyed, no harm is done, because it was never handed out.
	_ = Destroy(ctx, vault, role, first.Accessor)
	return create(ctx, vault, role, newMetadata(owner, vaultTime, first.TTL))
}

// newMetadata returns the metadata for a SecretID that expires ttl seconds after
// vaultTime, or never if ttl is zero. It omits empty values, which Vault rejects.
func newMetadata(owner Owner, vaultTime time.Time, ttl int64) map[string]string {
	// Use the local clock to make the value unique, because Vault's Date header has a
	// resolution of only one second.
	metadata := map[string]string{createdKey: time.Now().UTC().Format(time.RFC3339Nano)}
	if owner.Host != "" {
		metadata[hostKey] = owner.Host
	}
	if owner.Issuer != "" && len(owner.Issuer) <= maxValueLen {
		metadata[issuerKey] = owner.Issuer
	}
	if ttl > 0 {
		expiry := vaultTime.Add(time.Duration(ttl) * time.Second)
		metadata[expiryKey] = expiry.UTC().Format(time.RFC3339)
	}
	return metadata
}

func create(ctx context.Context, vault transit.ReadWriter, role string, metadata map[string]string) (secret Secret, err error) {
	text, _ := json.Marshal(metadata) // cannot fail for strings
	if _, err := vault.Write(ctx, role+"/secret-id", map[string]string{"metadata": string(text)}, &secret); err != nil {
		return secret, err
	}
	if secret.ID == "" {
		return secret, errors.New("no SecretID in Vault's response")
	}
	return secret, nil
}

// Destroy destroys a SecretID. Tokens already obtained with it remain valid; see
// [Login.Revoke].
func Destroy(ctx context.Context, vault transit.ReadWriter, role, accessor string) error {
	_, err := vault.Write(ctx, role+"/secret-id-accessor/destroy", map[string]string{"secret_id_accessor": accessor}, nil)
	return err
}

// Vault is an operator's connection to Vault. *vaultapi.Conn implements it.
type Vault interface {
	transit.ReadWriter
	// List returns the keys under path, or vaultapi.ErrNotFound if there are none.
	List(ctx context.Context, path string) ([]string, error)
}

// Info describes an existing SecretID, without its secret value.
type Info struct {
	Accessor string            `json:"secret_id_accessor"`
	Created  time.Time         `json:"creation_time"`
	Expires  time.Time         `json:"expiration_time"` // zero if it never expires
	Metadata map[string]string `json:"metadata"`
}

// Host returns the host that the SecretID was created for, or "" if no host is recorded.
// SecretIDs created with the Vault CLI have no recorded host.
func (i *Info) Host() string { return i.Metadata[hostKey] }

// Issuer returns the issuer URL recorded with the SecretID, or "" if there is none.
func (i *Info) Issuer() string { return i.Metadata[issuerKey] }

// List returns the SecretIDs of role, oldest first.
func List(ctx context.Context, vault Vault, role string) ([]Info, error) {
	accessors, err := vault.List(ctx, role+"/secret-id")
	if isEmptyList(err) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}

	var all []Info
	for _, accessor := range accessors {
		var info Info
		_, err := vault.Write(ctx, role+"/secret-id-accessor/lookup", map[string]string{"secret_id_accessor": accessor}, &info)
		if isNotFound(err) { // the SecretID expired after it was listed
			continue
		}
		if err != nil {
			return nil, err
		}
		all = append(all, info)
	}

	slices.SortFunc(all, func(a, b Info) int { return cmp.Or(a.Created.Compare(b.Created), cmp.Compare(a.Accessor, b.Accessor)) })
	return all, nil
}

// AccessorsFor returns the accessors of host's SecretIDs. Each SecretID of the role takes a
// request, and the result is only advice, so it fails if those requests are costly.
func AccessorsFor(ctx context.Context, conn *vaultapi.Conn, role, host string) (accessors []string, err error) {
	if conn.MayHaveLimitedUses(ctx) {
		return nil, errors.New("your Vault token may have limited uses, which the lookups would spend")
	}
	const maxLookups = 100
	if all, _ := conn.List(ctx, role+"/secret-id"); len(all) > maxLookups { // the next call reports any error
		return nil, fmt.Errorf("the role has over %d, which only `signet vault secret-id list` looks up", maxLookups)
	}

	ids, err := List(ctx, conn, role)
	for _, id := range ids {
		if id.Host() == host {
			accessors = append(accessors, id.Accessor)
		}
	}
	return accessors, err
}

// AccessorOf returns the accessor of a SecretID, or "" if the SecretID does not exist.
func AccessorOf(ctx context.Context, vault transit.ReadWriter, role, secret string) (string, error) {
	var info Info
	_, err := vault.Write(ctx, role+"/secret-id/lookup", map[string]string{"secret_id": secret}, &info)
	if isNotFound(err) {
		return "", nil
	}
	return info.Accessor, err
}

// isNotFound reports whether err represents a 404 or an empty 204 response. It returns
// false for a missing auth method (ErrNotMounted), because that error means that the path
// is wrong, and the caller should report it.
func isNotFound(err error) bool {
	if errors.Is(err, vaultapi.ErrNotMounted) {
		return false
	}
	if errors.Is(err, vaultapi.ErrNotFound) {
		return true
	}
	apiErr, ok := errors.AsType[*vaultapi.Error](err)
	return ok && apiErr.Status == http.StatusNoContent
}

// isEmptyList reports whether err is a 404 without a message. Vault explains every other 404,
// such as that for a missing mount or namespace.
func isEmptyList(err error) bool {
	apiErr, ok := errors.AsType[*vaultapi.Error](err)
	return errors.Is(err, vaultapi.ErrNotFound) && !errors.Is(err, vaultapi.ErrNotMounted) && (!ok || len(apiErr.Messages) == 0)
}

// IsMissingRole reports whether err, an error from [List], means that the role does not exist. The
// message comes from pathRoleSecretIDList in Vault's builtin/credential/approle/path_role.go.
func IsMissingRole(err error) bool {
	apiErr, ok := errors.AsType[*vaultapi.Error](err)
	return ok && slices.ContainsFunc(apiErr.Messages, func(m string) bool {
		return strings.HasPrefix(m, "role ") && strings.HasSuffix(m, " does not exist")
	})
}

// A Login is a Vault token obtained through an AppRole.
type Login struct {
	Accessor string
	Role     string            // the path of the AppRole
	metadata map[string]string // copied from the SecretID
}

// Host returns the host that the login's SecretID was created for, or "" if no host is recorded.
func (l *Login) Host() string { return l.metadata[hostKey] }

// Used reports whether the login was made with secretID. It compares their metadata, which
// is unique for every SecretID created by [Create]. SecretIDs created with the Vault CLI
// have no metadata, so Used cannot tell them apart: a login made with one matches them all.
func (l *Login) Used(secretID *Info) bool { return maps.Equal(l.metadata, secretID.Metadata) }

// Logins returns the tokens that were obtained through roles and are still valid. Vault does
// not index tokens by role, so Logins has to look up every token in Vault. It calls
// progress before each lookup. It cannot find batch tokens; see [IssuesBatchTokens].
func Logins(ctx context.Context, vault Vault, roles []string, progress func(done, total int)) ([]Login, error) {
	tokens, err := Tokens(ctx, vault, progress)
	if err != nil {
		return nil, err
	}

	var logins []Login
	for _, token := range tokens {
		method, isLogin := strings.CutSuffix(token.Path, "/login")
		role := method + "/role/" + token.Metadata[roleKey]
		if isLogin && slices.Contains(roles, role) {
			delete(token.Metadata, roleKey) // Login.Used compares the remaining keys
			logins = append(logins, Login{Accessor: token.Accessor, Role: role, metadata: token.Metadata})
		}
	}
	return logins, nil
}

// Revoke revokes the login's token. A host that still has a valid SecretID will simply log
// in again, so destroy the SecretID first to lock the host out.
func (l *Login) Revoke(ctx context.Context, vault transit.ReadWriter) error {
	_, err := vault.Write(ctx, "auth/token/revoke-accessor", map[string]string{"accessor": l.Accessor}, nil)
	if isInvalidToken(err) {
		return nil
	}
	return err
}

// isInvalidToken reports whether err indicates an expired or revoked token. The strings
// come from vault/token_store.go in Vault 1.21.
func isInvalidToken(err error) bool {
	apiErr, ok := errors.AsType[*vaultapi.Error](err)
	return ok && slices.ContainsFunc(apiErr.Messages, func(m string) bool {
		return strings.Contains(m, "invalid accessor") || strings.Contains(m, "bad token") || strings.Contains(m, "token not found")
	})
}
