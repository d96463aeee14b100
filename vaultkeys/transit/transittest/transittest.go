// Package transittest is a conformance suite that keeps the vaulttest fake consistent with
// a real Vault transit engine.
package transittest

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"strconv"
	"testing"
	"time"

	"signet/vaultkeys/transit"
	"signet/vaultkeys/vaultapi"
	"signet/vaultkeys/vaulttest"
)

// Backend is a transit engine under test. It is either a *vaulttest.Fake or a
// *vaultapi.Conn to a real Vault. The engine must be mounted at "transit", and the
// connection's token must have permission to administer keys.
type Backend interface {
	transit.ReadWriter
	Delete(ctx context.Context, path string) (vaultapi.Meta, error)
}

// Run checks the backend behavior that Signet relies on. It uses random key names, so the
// Vault server can be shared.
func Run(t *testing.T, backend Backend) {
	t.Helper()
	for name, check := range map[string]func(*testing.T, *suite){
		"ReadOmitsRetiredVersions":         testReadListsVersions,
		"MinimumsAreReversibleUntilTrim":   testMinimumsAndTrim,
		"InconsistentMinimumsAreRejected":  testInconsistentMinimums,
		"MissingKeys":                      testMissingKeys,
		"SignUsesRequestedVersion":         testSignUsesRequestedVersion,
		"SignRejectsInvalidRequests":       testSignErrors,
		"BatchReturnsResultsPerItem":       testBatchResultsPerItem,
		"BatchIgnoresVersionsInItems":      testBatchIgnoresItemVersions,
		"SignaturesMatchJWSAlgorithms":     testSignaturesVerifyLocally,
		"HMACPrefixHasVersion":             testHMACPrefix,
		"HMACsVerifyUntilRetirement":       testVerifyHMAC,
		"RecreatedKeyRestartsAtVersion1":   testRecreatedKeyRestartsAtVersion1,
		"ResponsesIncludeDateAndRequestID": testResponsesIncludeDate,
		"HMACKeysListNoVersions":           testHMACKeyListsNoVersions,
		"SignaturesVerifyUntilRetirement":  testVerifySignature,
	} {
		t.Run(name, func(t *testing.T) { check(t, &suite{backend: backend}) })
	}
}

type suite struct{ backend Backend }

// params holds request parameters. Scalar values are strings, as the issuer.hcl policy
// requires.
type params map[string]any

// keyResponse is the response to a key read.
type keyResponse struct {
	Type string `json:"type"`
	Keys map[string]struct {
		PublicKey    string    `json:"public_key"`
		CreationTime time.Time `json:"creation_time"`
	} `json:"keys"`
	Latest       int `json:"latest_version"`
	MinDec       int `json:"min_decryption_version"`
	MinEnc       int `json:"min_encryption_version"`
	MinAvailable int `json:"min_available_version"`
}

// result is the response to a sign, hmac or verify request, or one item of a batch
// response.
type result struct {
	Signature  string   `json:"signature"`
	HMAC       string   `json:"hmac"`
	Valid      bool     `json:"valid"`
	KeyVersion int      `json:"key_version"`
	Reference  string   `json:"reference"`
	Error      string   `json:"error"`
	Batch      []result `json:"batch_results"`
}

// create creates a key with the given number of versions and returns its name. It checks
// that each rotation reports the new version.
func (s *suite) create(t *testing.T, typ string, versions int) string {
	t.Helper()
	suffix := make([]byte, 8)
	if _, err := rand.Read(suffix); err != nil {
		t.Fatal(err)
	}
	name := "conformance-" + hex.EncodeToString(suffix)
	in := params{"type": typ}
	if typ == "hmac" {
		in["key_size"] = "64"
	}
	s.write(t, "keys/"+name, in, nil)
	for version := 2; version <= versions; version++ {
		var resp keyResponse
		s.write(t, "keys/"+name+"/rotate", params{}, &resp)
		if resp.Latest != version {
			t.Fatalf("rotation returned latest_version %d, want %d", resp.Latest, version)
		}
	}
	return name
}

type minimums vaulttest.Minimums

// params returns the request body that sets both minimum versions.
func (m minimums) params() params {
	return params{"min_decryption_version": strconv.Itoa(m.MinDec), "min_encryption_version": strconv.Itoa(m.MinEnc)}
}

func (s *suite) configure(t *testing.T, name string, m minimums) {
	t.Helper()
	s.write(t, "keys/"+name+"/config", m.params(), nil)
}

func (s *suite) write(t *testing.T, path string, in params, out any) {
	t.Helper()
	if _, err := s.backend.Write(t.Context(), "transit/"+path, in, out); err != nil {
		t.Fatalf("writing %s: %v", path, err)
	}
}

func (s *suite) call(t *testing.T, path string, in params) result {
	t.Helper()
	var out result
	s.write(t, path, in, &out)
	return out
}

// wantRejected sends a request and fails the test unless the error matches kind.
func (s *suite) wantRejected(t *testing.T, path string, in params, kind error) {
	t.Helper()
	var out result
	if _, err := s.backend.Write(t.Context(), "transit/"+path, in, &out); !errors.Is(err, kind) {
		t.Fatalf("writing %s: got %v (%+v), want %v", path, err, out, kind)
	}
}

func (s *suite) read(t *testing.T, name string) keyResponse {
	t.Helper()
	var out keyResponse
	if _, err := s.backend.Read(t.Context(), "transit/keys/"+name, &out); err != nil {
		t.Fatalf("reading %s: %v", name, err)
	}
	return out
}

// wantVersions fails the test unless the backend lists exactly the given versions of a key.
func (s *suite) wantVersions(t *testing.T, name string, want ...int) {
	t.Helper()
	got := s.read(t, name).Keys
	for _, n := range want {
		if _, ok := got[strconv.Itoa(n)]; !ok {
			t.Fatalf("version %d is not listed: %v", n, got)
		}
	}
	if len(got) != len(want) {
		t.Fatalf("got %d versions, want %v", len(got), want)
	}
}
