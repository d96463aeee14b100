// Package audithash obtains the HMACs that Vault writes to its audit log in place of the
// original values. An audit device's salt never leaves Vault, so hashing each value
// requires a request to sys/audit-hash
// (https://developer.hashicorp.com/vault/api-docs/system/audit-hash).
//
// The audit log itself is read by package vaultlog.
package audithash

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"signet/internal/wait"
	"signet/vaultkeys/vaultapi"
)

// Vault is the subset of the Vault client that a [Hasher] uses.
type Vault interface {
	Write(ctx context.Context, path string, in, out any) (vaultapi.Meta, error)
}

// DefaultDevice is the usual path of a file audit device.
const DefaultDevice = "file"

const maxInFlight = 16

// A Hasher hashes values with one audit device's salt. It is safe for concurrent use.
type Hasher struct {
	// Vault is a client whose token must have the signet-auditor policy.
	Vault Vault
	// Device is the path of the audit device that wrote the log. It defaults to [DefaultDevice].
	Device string

	responded atomic.Bool // Vault has computed a hash
}

// ErrEmpty is returned for an empty value, which Vault rejects.
var ErrEmpty = errors.New("vault cannot hash an empty string")

// All returns the hash of each value, in order. It stops at the first error.
func (h *Hasher) All(ctx context.Context, values []string) ([]string, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)

	hashes := make([]string, len(values))
	var wg sync.WaitGroup
	slots := make(chan struct{}, maxInFlight) // semaphore
	for i := 0; i < len(values) && ctx.Err() == nil; i++ {
		slots <- struct{}{}
		wg.Go(func() {
			hash, err := h.hash(ctx, values[i])
			if err != nil {
				cancel(err)
			}
			hashes[i] = hash
			<-slots
		})
	}
	wg.Wait()

	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	return hashes, nil
}

func (h *Hasher) hash(ctx context.Context, value string) (string, error) {
	if value == "" {
		return "", ErrEmpty
	}

	in := struct {
		Input string `json:"input"`
	}{value}
	var out struct {
		Hash string `json:"hash"`
	}

	device := cmp.Or(strings.Trim(h.Device, "/"), DefaultDevice)
	err := Retry(ctx, h.responded.Load, func() error {
		_, err := h.Vault.Write(ctx, "sys/audit-hash/"+device, in, &out)
		return err
	})
	if err != nil {
		return "", explain(device, err)
	}
	h.responded.Store(true)

	if out.Hash == "" {
		return "", fmt.Errorf("hashing with audit device %q: Vault's response has no hash", device)
	}
	return out.Hash, nil
}

// A request is retried for one of these durations while Vault is unavailable. The first is short
// because the address may simply be wrong.
const (
	retryAtFirst     = 2 * time.Second
	retryForFailover = time.Minute
)

// Retry calls send again while Vault is unavailable, because one failure makes a whole audit
// inconclusive. It waits for a failover only if responded reports that Vault has answered before.
func Retry(ctx context.Context, responded func() bool, send func() error) error {
	start := time.Now()
	for pause := 100 * time.Millisecond; ; pause = min(2*pause, time.Second) {
		err := send()
		limit := retryAtFirst
		if responded() {
			limit = retryForFailover
		}
		transient := errors.Is(err, vaultapi.ErrUnavailable) && !errors.Is(err, vaultapi.ErrLoginRejected)
		if !transient || time.Since(start) >= limit || !wait.Sleep(ctx, pause) {
			return err
		}
	}
}

const tenantRemedies = "ask the team that runs Vault for the narrow token in docs/deploy/shared-vault.md, " +
	"or run `signet vault init --dedicated-mount` so that future signatures need no hashing"

// explain wraps a Vault error and, where possible, adds advice on how to fix it. If the
// audit device does not exist, Vault returns status 400 with the message "unknown audit
// backend" (see vault/logical_system.go in Vault 1.21).
func explain(device string, err error) error {
	vaultErr, ok := errors.AsType[*vaultapi.Error](err)
	switch {
	case errors.Is(err, vaultapi.ErrRootOnly):
		return fmt.Errorf("hashing with audit device %q: the token's namespace does not serve sys/audit-hash; %s: %w", device, tenantRemedies, err)
	case errors.Is(err, vaultapi.ErrPermissionDenied):
		return fmt.Errorf("hashing with audit device %q: the token lacks the update capability on sys/audit-hash/%s; use a token with the policy signet-auditor (NAME-auditor if signet.yaml sets `name`); if the policy is missing or covers only the device \"file\", run `signet vault init`; if you have only a namespace, %s: %w", device, device, tenantRemedies, err)
	case ok && strings.Contains(strings.Join(vaultErr.Messages, " "), "unknown audit backend"):
		return fmt.Errorf("vault has no audit device %q; set --audit-device or auditor.audit_device to the device that wrote this log (see `vault audit list`): %w", device, err)
	}
	return fmt.Errorf("hashing with audit device %q: %w", device, err)
}
