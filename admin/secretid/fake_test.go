package secretid_test

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"strings"
	"time"

	"signet/vaultkeys/vaultapi"
)

const role = "auth/approle/role/signet-issuer"

// vaultTime is the fixed time that the fake Vault reports.
var vaultTime = time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)

// storedID is a SecretID in the form that a lookup returns.
type storedID struct {
	Accessor string            `json:"secret_id_accessor"`
	Created  time.Time         `json:"creation_time"`
	Expires  time.Time         `json:"expiration_time"`
	Metadata map[string]string `json:"metadata"`
}

type token struct {
	Path     string            `json:"path"`
	Metadata map[string]string `json:"meta"`
}

// fake is an in-memory Vault that stores tokens and the SecretIDs of a single AppRole.
type fake struct {
	ttl      int64               // the role's secret_id_ttl in seconds; zero disables expiry
	maxLease int64               // the auth method's maximum lease TTL in seconds
	ids      map[string]storedID // keyed by SecretID
	created  int                 // number of SecretIDs ever created
	tokens   map[string]token    // keyed by accessor
	denied   string              // a path that the policy denies, if any
}

// newFake returns a fake that contains only the operator's token. Its maximum lease is
// effectively unlimited.
func newFake() *fake {
	return &fake{maxLease: 1 << 40, ids: map[string]storedID{}, tokens: map[string]token{"root": {Path: "auth/token/root"}}}
}

// login simulates POST auth/approle/login and returns the new token's accessor.
func (f *fake) login(secret string) (accessor string) {
	metadata := map[string]string{"role_name": "signet-issuer"}
	maps.Copy(metadata, f.ids[secret].Metadata)
	accessor = fmt.Sprintf("token-%d", len(f.tokens))
	f.tokens[accessor] = token{Path: "auth/approle/login", Metadata: metadata}
	return accessor
}

func (f *fake) Read(_ context.Context, path string, out any) (vaultapi.Meta, error) {
	if path != role {
		return vaultapi.Meta{}, vaultapi.ErrNotFound
	}
	return vaultapi.Meta{Date: vaultTime}, recode(map[string]any{"secret_id_ttl": f.ttl}, out)
}

func (f *fake) List(_ context.Context, path string) (all []string, err error) {
	switch path {
	case f.denied:
		return nil, vaultapi.ErrPermissionDenied
	case role + "/secret-id":
		for _, id := range f.ids {
			all = append(all, id.Accessor)
		}
	case "auth/token/accessors":
		for accessor := range f.tokens {
			all = append(all, accessor)
		}
		all = append(all, "expired")  // a token that expires before it is looked up
		all = append(all, "dangling") // an accessor that has outlived its token
	}
	if all == nil {
		return nil, vaultapi.ErrNotFound
	}
	return all, nil
}

func (f *fake) Write(_ context.Context, path string, in, out any) (meta vaultapi.Meta, err error) {
	var body map[string]string
	if err := recode(in, &body); err != nil {
		return meta, err
	}
	if path == f.denied {
		return meta, vaultapi.ErrPermissionDenied
	}

	switch strings.TrimPrefix(path, role) {
	case "/secret-id":
		return meta, f.create(body["metadata"], out)
	case "/secret-id/lookup":
		if id, ok := f.ids[body["secret_id"]]; ok {
			return meta, recode(id, out)
		}
		return meta, &vaultapi.Error{Status: http.StatusNoContent}
	case "/secret-id-accessor/lookup":
		return meta, recode(f.ids[f.secretOf(body)], out)
	case "/secret-id-accessor/destroy":
		delete(f.ids, f.secretOf(body))
		return meta, nil
	case "auth/token/lookup-accessor":
		if token, ok := f.tokens[body["accessor"]]; ok {
			return meta, recode(token, out)
		}
		if body["accessor"] == "dangling" {
			return meta, vaultapi.ErrPermissionDenied
		}
		return meta, &vaultapi.Error{Status: http.StatusForbidden, Messages: []string{"invalid accessor"}}
	case "auth/token/revoke-accessor":
		delete(f.tokens, body["accessor"])
		return meta, nil
	}

	return meta, vaultapi.ErrNotMounted
}

// secretOf returns the SecretID whose accessor is in body, or "".
func (f *fake) secretOf(body map[string]string) string {
	for secret, id := range f.ids {
		if id.Accessor == body["secret_id_accessor"] {
			return secret
		}
	}
	return ""
}

// create creates a SecretID. Like Vault, it caps the TTL at the maximum lease and rejects
// empty metadata values.
func (f *fake) create(metadata string, out any) error {
	f.created++
	id := storedID{
		Accessor: fmt.Sprintf("accessor-%d", f.created),
		Created:  vaultTime.Add(time.Duration(f.created) * time.Second), // unique, because secretid.List sorts by creation time
	}
	ttl := min(f.ttl, f.maxLease)
	if ttl > 0 {
		id.Expires = vaultTime.Add(time.Duration(ttl) * time.Second)
	}
	if err := json.Unmarshal([]byte(metadata), &id.Metadata); err != nil {
		return err
	}
	for name, value := range id.Metadata {
		if value == "" {
			return &vaultapi.Error{Status: http.StatusBadRequest, Messages: []string{"failed to parse metadata: invalid value for key " + name}}
		}
	}
	secret := fmt.Sprintf("secret-%d", f.created)
	f.ids[secret] = id
	return recode(map[string]any{"secret_id": secret, "secret_id_accessor": id.Accessor, "secret_id_ttl": ttl}, out)
}

// recode copies a value by marshaling it to JSON and unmarshaling the result into out.
func recode(in, out any) error {
	text, err := json.Marshal(in)
	if err != nil {
		return err
	}
	return json.Unmarshal(text, out)
}
