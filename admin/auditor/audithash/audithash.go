// Package audithash asks Vault for hashes of given values, as Vault writes them into its audit log
// in place of the values. The salt of an audit device never leaves Vault, so each value costs a
// call of sys/audit-hash (https://developer.hashicorp.com/vault/api-docs/system/audit-hash).
//
// Package vaultlog reads the audit log itself.
package audithash

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"

	"signet/vaultkeys/vaultapi"
)

// Vault is the part of a connection to Vault that a [Hasher] needs.
type Vault interface {
	Write(ctx context.Context, path string, in, out any) (vaultapi.Meta, error)
}

// DefaultDevice is the path at which most installations enable their audit device of type file.
const DefaultDevice = "file"

const maxInFlight = 16

// Hasher returns hashes as one audit device writes them. It is safe for concurrent use.
type Hasher struct {
	// Vault is a connection with an auditor's token, which needs the policy signet-auditor.
	Vault Vault
	// Device is the path of the audit device that wrote the log; "" = [DefaultDevice].
	Device string
}

// ErrEmpty is the error for an empty value, which Vault refuses to hash.
var ErrEmpty = errors.New("vault does not hash the empty text")

// All returns the hashes in the order of the values, as the log has them. It stops at the first error.
func (h *Hasher) All(ctx context.Context, values []string) ([]string, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	hashes := make([]string, len(values))
	var running sync.WaitGroup
	slots := make(chan struct{}, maxInFlight) // a semaphore
	for i := 0; i < len(values) && ctx.Err() == nil; i++ {
		slots <- struct{}{}
		running.Go(func() {
			hash, err := h.hash(ctx, values[i])
			if err != nil {
				cancel(err)
			}
			hashes[i] = hash
			<-slots
		})
	}
	running.Wait()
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
	if _, err := h.Vault.Write(ctx, "sys/audit-hash/"+device, in, &out); err != nil {
		return "", explain(device, err)
	}
	if out.Hash == "" {
		return "", fmt.Errorf("hashing as the audit device %q does: Vault's answer has no hash", device)
	}
	return out.Hash, nil
}

// explain says what the auditor can do about an error of Vault's. If Vault does not have the device, it answers 400 with
// the text "unknown audit backend" (vault/logical_system.go in Vault 1.21).
func explain(device string, err error) error {
	detail, ok := errors.AsType[*vaultapi.Error](err)
	switch {
	case errors.Is(err, vaultapi.ErrPermissionDenied):
		return fmt.Errorf("hashing as the audit device %q does: your token may not update sys/audit-hash/%s: give it the policy signet-auditor, or NAME-auditor for a `name` in signet.yaml (`signet vault init` writes it, and for other devices than \"file\" writes it anew); with vault.namespace it must be one of the root namespace, which alone has audit devices: %w", device, device, err)
	case ok && strings.Contains(strings.Join(detail.Messages, " "), "unknown audit backend"):
		return fmt.Errorf("vault has no audit device %q: name the one whose log this is (`vault audit list` shows them): %w", device, err)
	}
	return fmt.Errorf("hashing as the audit device %q does: %w", device, err)
}
