package vaulttest

import (
	"encoding/json"
	"fmt"
	"maps"
	"strings"

	"signet/vaultkeys/vaultapi"
)

// A secret is the newest version of a secret in a KV engine of version 2.
type secret struct {
	version   int
	data      any // nil if the version was deleted or destroyed
	destroyed bool
}

// Secrets is a copy of the content of all KV engines.
type Secrets struct{ byPath map[string]secret }

// Secrets returns a copy for [Fake.RestoreSecrets].
func (f *Fake) Secrets() Secrets {
	f.mu.Lock()
	defer f.mu.Unlock()
	return Secrets{maps.Clone(f.secrets)}
}

// RestoreSecrets replaces the content of all KV engines, as a restore of Vault does.
func (f *Fake) RestoreSecrets(s Secrets) { f.withLock(func() { f.secrets = maps.Clone(s.byPath) }) }

// splitKV splits a path in a KV engine, which is any mount whose name ends in "-revocations".
func splitKV(path string) (endpoint, name string, ok bool) {
	mount, rest, ok := strings.Cut(path, "-revocations/")
	if !ok || strings.Contains(mount, "/") {
		return "", "", false
	}
	endpoint, name, _ = strings.Cut(rest, "/")
	return endpoint, mount + "/" + name, true
}

// handleKV serves the endpoints data, metadata and destroy. f.mu must be held.
func (f *Fake) handleKV(op, endpoint, name string, params map[string]any) (any, *rejection) {
	s := f.secrets[name]
	switch op + " " + endpoint {
	case "read data":
		if s.data == nil {
			return nil, &rejection{vaultapi.ErrNotFound, 404, ""}
		}
		return map[string]any{"data": s.data, "metadata": map[string]int{"version": s.version}}, nil

	case "read metadata":
		if s.version == 0 {
			return nil, &rejection{vaultapi.ErrNotFound, 404, ""}
		}
		versions := map[int]any{s.version: map[string]bool{"destroyed": s.destroyed}}
		return map[string]any{"current_version": s.version, "versions": versions}, nil

	case "write data":
		options, _ := params["options"].(map[string]any)
		if cas, ok := options["cas"]; ok && !isNumber(cas, s.version) {
			return nil, badRequest("check-and-set parameter did not match the current version")
		}
		if params["data"] == nil {
			return nil, badRequest("no data provided")
		}
		f.setSecret(name, secret{version: s.version + 1, data: params["data"]})
		return map[string]int{"version": s.version + 1}, nil

	case "delete data":
		f.setSecret(name, secret{version: s.version, destroyed: s.destroyed})
		return nil, nil

	case "write destroy":
		f.setSecret(name, secret{version: s.version, destroyed: true})
		return nil, nil
	}
	return nil, &rejection{vaultapi.ErrNotFound, 404, "unsupported path"}
}

func isNumber(value any, n int) bool {
	text, _ := json.Marshal(value) // it was just decoded
	return string(text) == fmt.Sprint(n)
}

func (f *Fake) setSecret(name string, s secret) {
	if f.secrets == nil {
		f.secrets = map[string]secret{}
	}
	f.secrets[name] = s
}
