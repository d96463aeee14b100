package harness

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync"
	"testing"

	"signet/vaultkeys/vaultapi"
	"signet/vaultkeys/vaulttest"
)

// NewMLDSAVault returns a Vault that simulates the ML-DSA support of the given server.
//
// A proxy sends each request for an ML-DSA key to a real Vault, which holds an Ed25519 key
// of the same name, because both key types take the same parameters. The real Vault thus
// authenticates the caller, applies the policies and writes the audit log. If it accepts the
// request, the fake transit engine supplies the response, with ML-DSA keys and signatures.
func NewMLDSAVault(t testing.TB, server vaulttest.Server) *Vault {
	t.Helper()
	OnlyOn(t, Process, Docker) // a shared Vault would keep the Ed25519 keys
	vault := NewVault(t)
	target, err := url.Parse(vault.Addr)
	if err != nil {
		t.Fatal(err)
	}
	sim := &mldsaSimulation{fake: vaulttest.New(nil)}
	sim.fake.Server = server
	proxy := httptest.NewServer(&httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(target)
			r.Out.Header.Del("Accept-Encoding") // the simulation edits the responses
		},
		Transport: sim,
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, err error) {
			http.Error(w, err.Error(), http.StatusBadGateway)
		},
	})
	t.Cleanup(proxy.Close)
	vault.Addr = proxy.URL
	return vault
}

// NewOn is like [New] but uses the given Vault.
func NewOn(t testing.TB, vault *Vault, options Options) *Stack {
	t.Helper()
	options.ShareServersWith = &Stack{Vault: vault, Redis: NewRedis(t)}
	return New(t, &options)
}

type mldsaSimulation struct {
	fake *vaulttest.Fake
	keys sync.Map   // names of the ML-DSA keys
	mu   sync.Mutex // makes both engines see a key's requests in the same order
}

// RoundTrip implements http.RoundTripper.
func (s *mldsaSimulation) RoundTrip(r *http.Request) (*http.Response, error) {
	path := strings.TrimPrefix(r.URL.Path, "/v1/")
	if path == "sys/health" {
		return forward(r, func(body map[string]any) error {
			body["version"] = map[vaulttest.Server]string{vaulttest.OpenBao: "2.7.3", vaulttest.VaultEnterprise: "1.21.2+ent"}[s.fake.Server]
			return nil
		})
	}
	parts := strings.Split(path, "/") // transit, verb, key name
	if len(parts) < 3 || parts[0] != "transit" {
		return http.DefaultTransport.RoundTrip(r)
	}
	var in map[string]any
	if r.Body != nil {
		text, err := io.ReadAll(r.Body)
		if err != nil {
			return nil, err
		}
		_ = json.Unmarshal(text, &in) // Vault reports invalid JSON
		r.Body = io.NopCloser(bytes.NewReader(text))
	}
	if keyType, _ := in["type"].(string); strings.HasPrefix(keyType, "ml") {
		return s.create(r, parts[2], in)
	}
	if _, ok := s.keys.Load(parts[2]); !ok {
		return http.DefaultTransport.RoundTrip(r)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return forward(r, func(body map[string]any) (err error) {
		var data map[string]any
		if r.Method == http.MethodGet {
			_, err = s.fake.Read(r.Context(), path, &data)
		} else {
			_, err = s.fake.Write(r.Context(), path, in, &data)
		}
		body["data"] = data
		return err
	})
}

// create creates an ML-DSA key in the fake and its Ed25519 counterpart in Vault. If the fake
// rejects the type, the request goes to Vault unchanged, and Vault rejects it too.
func (s *mldsaSimulation) create(r *http.Request, name string, in map[string]any) (*http.Response, error) {
	_, err := s.fake.Write(r.Context(), "transit/keys/"+name, in, nil)
	if errors.Is(err, vaultapi.ErrBadRequest) {
		return http.DefaultTransport.RoundTrip(r)
	}
	if err != nil {
		return nil, err
	}
	s.keys.Store(name, true)
	const body = `{"type":"ed25519"}`
	r.Body, r.ContentLength = io.NopCloser(strings.NewReader(body)), int64(len(body))
	return http.DefaultTransport.RoundTrip(r)
}

// forward sends a request to Vault. If the status is 200, it lets edit change the response.
func forward(r *http.Request, edit func(body map[string]any) error) (*http.Response, error) {
	resp, err := http.DefaultTransport.RoundTrip(r)
	if err != nil || resp.StatusCode != http.StatusOK {
		return resp, err
	}
	var body map[string]any
	if err := errors.Join(json.NewDecoder(resp.Body).Decode(&body), resp.Body.Close()); err != nil {
		return nil, err
	}
	if err := edit(body); err != nil {
		return nil, err
	}
	text, err := json.Marshal(body)
	if err != nil {
		return nil, err
	}
	resp.Header.Del("Content-Length")
	resp.Body, resp.ContentLength = io.NopCloser(bytes.NewReader(text)), int64(len(text))
	return resp, nil
}
