package vaulttest

import (
	"context"
	"crypto/rsa"
	"encoding/json"
	"fmt"
	"strings"
	"sync"
	"time"

	"signet/vaultkeys/vaultapi"
)

// Fake is an in-memory transit engine mounted at "transit". All methods may be
// called concurrently.
type Fake struct {
	// Strict refuses with vaultapi.ErrPermissionDenied what the policy issuer.hcl
	// refuses: parameters that are not JSON strings, and requests to sign without a
	// pinned key_version. Set it before use.
	Strict bool

	now func() time.Time

	mu   sync.Mutex // guards the fields below
	keys map[string]*key
	used map[*rsa.PrivateKey]bool // the keys of rsaPool that this fake uses

	sealed bool
	logins uint64
	skew   time.Duration
	noDate bool
	fail   func(op, path string) error
	hook   func(ctx context.Context, op, path string)

	calls    map[string]int
	requests int // the number of all requests; the id of a request has it
}

// New returns an empty fake. now is Vault's clock; nil = time.Now.
func New(now func() time.Time) *Fake {
	if now == nil {
		now = time.Now
	}
	return &Fake{now: now, keys: map[string]*key{}, logins: 1, calls: map[string]int{}, used: map[*rsa.PrivateKey]bool{}}
}

// Seal seals or unseals the fake. While it is sealed, every request fails with
// vaultapi.ErrSealed.
func (f *Fake) Seal(sealed bool) { f.locked(func() { f.sealed = sealed }) }

// Login makes [Fake.Logins] report one more login, as after a new Vault token.
func (f *Fake) Login() { f.locked(func() { f.logins++ }) }

// Skew sets how far the fake's clock is ahead of the one given to [New].
func (f *Fake) Skew(d time.Duration) { f.locked(func() { f.skew = d }) }

// OmitDate decides whether answers lack the Date header.
func (f *Fake) OmitDate(on bool) { f.locked(func() { f.noDate = on }) }

// Fail sets a function that decides which requests fail. It is called for each request with "read", "write"
// or "delete" and the path. A nil function lets all requests pass.
func (f *Fake) Fail(fail func(op, path string) error) { f.locked(func() { f.fail = fail }) }

// Hook sets a function that is called before each request is handled. No lock is
// held then, so the function may block, which delays the request, and may change
// the fake.
func (f *Fake) Hook(hook func(ctx context.Context, op, path string)) {
	f.locked(func() { f.hook = hook })
}

// Calls returns how many requests there were to a path. op is "read", "write" or
// "delete".
func (f *Fake) Calls(op, path string) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.calls[op+" "+path]
}

// Logins implements transit.Vault.
func (f *Fake) Logins() uint64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.logins
}

func (f *Fake) locked(do func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	do()
}

// Read implements transit.Vault, for transit/keys/:name.
func (f *Fake) Read(ctx context.Context, path string, out any) (vaultapi.Meta, error) {
	return f.serve(ctx, "read", path, nil, out)
}

// Write implements transit.Vault, for transit/{sign,hmac,verify}/:name and
// transit/keys/:name{,/config,/rotate,/trim}, and for sys/capabilities-self.
func (f *Fake) Write(ctx context.Context, path string, in, out any) (vaultapi.Meta, error) {
	return f.serve(ctx, "write", path, in, out)
}

// Delete deletes a key, if its deletion is allowed.
func (f *Fake) Delete(ctx context.Context, path string) (vaultapi.Meta, error) {
	return f.serve(ctx, "delete", path, nil, nil)
}

func (f *Fake) serve(ctx context.Context, op, path string, in, out any) (vaultapi.Meta, error) {
	f.mu.Lock()
	f.calls[op+" "+path]++
	f.requests++
	meta := vaultapi.Meta{RequestID: fmt.Sprintf("request-%d", f.requests)}
	fail, hook := f.fail, f.hook
	f.mu.Unlock()

	if hook != nil {
		hook(ctx, op, path)
	}
	if err := ctx.Err(); err != nil {
		return meta, refuse(vaultapi.ErrUnavailable, op, path, 0, err.Error())
	}
	if fail != nil {
		if err := fail(op, path); err != nil {
			return meta, err
		}
	}
	params, err := decodeParams(in)
	if err != nil {
		return meta, refuse(vaultapi.ErrBadRequest, op, path, 500, err.Error())
	}
	if path == "sys/capabilities-self" {
		return meta, reply(capabilities(params, fail), out)
	}

	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.noDate {
		meta.Date = f.now().Add(f.skew).Truncate(time.Second) // the header has whole seconds
	}
	data, ref := f.handle(op, path, params)
	if ref != nil {
		return meta, refuse(ref.kind, op, path, ref.status, ref.message)
	}
	return meta, reply(data, out)
}

// The token may write to all paths but those to which requests fail.
func capabilities(params map[string]any, fail func(op, path string) error) map[string][]string {
	byPath := map[string][]string{}
	paths, _ := params["paths"].([]any)
	for _, p := range paths {
		path, _ := p.(string)
		byPath[path] = []string{"update"}
		if fail != nil && fail("write", path) != nil {
			byPath[path] = []string{"deny"}
		}
	}
	return byPath
}

// decodeParams returns the parameters of a request as Vault sees them.
func decodeParams(in any) (map[string]any, error) {
	if in == nil {
		return map[string]any{}, nil
	}
	text, err := json.Marshal(in)
	if err != nil {
		return nil, fmt.Errorf("encoding the request: %w", err)
	}
	params := map[string]any{}
	if err := json.Unmarshal(text, &params); err != nil {
		return nil, fmt.Errorf("decoding the request: %w", err)
	}
	return params, nil
}

type refusal struct {
	kind    error // the error of vaultapi that the answer becomes
	status  int
	message string
}

func badRequest(format string, args ...any) *refusal {
	return &refusal{vaultapi.ErrBadRequest, 400, fmt.Sprintf(format, args...)}
}

// Transit answers 400 to a request that uses a key that does not exist, whereas reading such a key gives 404.
func missing(what string) *refusal {
	return &refusal{vaultapi.ErrNotFound, 400, what + " not found"}
}

func refuse(kind error, op, path string, status int, message string) error {
	return fmt.Errorf("%w: %w", kind, &vaultapi.Error{Op: op, Path: path, Status: status, Messages: []string{message}})
}

func reply(data, out any) error {
	if out == nil || data == nil {
		return nil
	}
	text, err := json.Marshal(data)
	if err != nil {
		return fmt.Errorf("encoding the answer: %w", err)
	}
	if err := json.Unmarshal(text, out); err != nil {
		return fmt.Errorf("decoding the answer: %w", err)
	}
	return nil
}

// The caller holds f.mu.
func (f *Fake) handle(op, path string, params map[string]any) (any, *refusal) {
	if f.sealed {
		return nil, &refusal{vaultapi.ErrSealed, 503, "Vault is sealed"}
	}
	rest, ok := strings.CutPrefix(path, "transit/")
	if !ok {
		return nil, &refusal{vaultapi.ErrNotMounted, 404, "no handler for route"}
	}
	verb, name, _ := strings.Cut(rest, "/")
	name, action, _ := strings.Cut(name, "/")
	if op == "read" {
		if verb != "keys" || action != "" {
			return nil, &refusal{vaultapi.ErrNotMounted, 404, "no handler for route"}
		}
		if k := f.keys[name]; k != nil {
			return k.describe(), nil
		}
		return nil, &refusal{vaultapi.ErrNotFound, 404, ""}
	}
	if op == "delete" {
		return nil, f.remove(name)
	}
	if f.Strict {
		if ref := applyIssuerPolicy(verb, params); ref != nil {
			return nil, ref
		}
	}
	switch verb + "/" + action {
	case "sign/":
		return f.sign(name, params)
	case "hmac/":
		return f.hmac(name, params)
	case "verify/":
		return f.verify(name, params)
	case "keys/", "keys/config", "keys/rotate", "keys/trim":
		if ref := f.admin(name, action, params); ref != nil {
			return nil, ref
		}
		return f.keys[name].describe(), nil
	default:
		return nil, &refusal{vaultapi.ErrNotMounted, 404, "no handler for route"}
	}
}

// The policy allows only parameters that are JSON strings.
func applyIssuerPolicy(verb string, params map[string]any) *refusal {
	denied := &refusal{vaultapi.ErrPermissionDenied, 403, "1 error occurred:\n\t* permission denied\n\n"}
	for name, v := range params {
		if name == "batch_input" {
			continue // allowed with any value
		}
		if _, isString := v.(string); !isString {
			return denied
		}
	}
	version, _ := params["key_version"].(string)
	namesVersion := version != "" && '1' <= version[0] && version[0] <= '9' // "0" means the latest version
	mustNameVersion := verb == "sign" || verb == "hmac"
	if mustNameVersion && !namesVersion {
		return denied
	}
	if verb == "sign" && params["marshaling_algorithm"] != "jws" {
		return denied
	}
	return nil
}
