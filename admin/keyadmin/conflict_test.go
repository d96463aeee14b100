package keyadmin_test

import (
	"context"
	"errors"
	"net/http"
	"testing"

	"signet/admin/keyadmin"
	"signet/vaultkeys/transit"
	"signet/vaultkeys/vaultapi"
)

const (
	rotatePath = "transit/keys/es/rotate"
	configPath = "transit/keys/es/config"
	trimPath   = "transit/keys/es/trim"
)

var errConflict = vaultError(vaultapi.ErrConflict, http.StatusInternalServerError, "transaction commit failed")

// A conflictingVault fails the first writes to a path as OpenBao 2.6 does when it cannot
// commit them: a rotation or trim shows in later reads, but a configuration change does not.
type conflictingVault struct {
	transit.ReadWriter
	path      string
	conflicts int    // how many more writes fail
	rival     func() // if set, runs once, just before the first write to path
	unsaved   bool   // whether reads show a change that a restart would lose
}

func (v *conflictingVault) Write(ctx context.Context, path string, in, out any) (vaultapi.Meta, error) {
	if rival := v.rival; path == v.path && rival != nil {
		v.rival = nil
		rival()
	}
	conflicts := path == v.path && v.conflicts > 0
	if conflicts {
		v.conflicts--
	}
	if conflicts && path == configPath {
		return vaultapi.Meta{}, errConflict
	}
	meta, err := v.ReadWriter.Write(ctx, path, in, out)
	if err != nil {
		return meta, err
	}
	v.unsaved = conflicts
	if conflicts {
		return meta, errConflict
	}
	return meta, nil
}

func TestRevokeAfterConflict(t *testing.T) {
	t.Parallel()
	for path, want := range map[string]state{
		rotatePath: {Latest: 3, MinDec: 3, MinEnc: 3, Avail: 3},
		configPath: {Latest: 2, MinDec: 2, MinEnc: 2, Avail: 2},
		trimPath:   {Latest: 2, MinDec: 2, MinEnc: 2, Avail: 2},
	} {
		t.Run(path, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t)
			leakedKID := f.kid("es", 1)
			vault := &conflictingVault{ReadWriter: f.vault, path: path, conflicts: 1}
			f.cfg.Vault = vault
			if _, _, err := f.revoke(keyadmin.RevokeOptions{All: true}); err != nil {
				t.Fatal(err)
			}
			f.wantState("es", want)
			f.wantRevokedKIDs(leakedKID)
			if vault.unsaved {
				t.Error("the last write was not committed")
			}
		})
	}
}

// A concurrent revocation adds version 2 just before the revocation under test rotates the
// ring. Whatever happens to that rotation, version 2 must remain the signing version.
func TestRevokeKeepsRivalSuccessor(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		conflicts  int
		rejection  error
		wantLatest int
	}{
		"conflict":           {conflicts: 1, wantLatest: 4},
		"repeated conflicts": {conflicts: 100, wantLatest: 7},
		"rejection": {
			rejection:  vaultError(vaultapi.ErrUnavailable, http.StatusInternalServerError, "need to move keys from archive but archive version not up-to-date"),
			wantLatest: 2,
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t)
			f.cfg.Vault = &conflictingVault{ReadWriter: f.vault, path: rotatePath, conflicts: c.conflicts, rival: func() {
				f.vault.Rotate("es")
				f.failWrites(rotatePath, c.rejection)
				if err := f.redis.Revoked.MarkSuccessor(t.Context(), "es", 2); err != nil {
					t.Error(err)
				}
			}}
			_, out, err := f.revoke(keyadmin.RevokeOptions{All: true})
			if err != nil {
				t.Fatal(err)
			}
			f.wantState("es", state{Latest: c.wantLatest, MinDec: 2, MinEnc: 2, Avail: 2})
			wantSigningVersion(t, out, "es", 2)
		})
	}
}

// Apply must succeed only if its write was committed.
func TestApplyAfterConflict(t *testing.T) {
	t.Parallel()
	planRetire := func(f *fixture) *keyadmin.Plan { return f.planRetire(keyadmin.RetireOptions{}) }
	for name, c := range map[string]struct {
		plan      func(*fixture) *keyadmin.Plan
		path      string
		conflicts int
		want      error
	}{
		"rotate":                   {(*fixture).planRotate, rotatePath, 1, nil},
		"trim":                     {(*fixture).planTrim, trimPath, 1, nil},
		"trim, always conflicting": {(*fixture).planTrim, trimPath, 100, vaultapi.ErrConflict},
		"retire":                   {planRetire, configPath, 1, keyadmin.ErrChanged},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newPlannableFixture(t)
			p := c.plan(f)
			vault := &conflictingVault{ReadWriter: f.vault, path: c.path, conflicts: c.conflicts}
			f.cfg.Vault = vault
			err := f.operator().Apply(t.Context(), p, withoutForce)
			if !errors.Is(err, c.want) {
				t.Errorf("got %v, want %v", err, c.want)
			}
			if err == nil && vault.unsaved {
				t.Error("Apply succeeded, but its last write was not committed")
			}
		})
	}
}
