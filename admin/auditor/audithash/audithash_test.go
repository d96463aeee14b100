package audithash_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"signet/admin/auditor/audithash"
	"signet/vaultkeys/vaultapi"
)

// maxInFlight is that of audithash.go.
const maxInFlight = 16

// fakeVault answers as sys/audit-hash does. The hash of a value is "hmac-sha256:" and the value itself. For the value
// "silent" the answer has no hash.
type fakeVault struct {
	delay func(value string) time.Duration // nil = all calls return at once
	err   func(value string) error         // nil = no call fails

	path     atomic.Value // of the last call
	inFlight atomic.Int64 // calls that have not returned yet
	peak     atomic.Int64 // the highest value of inFlight
}

func (f *fakeVault) Write(ctx context.Context, path string, in, out any) (vaultapi.Meta, error) {
	value := strings.Trim(fmt.Sprint(in), "{}") // its only member is the value
	f.path.Store(path)
	// Concurrent calls can store their numbers in the wrong order. Later calls correct the peak.
	if n := f.inFlight.Add(1); n > f.peak.Load() {
		f.peak.Store(n)
	}
	defer f.inFlight.Add(-1)
	if f.delay != nil {
		select {
		case <-time.After(f.delay(value)):
		case <-ctx.Done():
			return vaultapi.Meta{}, ctx.Err()
		}
	}
	if f.err != nil {
		if err := f.err(value); err != nil {
			return vaultapi.Meta{}, err
		}
	}
	// This type must be the type of out in audithash.go, with the same tag. Otherwise ok is false, the
	// answer has no hash, and the tests fail.
	hash, ok := out.(*struct {
		Hash string `json:"hash"`
	})
	if ok && value != "silent" {
		hash.Hash = "hmac-sha256:" + value
	}
	return vaultapi.Meta{}, nil
}

func values(n int) (all []string) {
	for i := range n {
		all = append(all, fmt.Sprint("v", i))
	}
	return all
}

// TestAllInOrder: Vault answers a call for a later value before that for an earlier one.
func TestAllInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &fakeVault{delay: func(v string) time.Duration {
			lastDigit := v[len(v)-1] - '0'
			return time.Duration(10-lastDigit) * time.Second // v0 takes 10 seconds, v9 takes one
		}}
		got, err := (&audithash.Hasher{Vault: f, Device: "/dev1/"}).All(t.Context(), values(300))
		if err != nil || len(got) != 300 {
			t.Fatalf("%d hashes, want 300, %v", len(got), err)
		}
		for i, hash := range got {
			if want := fmt.Sprint("hmac-sha256:v", i); hash != want {
				t.Fatalf("hash %d is %s, want %s", i, hash, want)
			}
		}
		if path := f.path.Load(); path != "sys/audit-hash/dev1" {
			t.Errorf("the path is %v", path)
		}
		if peak := f.peak.Load(); peak != maxInFlight {
			t.Errorf("%d concurrent calls, want %d", peak, maxInFlight)
		}
	})
}

// TestDefaults: a Hasher without a Device asks for the device "file", by as many concurrent calls.
func TestDefaults(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &fakeVault{delay: func(string) time.Duration { return time.Second }}
		got, err := (&audithash.Hasher{Vault: f}).All(t.Context(), values(100))
		if err != nil || len(got) != 100 {
			t.Errorf("%d hashes, want 100, %v", len(got), err)
		}
		if path := f.path.Load(); path != "sys/audit-hash/file" {
			t.Errorf("the path is %v", path)
		}
		if peak := f.peak.Load(); peak != maxInFlight {
			t.Errorf("%d concurrent calls, want %d", peak, maxInFlight)
		}
	})
}

func TestErrorsSayWhatToDo(t *testing.T) {
	denied := fmt.Errorf("write: %w", vaultapi.ErrPermissionDenied)
	unknownDevice := &vaultapi.Error{Op: "write", Status: 400, Messages: []string{`unknown audit backend "disk/"`}}
	for name, c := range map[string]struct {
		value string
		err   error  // nil = a hash
		want  string // a part of the Hasher's error
		wraps error  // nil = any
	}{
		"denied":         {value: "v", err: denied, want: "policy signet-auditor", wraps: vaultapi.ErrPermissionDenied},
		"no such device": {value: "v", err: unknownDevice, want: "vault audit list"},
		"sealed":         {value: "v", err: vaultapi.ErrSealed, want: `audit device "disk"`, wraps: vaultapi.ErrUnavailable},
		"empty":          {value: "", want: "empty text", wraps: audithash.ErrEmpty},
		"no hash":        {value: "silent", want: "has no hash"},
	} {
		f := &fakeVault{err: func(string) error { return c.err }}
		_, err := (&audithash.Hasher{Vault: f, Device: "disk"}).All(t.Context(), []string{c.value})
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v, want %q", name, err, c.want)
		}
		if c.wraps != nil && !errors.Is(err, c.wraps) {
			t.Errorf("%s: %v does not wrap %v", name, err, c.wraps)
		}
	}
}

// TestStopsAtAnError: after an error for one of 1000 values, the Hasher must start no more calls. No goroutine may stay
// behind.
func TestStopsAtAnError(t *testing.T) {
	defer goleak.VerifyNone(t)
	synctest.Test(t, func(t *testing.T) {
		bad := errors.New("bad")
		var calls atomic.Int64
		f := &fakeVault{
			delay: func(string) time.Duration { return time.Second },
			err: func(v string) error {
				calls.Add(1)
				if v == "v7" {
					return bad
				}
				return nil
			},
		}
		_, err := (&audithash.Hasher{Vault: f}).All(t.Context(), values(1000))
		if !errors.Is(err, bad) {
			t.Errorf("%v, want %v", err, bad)
		}
		// v7 is among the first 16 calls. All of these return at the same time, so up to 16 further
		// calls may start before the Hasher sees the error.
		if n := calls.Load(); n > 2*maxInFlight {
			t.Errorf("%d calls, want at most %d", n, 2*maxInFlight)
		}
	})
}

// TestStopsWithItsContext: a Hasher must return when the context ends, although Vault does not answer.
func TestStopsWithItsContext(t *testing.T) {
	defer goleak.VerifyNone(t)
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		f := &fakeVault{delay: func(string) time.Duration { return time.Hour }}
		if _, err := (&audithash.Hasher{Vault: f}).All(ctx, values(3)); !errors.Is(err, context.DeadlineExceeded) {
			t.Error(err)
		}
	})
}
