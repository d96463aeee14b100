package vaultinit_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"strings"

	"signet/vaultkeys/vaultapi"
)

// fakeVault is an in-memory Vault. A read returns the body that was last written to the
// path.
type fakeVault struct {
	stored      map[string]map[string]any // keyed by path
	writes      []string                  // paths written by the last run, in order
	fail        map[string]error          // errors to return, keyed by request, e.g. "read sys/mounts"
	beforeWrite func(path string)         // optional hook
	secretIDs   []*fakeSecretID           // in order of creation

	// These fields simulate a lagging standby.
	lag      int            // how many reads of each new path return 404
	notFound map[string]int // remaining 404 responses, keyed by path
}

type fakeSecretID struct {
	Accessor string            `json:"secret_id_accessor"`
	Metadata map[string]string `json:"metadata"`

	role, secret string
	destroyed    bool
}

// newFakeVault returns an empty Vault.
func newFakeVault() *fakeVault {
	return &fakeVault{
		stored: map[string]map[string]any{
			"sys/mounts": {"sys/": map[string]any{"type": "system"}},
			"sys/auth":   {"token/": map[string]any{"type": "token"}},
		},
		fail: map[string]error{}, notFound: map[string]int{},
	}
}

func (f *fakeVault) Read(_ context.Context, path string, out any) (vaultapi.Meta, error) {
	if err := f.fail["read "+path]; err != nil {
		return vaultapi.Meta{}, err
	}
	if path == "sys/policy" {
		f.stored[path] = map[string]any{"policies": f.policies()}
	}
	data, ok := f.stored[path]
	if f.notFound[path] > 0 {
		f.notFound[path]--
		ok = false
	}
	if !ok {
		return vaultapi.Meta{}, fmt.Errorf("fake: read %s: %w", path, vaultapi.ErrNotFound)
	}
	text, err := json.Marshal(data)
	if err != nil || out == nil {
		return vaultapi.Meta{}, err
	}
	dec := json.NewDecoder(bytes.NewReader(text))
	dec.UseNumber() // as vaultapi.Conn does
	return vaultapi.Meta{}, dec.Decode(out)
}

func (f *fakeVault) policies() []string {
	all := []string{"default", "root"}
	for path := range f.stored {
		if name, ok := strings.CutPrefix(path, "sys/policies/acl/"); ok {
			all = append(all, name)
		}
	}
	return all
}

func (f *fakeVault) Write(_ context.Context, path string, in, out any) (vaultapi.Meta, error) {
	if err := f.fail["write "+path]; err != nil {
		return vaultapi.Meta{}, err
	}
	body := map[string]any{}
	if err := recode(in, &body); err != nil {
		return vaultapi.Meta{}, err
	}

	if strings.HasSuffix(path, "/lookup") { // a POST that changes nothing
		if id := f.findSecretID(body); id != nil {
			return vaultapi.Meta{}, recode(id, out)
		}
		return vaultapi.Meta{}, vaultapi.ErrNotFound
	}

	if f.beforeWrite != nil {
		f.beforeWrite(path)
	}
	f.writes = append(f.writes, path)
	if role, ok := strings.CutSuffix(path, "/secret-id"); ok {
		return vaultapi.Meta{}, f.createSecretID(role, body, out)
	}
	if strings.HasSuffix(path, "/destroy") {
		f.findSecretID(body).destroyed = true
		return vaultapi.Meta{}, nil
	}
	f.store(path, body)
	if options, isKV := body["options"].(map[string]any); isKV && strings.Contains(path, "/data/") {
		version, _ := options["cas"].(float64)
		return vaultapi.Meta{}, recode(map[string]float64{"version": version + 1}, out)
	}
	return vaultapi.Meta{}, nil
}

func (f *fakeVault) List(_ context.Context, path string) (accessors []string, _ error) {
	if err := f.fail["list "+path]; err != nil {
		return nil, err
	}
	for _, id := range f.secretIDs {
		if id.role+"/secret-id" == path && !id.destroyed {
			accessors = append(accessors, id.Accessor)
		}
	}
	if accessors == nil {
		return nil, vaultapi.ErrNotFound
	}
	return accessors, nil
}

func (f *fakeVault) createSecretID(role string, body map[string]any, out any) error {
	n := len(f.secretIDs) + 1
	id := &fakeSecretID{Accessor: fmt.Sprintf("accessor-%d", n), role: role, secret: fmt.Sprintf("SECRET-%d-%s", n, role)}
	metadata, _ := body["metadata"].(string)
	if err := json.Unmarshal([]byte(metadata), &id.Metadata); err != nil {
		return err
	}
	f.secretIDs = append(f.secretIDs, id)
	return recode(map[string]any{"secret_id": id.secret, "secret_id_accessor": id.Accessor}, out)
}

// findSecretID returns the SecretID that body identifies by value or by accessor, or nil if
// there is no match.
func (f *fakeVault) findSecretID(body map[string]any) *fakeSecretID {
	for _, id := range f.secretIDs {
		if !id.destroyed && (id.secret == body["secret_id"] || id.Accessor == body["secret_id_accessor"]) {
			return id
		}
	}
	return nil
}

// store applies a write as Vault does:
//
//   - A mount becomes an entry of sys/mounts or sys/auth.
//   - A key's config is merged into the key.
//   - Creating a key that already exists has no effect.
//   - A new role gets a RoleID.
func (f *fakeVault) store(path string, body map[string]any) {
	for _, table := range []string{"sys/mounts", "sys/auth"} {
		if name, ok := strings.CutPrefix(path, table+"/"); ok {
			f.storeMount(table, name, body)
			return
		}
	}
	if name, ok := strings.CutSuffix(path, "/config"); ok && strings.Contains(name, "/keys/") {
		maps.Copy(f.stored[name], body)
		return
	}
	if f.stored[path] != nil && strings.Contains(path, "/keys/") {
		return
	}
	f.stored[path] = body
	f.notFound[path] = f.lag
	if strings.Contains(path, "/role/") {
		f.notFound[path+"/role-id"] = f.lag
		f.stored[path+"/role-id"] = map[string]any{"role_id": "ROLE-" + path}
	}
}

// storeMount stores an entry in sys/mounts or sys/auth. If name ends in "/tune", it
// replaces the settings of the existing entry instead.
func (f *fakeVault) storeMount(table, name string, body map[string]any) {
	name, isTune := strings.CutSuffix(name, "/tune")
	if !isTune {
		if body["type"] == "kv-v2" {
			body["type"], body["options"] = "kv", map[string]string{"version": "2"}
		}
		f.stored[table][name+"/"] = body
		return
	}
	if lockout, ok := body["user_lockout_config"].(map[string]any); ok {
		// Vault accepts this setting as lockout_disable but returns it as user_lockout_disable.
		body = map[string]any{"user_lockout_config": map[string]any{"user_lockout_disable": lockout["lockout_disable"]}}
	}
	mount, _ := f.stored[table][name+"/"].(map[string]any)
	mount["config"] = body
}

// recode copies a value by marshaling it to JSON and unmarshaling the result into out.
func recode(in, out any) error {
	text, err := json.Marshal(in)
	if err != nil {
		return err
	}
	return json.Unmarshal(text, out)
}
