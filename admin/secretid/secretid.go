// Package secretid manages the secret ids with which hosts log in to Signet's AppRoles. It
// creates a secret id for a host, lists the secret ids with the names of their hosts, and
// destroys a secret id. It also lists the logins that used a secret id, and revokes them.
//
// The package works with an operator's token. Vault shows a secret id only once, when the
// secret id is created. Later requests name the secret id by its accessor, which is not secret
// (https://developer.hashicorp.com/vault/api-docs/auth/approle).
package secretid

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"signet/vaultkeys/transit"
	"signet/vaultkeys/vaultapi"
)

// Secret is a new secret id. Write ID to the host's file and nowhere else.
type Secret struct {
	ID       string `json:"secret_id"`
	Accessor string `json:"secret_id_accessor"`
	TTL      int64  `json:"secret_id_ttl"` // in seconds; 0 = the secret id does not expire
}

// The notes are the metadata that Vault stores with a secret id. When a host logs in with the
// secret id, Vault copies the notes to the new token. Vault stores nothing else in the token that
// tells which secret id was used, so each secret id gets different notes (see [Login.Used]).
const (
	hostNote   = "host"           // the name of the host
	issuerNote = "issuer"         // the deployment's issuer URL
	madeNote   = "secret_id_made" // the creation time, which tells apart the secret ids of one host
	// endsNote is the time at which the secret id expires. Vault also stores that time itself, but its answer to
	// a login has only the notes. The host's Signet reads the time there, to warn before the secret id expires.
	endsNote = vaultapi.SecretIDExpiryKey
	roleNote = "role_name" // the AppRole's name; Vault adds this note to tokens, not to secret ids
)

// maxValueLen is the longest metadata value that Vault's identity store accepts. A longer
// value would make every login with the SecretID fail.
const maxValueLen = 512

// An Owner identifies who a SecretID is for. Empty fields are not recorded.
type Owner struct {
	Host   string
	Issuer string // the deployment's issuer URL
}

// Create creates a SecretID for owner. role is the path of the AppRole, such as
// auth/approle/role/signet-issuer.
func Create(ctx context.Context, vault transit.ReadWriter, role string, owner Owner) (Secret, error) {
	var settings struct {
		TTL int64 `json:"secret_id_ttl"`
	}
	answer, err := vault.Read(ctx, role, &settings)
	if err != nil {
		return Secret{}, err
	}
	vaultTime := answer.Date
	if vaultTime.IsZero() {
		vaultTime = time.Now()
	}
	first, err := create(ctx, vault, role, notes(owner, vaultTime, settings.TTL))
	if err != nil {
		return first, err
	}
	if first.TTL == settings.TTL {
		return first, nil
	}

	// The role's secret_id_ttl is longer than the longest lease of the auth method, so Vault has
	// shortened it. Only the answer to create says so. The notes of the first secret id therefore
	// have a wrong expiry time, and a second secret id replaces the first one. If this token may not
	// destroy the first secret id, that does no harm, because nobody has got it.
	_ = Destroy(ctx, vault, role, first.Accessor)
	return create(ctx, vault, role, notes(owner, vaultTime, first.TTL))
}

// notes returns the notes for a secret id that expires ttl seconds after vaultTime, the time of Vault's
// clock; ttl 0 = it does not expire. Notes without a value are left out, because Vault refuses them.
func notes(owner Owner, vaultTime time.Time, ttl int64) map[string]string {
	// The creation time is that of this host's clock, which has nanoseconds. Vault's answers have only
	// whole seconds, so the notes of two secret ids that are created in one second could be equal.
	all := map[string]string{madeNote: time.Now().UTC().Format(time.RFC3339Nano)}
	if owner.Host != "" {
		all[hostNote] = owner.Host
	}
	if owner.Issuer != "" && len(owner.Issuer) <= maxValueLen {
		all[issuerNote] = owner.Issuer
	}
	if ttl > 0 {
		ends := vaultTime.Add(time.Duration(ttl) * time.Second)
		all[endsNote] = ends.UTC().Format(time.RFC3339)
	}
	return all
}

func create(ctx context.Context, vault transit.ReadWriter, role string, notes map[string]string) (made Secret, err error) {
	text, _ := json.Marshal(notes) // it cannot fail for texts
	if _, err := vault.Write(ctx, role+"/secret-id", map[string]string{"metadata": string(text)}, &made); err != nil {
		return made, err
	}
	if made.ID == "" {
		return made, errors.New("vault's answer holds no secret id")
	}
	return made, nil
}

// Destroy destroys a secret id, so that nobody can log in with it. Tokens of earlier logins stay
// valid: see [Login.Revoke].
func Destroy(ctx context.Context, vault transit.ReadWriter, role, accessor string) error {
	_, err := vault.Write(ctx, role+"/secret-id-accessor/destroy", map[string]string{"secret_id_accessor": accessor}, nil)
	return err
}

// Vault is an operator's connection to Vault. *vaultapi.Conn implements it.
type Vault interface {
	transit.ReadWriter
	// List returns the names below a path, or vaultapi.ErrNotFound if there are none.
	List(ctx context.Context, path string) ([]string, error)
}

// Info is what Vault tells about an existing secret id: all but the secret, which only [Secret] has.
type Info struct {
	Accessor string            `json:"secret_id_accessor"`
	Created  time.Time         `json:"creation_time"`
	Expires  time.Time         `json:"expiration_time"` // zero = never
	Metadata map[string]string `json:"metadata"`
}

// Host returns the name of the host for which the secret id was created. It returns "" if the notes do
// not have the name. That is so for secret ids that were created with Vault's own command line.
func (i *Info) Host() string { return i.Metadata[hostNote] }

// Issuer returns the issuer URL recorded with the SecretID, or "" if there is none.
func (i *Info) Issuer() string { return i.Metadata[issuerNote] }

// List returns the secret ids of a role, the oldest first.
func List(ctx context.Context, vault Vault, role string) ([]Info, error) {
	accessors, err := vault.List(ctx, role+"/secret-id")
	if isNotFound(err) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var all []Info
	for _, accessor := range accessors {
		var info Info
		_, err := vault.Write(ctx, role+"/secret-id-accessor/lookup", map[string]string{"secret_id_accessor": accessor}, &info)
		if isNotFound(err) { // the secret id has expired since Vault listed it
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

// AccessorOf returns the accessor of a secret id, or "" if Vault does not know the secret id.
func AccessorOf(ctx context.Context, vault transit.ReadWriter, role, secret string) (string, error) {
	var info Info
	_, err := vault.Write(ctx, role+"/secret-id/lookup", map[string]string{"secret_id": secret}, &info)
	if isNotFound(err) {
		return "", nil
	}
	return info.Accessor, err
}

// isNotFound reports whether an error means that Vault has nothing at a path. Vault's answer is then a
// 404, or a 204 without content. If the whole auth method is missing (ErrNotMounted), the path is wrong,
// and isNotFound returns false, so that the caller reports the error.
func isNotFound(err error) bool {
	if errors.Is(err, vaultapi.ErrNotMounted) {
		return false
	}
	if errors.Is(err, vaultapi.ErrNotFound) {
		return true
	}
	answer, ok := errors.AsType[*vaultapi.Error](err)
	return ok && answer.Status == http.StatusNoContent
}

// Login is a login to Vault with an AppRole. It lasts as long as the token that Vault gave for it.
type Login struct {
	Accessor string            // the accessor of the token
	notes    map[string]string // the notes of the secret id that was used
}

// Used reports whether the login used the given secret id. It compares the notes, which are different for
// each secret id that [Create] has created. Secret ids that were created with Vault's own command line have no
// notes. So if a login used one of these, Used returns true for all of these.
func (l *Login) Used(secretID *Info) bool { return maps.Equal(l.notes, secretID.Metadata) }

// Logins returns the logins with an AppRole. Vault has no list of them, so Logins looks up every token in
// Vault. Before each token it calls progress with the number of tokens looked up so far, and the number of
// all tokens.
func Logins(ctx context.Context, vault Vault, role string, progress func(done, all int)) ([]Login, error) {
	method, roleName, _ := strings.Cut(role, "/role/") // such as auth/approle and signet-issuer
	accessors, err := vault.List(ctx, "auth/token/accessors")
	if err != nil {
		return nil, err
	}
	var logins []Login
	for i, accessor := range accessors {
		progress(i, len(accessors))
		var token struct {
			Path  string            `json:"path"`
			Notes map[string]string `json:"meta"`
		}
		_, err := vault.Write(ctx, lookupPath, map[string]string{"accessor": accessor}, &token)
		if isEndedToken(err) {
			continue
		}
		// A login that was broken off may leave an accessor without a token, until auth/token/tidy. Vault answers "permission
		// denied" for that accessor, as if the caller lacked the right (handleUpdateLookupAccessor in vault/token_store.go).
		if errors.Is(err, vaultapi.ErrPermissionDenied) && mayLookUp(ctx, vault) {
			continue
		}
		if err != nil {
			return nil, err
		}
		if token.Path == method+"/login" && token.Notes[roleNote] == roleName {
			delete(token.Notes, roleNote) // the secret id does not have this note, and Used compares the rest
			logins = append(logins, Login{Accessor: accessor, notes: token.Notes})
		}
	}
	return logins, nil
}

const lookupPath = "auth/token/lookup-accessor"

// mayLookUp reports whether the caller may look up tokens. Only then does Vault say that a made-up accessor is invalid.
func mayLookUp(ctx context.Context, vault Vault) bool {
	_, err := vault.Write(ctx, lookupPath, map[string]string{"accessor": "none"}, nil)
	return isEndedToken(err)
}

// Revoke ends a login at once, by revoking its token. If the host's secret id is still valid, the host logs
// in again. To lock a host out, destroy its secret id first.
func (l *Login) Revoke(ctx context.Context, vault transit.ReadWriter) error {
	_, err := vault.Write(ctx, "auth/token/revoke-accessor", map[string]string{"accessor": l.Accessor}, nil)
	if isEndedToken(err) {
		return nil
	}
	return err
}

// isEndedToken reports whether an error means that a token has expired or was revoked since Vault listed
// it. The texts are those of vault/token_store.go in Vault 1.21.
func isEndedToken(err error) bool {
	answer, ok := errors.AsType[*vaultapi.Error](err)
	return ok && slices.ContainsFunc(answer.Messages, func(m string) bool {
		return strings.Contains(m, "invalid accessor") || strings.Contains(m, "bad token") || strings.Contains(m, "token not found")
	})
}
