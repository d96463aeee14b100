// Package signertest provides an in-memory replacement for Vault, for tests that need
// tokens. A [Fake] implements signer.Backend and signer.Keys with real keys and signatures.
// It supports key rotation, key retirement and fault injection.
package signertest

import (
	"context"
	"crypto"
	"crypto/hmac"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/go-jose/go-jose/v4"

	"signet/signer"
)

// Ring describes a key ring that [New] creates.
type Ring struct {
	Name      string           // required
	Algorithm signer.Algorithm // defaults to ES256
}

// A Fake is an in-memory signing backend. It is safe for concurrent use. Methods that
// modify a key ring panic if the ring does not exist.
type Fake struct {
	mu    sync.Mutex
	rings map[string]*ring
	order []string // ring names, in the order passed to New

	// Injected faults.
	failBackend error // see FailBackend
	failKeys    error // see FailKeys
	onSign      func(context.Context, *signer.Request) error

	// Recorded calls.
	signRequests       []signer.Request
	macRequests        []signer.Request
	refreshes          int
	refreshedOlderThan []time.Duration // the arguments of RefreshOlderThan
}

type ring struct {
	algorithm  signer.Algorithm
	versions   []version // versions[i] is version i+1
	minVersion int       // lowest version allowed to sign, like Vault's min_encryption_version

	current          int // the version that SigningKey returns
	afterRefresh     int // the version that SigningKey returns after the next Refresh
	pendingRefreshes int // number of Refresh calls before SigningKey stops returning ErrNoVersion
}

type version struct {
	key     signer.Key
	private crypto.Signer // nil for HS256
	secret  []byte        // HS256 only
	retired bool
	hidden  bool // hidden from VerificationKey until the next RefreshOlderThan
}

// New returns a Fake with the given rings, each of which starts with one version. It panics
// on an unknown algorithm. Fakes share the RSA key of a given ring name and version.
func New(rings ...Ring) *Fake {
	f := &Fake{rings: make(map[string]*ring)}
	for _, r := range rings {
		if r.Algorithm == "" {
			r.Algorithm = signer.ES256
		}
		f.rings[r.Name] = &ring{algorithm: r.Algorithm, minVersion: 1, current: 1, afterRefresh: 1}
		f.order = append(f.order, r.Name)
		f.Publish(r.Name)
	}
	return f
}

// Publish adds a version that can be used for verification but is not yet used for signing.
func (f *Fake) Publish(name string) signer.Key {
	f.mu.Lock()
	defer f.mu.Unlock()
	r := f.ring(name)
	v := newVersion(name, r.algorithm, len(r.versions)+1)
	r.versions = append(r.versions, v)
	return v.key
}

// Rotate adds a version and makes it the signing version.
func (f *Fake) Rotate(name string) signer.Key {
	key := f.Publish(name)
	f.mu.Lock()
	defer f.mu.Unlock()
	r := f.ring(name)
	r.current = key.Version
	r.afterRefresh = key.Version
	return key
}

// RotateAndRejectOlder adds a version and makes Sign reject all older versions, as Vault
// does when min_encryption_version is raised. To simulate a replica with stale state,
// SigningKey keeps returning the old version until the next call to Refresh.
func (f *Fake) RotateAndRejectOlder(name string) signer.Key {
	key := f.Publish(name)
	f.mu.Lock()
	defer f.mu.Unlock()
	r := f.ring(name)
	r.minVersion = key.Version
	r.afterRefresh = key.Version
	return key
}

// Revoke simulates the revocation of the signing version and returns its replacement. The
// ring has no signing version until Refresh has been called the given number of times.
func (f *Fake) Revoke(name string, refreshes int) signer.Key {
	key := f.RotateAndRejectOlder(name)
	f.mu.Lock()
	defer f.mu.Unlock()
	f.ring(name).pendingRefreshes = refreshes
	return key
}

// RejectBelow makes Sign reject versions below the given minimum. It does not affect
// SigningKey.
func (f *Fake) RejectBelow(name string, minimum int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.ring(name).minVersion = minimum
}

// Retire retires a version, so that VerificationKey never returns it again.
func (f *Fake) Retire(name string, number int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.ring(name).versions[number-1].retired = true
}

// Hide hides a version from VerificationKey until the next call to RefreshOlderThan. This
// simulates a replica that has not seen the version yet.
func (f *Fake) Hide(name string, number int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.ring(name).versions[number-1].hidden = true
}

// FailBackend makes Sign and VerifyMAC return err. Pass nil to clear the fault.
func (f *Fake) FailBackend(err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.failBackend = err
}

// FailKeys makes SigningKey, Refresh and RefreshOlderThan return err. Pass nil to clear
// the fault.
func (f *Fake) FailKeys(err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.failKeys = err
}

// OnSign sets a hook that Sign calls, with no lock held, before it signs. If the hook
// returns an error, Sign returns that error. Pass nil to remove the hook.
func (f *Fake) OnSign(hook func(context.Context, *signer.Request) error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.onSign = hook
}

// Requests returns the requests passed to Sign, including failed ones.
func (f *Fake) Requests() []signer.Request {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.signRequests)
}

// SignCalls returns the number of calls to Sign.
func (f *Fake) SignCalls() int { return len(f.Requests()) }

// VerifyMACCalls returns the number of calls to VerifyMAC.
func (f *Fake) VerifyMACCalls() int { return len(f.MACRequests()) }

// MACRequests returns the requests passed to VerifyMAC.
func (f *Fake) MACRequests() []signer.Request {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.macRequests)
}

// Refreshes returns the number of calls to Refresh.
func (f *Fake) Refreshes() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.refreshes
}

// Key returns the given version of a ring, even if that version is retired.
func (f *Fake) Key(name string, number int) signer.Key {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.ring(name).versions[number-1].key
}

// Private returns a version's private key, or nil for HS256, so that tests can craft
// signatures that Sign would never produce.
func (f *Fake) Private(name string, number int) crypto.Signer {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.ring(name).versions[number-1].private
}

// JWKS returns the public keys of all versions that are not retired. Rings appear in the
// order in which they were passed to New, and each ring's versions are listed newest first.
func (f *Fake) JWKS() []byte {
	f.mu.Lock()
	defer f.mu.Unlock()
	set := jose.JSONWebKeySet{Keys: []jose.JSONWebKey{}}
	for _, name := range f.order {
		for _, v := range slices.Backward(f.rings[name].versions) {
			if v.retired || v.key.Public == nil {
				continue
			}
			set.Keys = append(set.Keys, jose.JSONWebKey{
				Key:       v.key.Public,
				KeyID:     v.key.KID,
				Algorithm: string(v.key.Algorithm),
				Use:       "sig",
			})
		}
	}
	return must(json.Marshal(set))
}

// Compact signs header and payload verbatim with the given version, so that tests can
// build validly signed tokens with invalid contents.
func (f *Fake) Compact(name string, number int, header, payload string) string {
	f.mu.Lock()
	defer f.mu.Unlock()
	input := base64.RawURLEncoding.EncodeToString([]byte(header)) + "." + base64.RawURLEncoding.EncodeToString([]byte(payload))
	sig := must(f.ring(name).versions[number-1].sign([]byte(input)))
	return input + "." + base64.RawURLEncoding.EncodeToString(sig)
}

// Sign implements signer.Backend.
func (f *Fake) Sign(ctx context.Context, req *signer.Request) ([]byte, error) {
	f.mu.Lock()
	f.signRequests = append(f.signRequests, *req)
	onSign := f.onSign
	failure := f.failBackend
	f.mu.Unlock()
	if onSign != nil {
		if err := onSign(ctx, req); err != nil {
			return nil, err
		}
	}
	if failure != nil {
		return nil, failure
	}
	if err := ctx.Err(); err != nil {
		return nil, fmt.Errorf("%w: %w", signer.ErrUnavailable, err)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	r, ok := f.rings[req.Key.Ring]
	if !ok {
		return nil, fmt.Errorf("%w: %s", signer.ErrUnknownRing, req.Key.Ring)
	}
	if req.Key.Version < r.minVersion || req.Key.Version > len(r.versions) {
		return nil, fmt.Errorf("%w: version %d", signer.ErrVersionRejected, req.Key.Version)
	}
	v := r.versions[req.Key.Version-1]
	if v.key.KID != req.Key.KID {
		return nil, fmt.Errorf("version %d does not have kid %s", req.Key.Version, req.Key.KID)
	}
	return v.sign(req.Input)
}

// VerifyMAC implements signer.Backend.
func (f *Fake) VerifyMAC(_ context.Context, req *signer.Request, mac []byte) (bool, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.macRequests = append(f.macRequests, *req)
	if f.failBackend != nil {
		return false, f.failBackend
	}
	r, ok := f.rings[req.Key.Ring]
	if !ok || r.algorithm != signer.HS256 {
		return false, nil
	}
	if req.Key.Version < 1 || req.Key.Version > len(r.versions) {
		return false, nil
	}
	want, err := r.versions[req.Key.Version-1].sign(req.Input)
	return err == nil && hmac.Equal(want, mac), nil
}

// SigningKey implements signer.Keys.
func (f *Fake) SigningKey(name string) (signer.Key, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.failKeys != nil {
		return signer.Key{}, f.failKeys
	}
	r, ok := f.rings[name]
	if !ok {
		return signer.Key{}, fmt.Errorf("%w: %s", signer.ErrUnknownRing, name)
	}
	if r.pendingRefreshes > 0 {
		return signer.Key{}, fmt.Errorf("%w: %w", signer.ErrUnavailable, signer.ErrNoVersion)
	}
	return r.versions[r.current-1].key, nil
}

// VerificationKey implements signer.Keys.
func (f *Fake) VerificationKey(kid string) (signer.Key, bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, r := range f.rings {
		for _, v := range r.versions {
			if v.key.KID == kid && !v.retired && !v.hidden {
				return v.key, true
			}
		}
	}
	return signer.Key{}, false
}

// Refresh implements signer.Keys.
func (f *Fake) Refresh(_ context.Context, name string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.refreshes++
	if f.failKeys != nil {
		return f.failKeys
	}
	r := f.ring(name)
	r.current = r.afterRefresh
	r.pendingRefreshes = max(r.pendingRefreshes-1, 0)
	return nil
}

// RefreshOlderThan implements signer.Keys. It reveals all hidden versions.
func (f *Fake) RefreshOlderThan(_ context.Context, age time.Duration) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.refreshedOlderThan = append(f.refreshedOlderThan, age)
	if f.failKeys != nil {
		return f.failKeys
	}
	for _, r := range f.rings {
		for i := range r.versions {
			r.versions[i].hidden = false
		}
	}
	return nil
}

// RefreshedOlderThan returns the ages passed to RefreshOlderThan.
func (f *Fake) RefreshedOlderThan() []time.Duration {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.refreshedOlderThan)
}

func (f *Fake) ring(name string) *ring {
	r, ok := f.rings[name]
	if !ok {
		panic("signertest: unknown ring " + name)
	}
	return r
}
