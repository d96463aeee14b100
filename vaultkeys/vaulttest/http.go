package vaulttest

import (
	"encoding/json"
	"errors"
	"net/http"
	"strings"

	"signet/vaultkeys/vaultapi"
)

// ServeHTTP serves Vault's HTTP API. It treats every token as valid and non-expiring.
func (f *Fake) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	data, err := f.dispatch(r)
	status := http.StatusOK
	body := map[string]any{"request_id": "x", "data": data}
	if err != nil {
		status = http.StatusInternalServerError
		body = map[string]any{"errors": []string{err.Error()}}
	}
	if apiErr, ok := errors.AsType[*vaultapi.Error](err); ok && apiErr.Status != 0 {
		status = apiErr.Status
		body = map[string]any{"errors": apiErr.Messages}
	}
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(body) // fails only if the client disconnected
}

// dispatch handles r and returns the response's data.
func (f *Fake) dispatch(r *http.Request) (data map[string]any, err error) {
	path := strings.TrimPrefix(r.URL.Path, "/v1/")
	if path == "auth/token/lookup-self" || path == "sys/health" {
		// These are not transit paths. Read an arbitrary key to check whether the fake is
		// sealed.
		_, err := f.Read(r.Context(), "transit/keys/any", nil)
		if errors.Is(err, vaultapi.ErrSealed) {
			return nil, err
		}
		return map[string]any{"ttl": 0, "renewable": false}, nil
	}
	if r.Method == http.MethodGet {
		_, err = f.Read(r.Context(), path, &data)
		return data, err
	}
	var in any
	_ = json.NewDecoder(r.Body).Decode(&in) // the value stays nil if there is no body
	_, err = f.Write(r.Context(), path, in, &data)
	return data, err
}
