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

	"signet/auditor/audithash"
	_ "signet/testutil/testenv"
	"signet/vaultkeys/vaultapi"
)

// maxInFlight mirrors the constant in audithash.go.
const maxInFlight = 16

// fakeVault implements sys/audit-hash by prefixing the value with "hmac-sha256:". For the
// value "no-hash", it omits the hash from the response.
type fakeVault struct {
	delay func(value string) time.Duration // optional
	err   func(value string) error         // optional

	path     atomic.Value // path of the most recent call
	inFlight atomic.Int64
	peak     atomic.Int64 // highest value that inFlight has reached
}

func (f *fakeVault) Write(ctx context.Context, path string, in, out any) (vaultapi.Meta, error) {
	value := strings.Trim(fmt.Sprint(in), "{}") // the request has a single field
	f.path.Store(path)

	// Concurrent calls may store the peak out of order, but later calls correct it.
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

	// This type must match the type of the out variable in audithash.go, including the
	// struct tag.
	hash, ok := out.(*struct {
		Hash string `json:"hash"`
	})
	if ok && value != "no-hash" {
		hash.Hash = "hmac-sha256:" + value
	}
	return vaultapi.Meta{}, nil
}

func makeValues(n int) (all []string) {
	for i := range n {
		all = append(all, fmt.Sprint("v", i))
	}
	return all
}

// The hashes must be returned in input order, even if Vault responds out of order.
func TestAllPreservesOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &fakeVault{delay: func(v string) time.Duration {
			lastDigit := v[len(v)-1] - '0'
			return time.Duration(10-lastDigit) * time.Second // v0 takes 10 seconds and v9 takes 1 second
		}}
		got, err := (&audithash.Hasher{Vault: f, Device: "/dev1/"}).All(t.Context(), makeValues(300))
		if err != nil || len(got) != 300 {
			t.Fatalf("got %d hashes, want 300 (error: %v)", len(got), err)
		}
		for i, hash := range got {
			if want := fmt.Sprint("hmac-sha256:v", i); hash != want {
				t.Fatalf("hash %d is %s, want %s", i, hash, want)
			}
		}
		if path := f.path.Load(); path != "sys/audit-hash/dev1" {
			t.Errorf("path = %v, want sys/audit-hash/dev1", path)
		}
		if peak := f.peak.Load(); peak != maxInFlight {
			t.Errorf("got %d concurrent calls, want %d", peak, maxInFlight)
		}
	})
}

func TestDefaults(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &fakeVault{delay: func(string) time.Duration { return time.Second }}
		got, err := (&audithash.Hasher{Vault: f}).All(t.Context(), makeValues(100))
		if err != nil || len(got) != 100 {
			t.Errorf("got %d hashes, want 100 (error: %v)", len(got), err)
		}
		if path := f.path.Load(); path != "sys/audit-hash/file" {
			t.Errorf("path = %v, want sys/audit-hash/file", path)
		}
		if peak := f.peak.Load(); peak != maxInFlight {
			t.Errorf("got %d concurrent calls, want %d", peak, maxInFlight)
		}
	})
}

func TestErrorsIncludeRemedy(t *testing.T) {
	denied := fmt.Errorf("write: %w", vaultapi.ErrPermissionDenied)
	unknownDevice := &vaultapi.Error{Op: "write", Status: 400, Messages: []string{`unknown audit backend "disk/"`}}
	for name, c := range map[string]struct {
		value string
		err   error  // error that Vault returns, if any
		want  string // expected substring of the error message
		wraps error  // error that the result must wrap, if any
	}{
		"denied":         {value: "v", err: denied, want: "policy signet-auditor", wraps: vaultapi.ErrPermissionDenied},
		"no such device": {value: "v", err: unknownDevice, want: "vault audit list"},
		"sealed":         {value: "v", err: vaultapi.ErrSealed, want: `audit device "disk"`, wraps: vaultapi.ErrUnavailable},
		"empty":          {value: "", want: "empty string", wraps: audithash.ErrEmpty},
		"no hash":        {value: "no-hash", want: "has no hash"},
	} {
		f := &fakeVault{err: func(string) error { return c.err }}
		_, err := (&audithash.Hasher{Vault: f, Device: "disk"}).All(t.Context(), []string{c.value})
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %q", name, err, c.want)
		}
		if c.wraps != nil && !errors.Is(err, c.wraps) {
			t.Errorf("%s: %v does not wrap %v", name, err, c.wraps)
		}
	}
}

// After an error, the Hasher must not start any more calls or leak any goroutines.
func TestStopsOnError(t *testing.T) {
	defer goleak.VerifyNone(t)

	synctest.Test(t, func(t *testing.T) {
		errInjected := errors.New("injected failure")
		var calls atomic.Int64
		f := &fakeVault{
			delay: func(string) time.Duration { return time.Second },
			err: func(v string) error {
				calls.Add(1)
				if v == "v7" {
					return errInjected
				}
				return nil
			},
		}

		_, err := (&audithash.Hasher{Vault: f}).All(t.Context(), makeValues(1000))
		if !errors.Is(err, errInjected) {
			t.Errorf("got %v, want %v", err, errInjected)
		}

		// The call for v7 is one of the first 16, which all return at the same time, so up
		// to 16 more calls may start before the Hasher sees the error.
		if n := calls.Load(); n > 2*maxInFlight {
			t.Errorf("got %d calls, want at most %d", n, 2*maxInFlight)
		}
	})
}

// All must return when ctx is done, even if Vault never responds.
func TestStopsOnCancel(t *testing.T) {
	defer goleak.VerifyNone(t)
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		f := &fakeVault{delay: func(string) time.Duration { return time.Hour }}
		if _, err := (&audithash.Hasher{Vault: f}).All(ctx, makeValues(3)); !errors.Is(err, context.DeadlineExceeded) {
			t.Error(err)
		}
	})
}

// A tenant's token that cannot look itself up gets a plain denial from the root namespace,
// so both errors must name remedies that a tenant can use.
func TestRefusalNamesBothRemedies(t *testing.T) {
	for _, refusal := range []error{vaultapi.ErrRootOnly, vaultapi.ErrPermissionDenied} {
		t.Run(refusal.Error(), func(t *testing.T) {
			hasher := audithash.Hasher{Vault: &fakeVault{err: func(string) error { return refusal }}}
			_, err := hasher.All(t.Context(), []string{"v"})
			if !errors.Is(err, vaultapi.ErrPermissionDenied) {
				t.Fatalf("got %v, want a denial", err)
			}
			for _, want := range []string{"team that runs Vault", "--dedicated-mount", "docs/deploy/shared-vault.md"} {
				if !strings.Contains(err.Error(), want) {
					t.Errorf("got %v, want %q", err, want)
				}
			}
			if strings.Contains(err.Error(), "signet-auditor") == errors.Is(err, vaultapi.ErrRootOnly) {
				t.Errorf("got %v, want the policy named only if it can help", err)
			}
		})
	}
}

func TestRetries(t *testing.T) {
	for name, c := range map[string]struct {
		responded    bool
		err          error
		outage, most time.Duration
		wantErr      bool
	}{
		"first request":     {err: vaultapi.ErrUnavailable, outage: time.Second, most: 2 * time.Second},
		"never reachable":   {err: vaultapi.ErrUnavailable, outage: time.Hour, most: 4 * time.Second, wantErr: true},
		"failover":          {responded: true, err: vaultapi.ErrSealed, outage: 40 * time.Second, most: 43 * time.Second},
		"stays down":        {responded: true, err: vaultapi.ErrUnavailable, outage: time.Hour, most: 63 * time.Second, wantErr: true},
		"denied":            {responded: true, err: vaultapi.ErrPermissionDenied, outage: time.Second, wantErr: true},
		"the token expired": {responded: true, err: vaultapi.ErrLoginRejected, outage: time.Second, wantErr: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				start := time.Now()
				h := &audithash.Hasher{Vault: &fakeVault{err: func(value string) error {
					if value == "first" || time.Since(start) >= c.outage {
						return nil
					}
					return c.err
				}}}

				if c.responded {
					if _, err := h.All(t.Context(), []string{"first"}); err != nil {
						t.Fatal(err)
					}
				}

				_, err := h.All(t.Context(), makeValues(100))
				if took := time.Since(start); (err != nil) != c.wantErr || took > c.most {
					t.Errorf("got %v after %v, want an error: %t, within %v", err, took, c.wantErr, c.most)
				}
			})
		})
	}
}
