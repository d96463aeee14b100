package mackeys_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"signet/vaultkeys/mackeys"
	"signet/vaultkeys/transit"
	"signet/vaultkeys/vaultapi"
	"signet/vaultkeys/vaulttest"
)

// An interceptor calls before ahead of the write whose path ends in suffix. If before returns
// false, the write succeeds without reaching Vault.
type interceptor struct {
	*vaulttest.Fake

	suffix string
	before func(*vaulttest.Fake) (send bool)
}

func (v interceptor) Write(ctx context.Context, path string, in, out any) (vaultapi.Meta, error) {
	if strings.HasSuffix(path, v.suffix) && !v.before(v.Fake) {
		return vaultapi.Meta{}, nil
	}
	return v.Fake.Write(ctx, path, in, out)
}

func TestReplacementSucceedsOnlyIfConfirmedInTime(t *testing.T) {
	t.Parallel()
	drop := func(*vaulttest.Fake) bool { return false }
	delay := func(d time.Duration) func(*vaulttest.Fake) bool {
		return func(*vaulttest.Fake) bool { time.Sleep(d); return true }
	}
	for name, c := range map[string]struct {
		suffix string
		before func(*vaulttest.Fake) bool
		want   string // empty for success
	}{
		"just in time":     {"/config", delay(30 * time.Second), ""},
		"slow rotation":    {"/rotate", delay(31 * time.Second), "took 31s"},
		"slow retirement":  {"/config", delay(31 * time.Second), "took 31s"},
		"lost rotation":    {"/rotate", drop, "did not confirm the rotation"},
		"lost retirement":  {"/config", drop, "did not confirm that the earlier versions are retired"},
		"another rotation": {"/config", func(v *vaulttest.Fake) bool { v.Rotate(macKey); return true }, "rotated again"},
		"sealed before":    {"/rotate", func(v *vaulttest.Fake) bool { v.Seal(true); return true }, "sealed"},
		"sealed between":   {"/config", func(v *vaulttest.Fake) bool { v.Seal(true); return true }, "sealed"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				f := newFixture(t)
				replacement, err := mackeys.PlanReplacement(t.Context(), interceptor{f.vault, c.suffix, c.before}, transit.Paths{}, macKey)
				if err != nil {
					t.Fatal(err)
				}
				err = replacement.Apply(t.Context())
				if c.want != "" {
					if err == nil || !strings.Contains(err.Error(), c.want) {
						t.Errorf("got %v, want an error with %q", err, c.want)
					}
					return
				}
				if err != nil {
					t.Fatal(err)
				}
				f.load(t)
				f.wantNoSecret(t, 1)
				f.secret(t, 2)
			})
		})
	}
}
