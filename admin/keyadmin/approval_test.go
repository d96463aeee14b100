package keyadmin_test

import (
	"errors"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"

	"signet/admin/keyadmin"
	"signet/vaultkeys/vaultapi"
)

var errHeld = vaultError(vaultapi.ErrNeedsApproval, http.StatusOK, "not applied")

func TestHeldWriteIsNotRepeated(t *testing.T) {
	t.Parallel()
	commands := maps.Clone(keyCommands)
	commands["revoke with force"] = func(f *fixture) error { return f.tryRevoke(keyadmin.RevokeOptions{All: true, Force: true}) }
	commands["revoke an old version"] = func(f *fixture) error { return f.tryRevoke(keyadmin.RevokeOptions{Version: 2}) }

	for name, command := range commands {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newPlannableFixture(t)
			var held []string
			f.vault.Fail(func(op, path string) error {
				if op != "write" || !strings.HasPrefix(path, "transit/keys/") {
					return nil
				}
				held = append(held, path)
				return errHeld
			})

			if err := command(f); !errors.Is(err, vaultapi.ErrNeedsApproval) || len(held) != 1 {
				t.Fatalf("got writes %q and error %v, want one write and ErrNeedsApproval", held, err)
			}
			if slices.ContainsFunc(f.steps, func(s keyadmin.Step) bool { return s.Path == held[0] }) {
				t.Errorf("the held write was reported as done: %v", f.steps)
			}
		})
	}
}

// A held read is no outage, so the replicas may still depend on the key.
func TestHeldReadRevokesNothing(t *testing.T) {
	t.Parallel()
	f := newPlannableFixture(t)
	kid := f.kid("es", 2)
	f.vault.Fail(func(_, _ string) error { return errHeld })
	if err := f.tryRevoke(keyadmin.RevokeOptions{KIDs: []string{kid}}); !keyadmin.IsDenied(err) {
		t.Errorf("got %v, want a denial", err)
	}
	f.wantRevokedKIDs()
}
