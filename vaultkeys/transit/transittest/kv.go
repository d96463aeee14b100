package transittest

import (
	"errors"
	"testing"

	"signet/vaultkeys/vaultapi"
)

// KVMount is where [RunKV] expects an empty KV engine of version 2.
const KVMount = "conformance-revocations"

// RunKV checks the behavior of check-and-set that the revocation log relies on.
func RunKV(t *testing.T, backend Backend) {
	t.Helper()
	const path = KVMount + "/data/log/head"
	write := func(cas int, want error) {
		t.Helper()
		var out struct{ Version int }
		_, err := backend.Write(t.Context(), path, params{"options": params{"cas": cas}, "data": params{"cas": cas}}, &out)
		if !errors.Is(err, want) || (err == nil && out.Version != cas+1) {
			t.Fatalf("writing with cas %d: got version %d and %v, want %v", cas, out.Version, err, want)
		}
	}
	read := func(version int, want error) {
		t.Helper()
		var out struct {
			Data     struct{ CAS int }
			Metadata struct{ Version int }
		}
		_, err := backend.Read(t.Context(), path, &out)
		if !errors.Is(err, want) || (err == nil && (out.Metadata.Version != version || out.Data.CAS != version-1)) {
			t.Fatalf("reading: got %+v and %v, want version %d and %v", out, err, version, want)
		}
	}

	read(0, vaultapi.ErrNotFound)
	write(1, vaultapi.ErrBadRequest)
	write(0, nil)
	write(0, vaultapi.ErrBadRequest)
	write(1, nil)
	read(2, nil)

	// A deleted secret looks missing, but keeps its version.
	if _, err := backend.Delete(t.Context(), path); err != nil {
		t.Fatal(err)
	}
	read(0, vaultapi.ErrNotFound)
	write(0, vaultapi.ErrBadRequest)
	var metadata struct {
		Current int `json:"current_version"`
	}
	if _, err := backend.Read(t.Context(), KVMount+"/metadata/log/head", &metadata); err != nil {
		t.Fatal(err)
	}
	write(metadata.Current, nil)
	read(3, nil)
}
