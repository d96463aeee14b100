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

// A Fake is an in-memory transit engine mounted at "transit", with a KV engine at every mount
// named NAME-revocations. It is safe for concurrent use.
type Fake struct {
	// Strict enforces the signet-issuer Vault policy (issuer.hcl). A request fails with
	// vaultapi.ErrPermissionDenied if it has a non-string parameter, or if it is a signing
	// request that does not pin key_version. Set Strict before using the fake.
	Strict bool
	// Server selects how the fake creates and describes ML-DSA keys. Set it before using
	// the fake.
	Server Server

	now func() time.Time

	mu          sync.Mutex // guards the fields below
	keys        map[string]*key
	usedRSAKeys map[*rsa.PrivateKey]bool // rsaPool keys in use by this fake
	secrets     map[string]secret

	sealed bool
	logins uint64
	skew   time.Duration
	noDate bool
	fail   func(op, path string) error
	hook   func(ctx context.Context, op, path string)

	calls    map[string]int
	requests int // total count, used for request IDs
}

// A Server is a product that has a transit engine.
type Server int

// The products differ in their support for ML-DSA. The formats are those of OpenBao 2.7.3
// and of the source that Vault Enterprise shares with Vault 1.21.
const (
	// VaultCommunity rejects requests to create ML-DSA keys. [Fake.CreateKey] still creates
	// them, in OpenBao's format.
	VaultCommunity Server = iota
	OpenBao
	VaultEnterprise
)

// New returns an empty fake that uses now as Vault's clock. If now is nil, time.Now is
// used.
func New(now func() time.Time) *Fake {
	if now == nil {
		now = time.Now
	}
	return &Fake{now: now, keys: map[string]*key{}, logins: 1, calls: map[string]int{}, usedRSAKeys: map[*rsa.PrivateKey]bool{}}
}

// Seal seals or unseals the fake. While it is sealed, every request fails with
// vaultapi.ErrSealed.
func (f *Fake) Seal(sealed bool) { f.withLock(func() { f.sealed = sealed }) }

// Login increments [Fake.Logins], simulating reauthentication.
func (f *Fake) Login() { f.withLock(func() { f.logins++ }) }

// Skew offsets the fake's clock by d from the clock passed to [New].
func (f *Fake) Skew(d time.Duration) { f.withLock(func() { f.skew = d }) }

// OmitDate sets whether responses omit the Date header.
func (f *Fake) OmitDate(on bool) { f.withLock(func() { f.noDate = on }) }

// Fail sets a function that injects errors. The function is called for each request, with
// op set to "read", "write" or "delete", and a non-nil result fails the request. Pass nil
// to remove the function.
func (f *Fake) Fail(fail func(op, path string) error) { f.withLock(func() { f.fail = fail }) }

// Hook sets a function to run before each request. The function is called with no lock
// held, so it may block the request or modify the fake.
func (f *Fake) Hook(hook func(ctx context.Context, op, path string)) {
	f.withLock(func() { f.hook = hook })
}

// Calls returns the number of requests for op on path, where op is "read", "write" or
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

func (f *Fake) withLock(do func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	do()
}

// Read implements transit.Vault. It supports transit/keys/:name.
func (f *Fake) Read(ctx context.Context, path string, out any) (vaultapi.Meta, error) {
	return f.serve(ctx, "read", path, nil, out)
}

// Write implements transit.Vault. It supports transit/{sign,hmac,verify}/:name,
// transit/keys/:name{,/config,/rotate,/trim} and sys/capabilities-self.
func (f *Fake) Write(ctx context.Context, path string, in, out any) (vaultapi.Meta, error) {
	return f.serve(ctx, "write", path, in, out)
}

// Delete deletes a key if deletion_allowed is set on it.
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
		return meta, apiError(vaultapi.ErrUnavailable, op, path, 0, err.Error())
	}
	if fail != nil {
		if err := fail(op, path); err != nil {
			return meta, err
		}
	}
	params, err := decodeParams(in)
	if err != nil {
		return meta, apiError(vaultapi.ErrBadRequest, op, path, 500, err.Error())
	}
	if path == "sys/capabilities-self" {
		return meta, respond(capabilities(params, fail), out)
	}

	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.noDate {
		meta.Date = f.now().Add(f.skew).Truncate(time.Second) // the Date header has one-second resolution
	}
	data, rej := f.handle(op, path, params)
	if rej != nil {
		return meta, apiError(rej.kind, op, path, rej.status, rej.message)
	}
	return meta, respond(data, out)
}

// capabilities returns the response to sys/capabilities-self. It grants the update
// capability on every path except those for which the fail function returns an error.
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

type rejection struct {
	kind    error // vaultapi sentinel error
	status  int
	message string
}

func badRequest(format string, args ...any) *rejection {
	return &rejection{vaultapi.ErrBadRequest, 400, fmt.Sprintf(format, args...)}
}

// notFound returns the error for an operation on a nonexistent key. Transit responds to
// such operations with status 400, and uses 404 only for a read of the key itself.
func notFound(what string) *rejection {
	return &rejection{vaultapi.ErrNotFound, 400, what + " not found"}
}

func apiError(kind error, op, path string, status int, message string) error {
	return fmt.Errorf("%w: %w", kind, &vaultapi.Error{Op: op, Path: path, Status: status, Messages: []string{message}})
}

func respond(data, out any) error {
	if out == nil || data == nil {
		return nil
	}
	text, err := json.Marshal(data)
	if err != nil {
		return fmt.Errorf("encoding the response: %w", err)
	}
	if err := json.Unmarshal(text, out); err != nil {
		return fmt.Errorf("decoding the response: %w", err)
	}
	return nil
}

// handle routes a request. f.mu must be held.
func (f *Fake) handle(op, path string, params map[string]any) (any, *rejection) {
	if f.sealed {
		return nil, &rejection{vaultapi.ErrSealed, 503, "Vault is sealed"}
	}
	if endpoint, name, ok := splitKV(path); ok {
		return f.handleKV(op, endpoint, name, params)
	}
	rest, ok := strings.CutPrefix(path, "transit/")
	if !ok {
		return nil, &rejection{vaultapi.ErrNotMounted, 404, "no handler for route"}
	}
	verb, name, _ := strings.Cut(rest, "/")
	name, action, _ := strings.Cut(name, "/")
	if op == "read" {
		if verb != "keys" || action != "" {
			return nil, &rejection{vaultapi.ErrNotMounted, 404, "no handler for route"}
		}
		if k := f.keys[name]; k != nil {
			return k.describe(f.Server), nil
		}
		return nil, &rejection{vaultapi.ErrNotFound, 404, ""}
	}
	if op == "delete" {
		return nil, f.remove(name)
	}
	if f.Strict {
		if rej := applyIssuerPolicy(verb, params); rej != nil {
			return nil, rej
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
		if rej := f.handleAdmin(name, action, params); rej != nil {
			return nil, rej
		}
		return f.keys[name].describe(f.Server), nil
	default:
		return nil, &rejection{vaultapi.ErrNotMounted, 404, "no handler for route"}
	}
}

// applyIssuerPolicy rejects the requests that the signet-issuer Vault policy (issuer.hcl)
// denies.
func applyIssuerPolicy(verb string, params map[string]any) *rejection {
	denied := &rejection{vaultapi.ErrPermissionDenied, 403, "1 error occurred:\n\t* permission denied\n\n"}
	for name, v := range params {
		if name == "batch_input" {
			continue // allowed with any value
		}
		if _, isString := v.(string); !isString {
			return denied
		}
	}
	version, _ := params["key_version"].(string)
	pinned := version != "" && '1' <= version[0] && version[0] <= '9' // "0" means the latest version
	mustPin := verb == "sign" || verb == "hmac"
	if mustPin && !pinned {
		return denied
	}
	if verb == "sign" && params["marshaling_algorithm"] != "jws" {
		return denied
	}
	return nil
}
