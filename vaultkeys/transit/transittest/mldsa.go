package transittest

import (
	"crypto/rand"
	"encoding/base64"
	"errors"
	"strconv"
	"strings"
	"testing"

	"signet/signer"
	"signet/vaultkeys"
	"signet/vaultkeys/transit"
	"signet/vaultkeys/transitparams"
	"signet/vaultkeys/vaultapi"
)

// HasMLDSA reports whether the backend can create ML-DSA keys.
func HasMLDSA(t *testing.T, backend Backend) bool {
	t.Helper()
	return (&suite{backend: backend}).createMLDSA(t, signer.MLDSA44) != ""
}

// RunMLDSA checks the ML-DSA behavior that Signet relies on. It requires [HasMLDSA].
func RunMLDSA(t *testing.T, backend Backend) {
	t.Helper()
	for _, alg := range []signer.Algorithm{signer.MLDSA44, signer.MLDSA65, signer.MLDSA87} {
		t.Run(string(alg), func(t *testing.T) { testMLDSA(t, &suite{backend: backend}, alg) })
	}
}

// createMLDSA creates a key and returns its name, or "" if the backend rejects both names of
// the key type. A backend must not accept both.
func (s *suite) createMLDSA(t *testing.T, alg signer.Algorithm) (created string) {
	t.Helper()
	p := transitparams.Of(alg, 0)
	for _, in := range []params{{"type": p.KeyType}, {"type": transitparams.EnterpriseMLDSA, "parameter_set": p.ParameterSet}} {
		name := "conformance-" + strings.ToLower(rand.Text())
		_, err := s.backend.Write(t.Context(), "transit/keys/"+name, in, nil)
		switch {
		case errors.Is(err, vaultapi.ErrBadRequest):
		case err != nil || created != "":
			t.Fatalf("creating a key with %v: got %v, want ErrBadRequest for at least one name of the type", in, err)
		default:
			created = name
		}
	}
	return created
}

// testMLDSA checks that the largest batch yields pure ML-DSA signatures with an empty
// context, by the pinned version, until that version is deactivated.
func testMLDSA(t *testing.T, s *suite, alg signer.Algorithm) {
	p := transitparams.Of(alg, 0)
	name := s.createMLDSA(t, alg)
	if name == "" {
		t.Fatal("the backend rejected both names of the key type")
	}
	s.write(t, "keys/"+name+"/rotate", params{}, nil)
	data, _, err := transit.ReadKey(t.Context(), s.backend, name, "transit/keys/"+name)
	if err != nil || data.Type != p.KeyType || data.Latest != 2 || data.Created(1).IsZero() {
		t.Fatalf("got type %q, latest version %d, creation time %v and error %v", data.Type, data.Latest, data.Created(1), err)
	}
	public, err := vaultkeys.ParsePublic(alg, 0, data.Keys["1"].PublicKey)
	if err != nil {
		t.Fatal(err)
	}

	var items []map[string]string
	for i := range p.MaxBatch {
		items = append(items, map[string]string{"input": b64("input " + strconv.Itoa(i)), "reference": strconv.Itoa(i)})
	}
	in := params{"batch_input": items, "key_version": "1", "marshaling_algorithm": "jws"}
	results := s.call(t, "sign/"+name, in).Batch
	if len(results) != len(items) {
		t.Fatalf("got %d results, want %d", len(results), len(items))
	}
	for i, r := range results {
		version, signature, err := transit.ParseSignature([]byte(r.Signature), base64.RawURLEncoding)
		if err != nil || version != 1 || r.KeyVersion != 1 || r.Reference != strconv.Itoa(i) {
			t.Fatalf("item %d: got version %d, key_version %d, reference %q and error %v", i, version, r.KeyVersion, r.Reference, err)
		}
		if err := signer.CheckSignature(signer.Key{Algorithm: alg, Public: public}, []byte("input "+r.Reference), signature); err != nil {
			t.Fatalf("item %d: %v", i, err)
		}
	}

	s.configure(t, name, minimums{MinDec: 1, MinEnc: 2})
	s.wantRejected(t, "sign/"+name, params{"input": b64("input"), "key_version": "1", "marshaling_algorithm": "jws"}, vaultapi.ErrVersionRejected)
	s.configure(t, name, minimums{MinDec: 2, MinEnc: 2})
	s.write(t, "keys/"+name+"/trim", params{"min_available_version": "2"}, nil)
	s.wantVersions(t, name, 2)
}
