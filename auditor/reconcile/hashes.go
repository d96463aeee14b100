package reconcile

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"signet/auditor/audithash"
	"signet/auditor/logscan"
	"signet/auditor/vaultlog"
	"signet/vaultkeys/vaultapi"
)

// A hashCache caches the audit log hashes that Vault computes for plaintext values.
type hashCache struct {
	cfg       *Config
	byValue   map[string]string // plaintext value to hash
	requested int               // number of values sent to Vault

	// markers holds, by audit log file, the time span of each salt marker; see addSalt.
	markers map[string]map[string]*logscan.Span

	// vaultErr, once set, stops further calls to Vault. The run continues, and anything that
	// needs Vault is reported as not evaluated.
	vaultErr error
}

func newHashCache(cfg *Config) *hashCache {
	return &hashCache{cfg: cfg, byValue: map[string]string{}, markers: map[string]map[string]*logscan.Span{}}
}

func (h *hashCache) canFetch() bool { return h.cfg.Hasher != nil && h.vaultErr == nil }

// isBroken reports whether access to Vault was configured, but does not work. A valid token that
// may not hash works as intended. OpenBao denies an invalid token in the same words, so only a
// lookup tells the two apart.
func (h *hashCache) isBroken(ctx context.Context) bool {
	if h.requested == 0 {
		h.fetch(ctx, markerValues[:1])
	}
	if !errors.Is(h.vaultErr, vaultapi.ErrPermissionDenied) || h.cfg.Vault == nil {
		return h.vaultErr != nil
	}
	responded := func() bool { return true } // with the denial
	err := audithash.Retry(ctx, responded, func() error {
		_, err := h.cfg.Vault.Read(ctx, "auth/token/lookup-self", nil)
		return err
	})
	if err != nil {
		h.vaultErr = fmt.Errorf("%w; the token may have expired: %w", h.vaultErr, err)
	}
	return err != nil
}

// fetch requests the hashes of the uncached values, in chunks.
func (h *hashCache) fetch(ctx context.Context, values []string) {
	const chunkSize = 256
	missing := slices.DeleteFunc(slices.Clone(values), func(value string) bool { return h.byValue[value] != "" })
	for chunk := range slices.Chunk(missing, chunkSize) {
		if !h.canFetch() {
			return
		}
		hashes, err := h.cfg.Hasher.All(ctx, chunk)
		if err != nil {
			h.vaultErr = err
			return
		}

		for i, value := range chunk {
			h.byValue[value] = hashes[i]
		}
		h.requested += len(chunk)
		h.cfg.Progress(Hashing, int64(h.requested), 0)
	}
}

// hashOf returns the audit log hash of value, or "" if Vault is unavailable.
func (h *hashCache) hashOf(ctx context.Context, value string) string {
	if hash := h.byValue[value]; hash != "" {
		return hash
	}
	h.fetch(ctx, []string{value})
	return h.byValue[value]
}

func (h *hashCache) forget(values []string) {
	for _, value := range values {
		delete(h.byValue, value)
	}
}

// parseJSON decodes text, or returns nil if it is not valid JSON. Numbers keep their
// original text, because that is what Vault hashes.
func parseJSON(text []byte) (value any) {
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	if d.Decode(&value) != nil {
		return nil
	}
	return value
}

// matches reports whether a logged JSON value (got) is known to equal an expected value
// (want). The expected value is a string, number, bool, []string, or a map[string]any of
// these types. A nil expected value represents a setting that the configuration does not
// specify, and it matches anything, even a missing value.
func (h *hashCache) matches(ctx context.Context, got, want any) bool {
	switch want := want.(type) {
	case nil:
		return true
	case map[string]any:
		return h.matchesMembers(ctx, got, want)
	case []string:
		// `vault write NAME=text` sends a string, which Vault reads as a list.
		if text, ok := got.(string); ok {
			got = []any{text}
		}
		elements, ok := got.([]any)
		matchesElement := func(element any, value string) bool { return h.matches(ctx, element, value) }
		return ok && slices.EqualFunc(elements, want, matchesElement)
	}

	if got == nil {
		return false
	}

	text := fmt.Sprint(got)
	wantText := fmt.Sprint(want)
	if vaultlog.Hashed([]byte(text)) {
		wantText = h.hashOf(ctx, wantText) // "" if Vault is unavailable, which never matches
	}
	return text == wantText
}

// matchesMembers reports whether got is an object that matches every member of want and has
// no others.
func (h *hashCache) matchesMembers(ctx context.Context, got any, want map[string]any) bool {
	members, ok := got.(map[string]any)
	if !ok {
		return false
	}
	for name := range members {
		if _, expected := want[name]; !expected {
			return false
		}
	}
	for name, value := range want {
		if !h.matches(ctx, members[name], value) {
			return false
		}
	}
	return true
}
