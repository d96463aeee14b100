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

// vaultTime is the time of the fake's clock, which stands still.
var vaultTime = time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)

// storedID is a secret id without the secret, as the fake stores it and answers lookups.
type storedID struct {
	Accessor string            `json:"secret_id_accessor"`
	Made     time.Time         `json:"creation_time"`
	Ends     time.Time         `json:"expiration_time"`
	Notes    map[string]string `json:"metadata"`
}

type token struct {
	Path  string            `json:"path"`
	Notes map[string]string `json:"meta"`
}

// fake is a Vault that knows only the secret ids of one AppRole, and tokens.
type fake struct {
	ttl      int64               // secret_id_ttl of the role, in seconds; 0 = secret ids do not expire
	maxLease int64               // the longest lease of the auth method, in seconds
	ids      map[string]storedID // the secret ids that exist, by secret
	made     int                 // the number of secret ids that were ever created; names the next one
	tokens   map[string]token    // by accessor
	denied   string              // a path that the policy denies; "" = none
}

// newFake returns a fake without secret ids. It has the operator's own token, which is no login of the
// AppRole. The longest lease is longer than any TTL.
func newFake() *fake {
	return &fake{maxLease: 1 << 40, ids: map[string]storedID{}, tokens: map[string]token{"root": {Path: "auth/token/root"}}}
}

// login creates a token as `POST auth/approle/login` does, and returns the token's accessor.
func (f *fake) login(secret string) (accessor string) {
	notes := map[string]string{"role_name": "signet-issuer"}
	maps.Copy(notes, f.ids[secret].Notes)
	accessor = fmt.Sprintf("token-%d", len(f.tokens))
	f.tokens[accessor] = token{Path: "auth/approle/login", Notes: notes}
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
		all = append(all, "ended")     // a token that expires before its lookup, so that the lookup fails
		all = append(all, "left over") // an accessor that has outlived its token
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
		return meta, f.make(body["metadata"], out)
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
		if body["accessor"] == "left over" {
			return meta, vaultapi.ErrPermissionDenied
		}
		return meta, &vaultapi.Error{Status: http.StatusForbidden, Messages: []string{"invalid accessor"}}
	case "auth/token/revoke-accessor":
		delete(f.tokens, body["accessor"])
		return meta, nil
	}
	return meta, vaultapi.ErrNotMounted
}

// secretOf returns the secret of the secret id whose accessor a request names, or "".
func (f *fake) secretOf(body map[string]string) string {
	for secret, id := range f.ids {
		if id.Accessor == body["secret_id_accessor"] {
			return secret
		}
	}
	return ""
}

// make creates a secret id. Like Vault, it shortens the role's TTL to the longest lease, and refuses
// notes without a value.
func (f *fake) make(metadata string, out any) error {
	f.made++
	id := storedID{
		Accessor: fmt.Sprintf("accessor-%d", f.made),
		Made:     vaultTime.Add(time.Duration(f.made) * time.Second), // a second apart, because List sorts by this time
	}
	ttl := min(f.ttl, f.maxLease)
	if ttl > 0 {
		id.Ends = vaultTime.Add(time.Duration(ttl) * time.Second)
	}
	if err := json.Unmarshal([]byte(metadata), &id.Notes); err != nil {
		return err
	}
	for name, note := range id.Notes {
		if note == "" {
			return &vaultapi.Error{Status: http.StatusBadRequest, Messages: []string{"failed to parse metadata: invalid value for key " + name}}
		}
	}
	secret := fmt.Sprintf("secret-%d", f.made)
	f.ids[secret] = id
	return recode(map[string]any{"secret_id": secret, "secret_id_accessor": id.Accessor, "secret_id_ttl": ttl}, out)
}

// recode copies a value into another one by way of JSON, as between a client and Vault.
func recode(in, out any) error {
	text, err := json.Marshal(in)
	if err != nil {
		return err
	}
	return json.Unmarshal(text, out)
}
