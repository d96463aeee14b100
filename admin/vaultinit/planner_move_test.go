package vaultinit_test

import (
	"cmp"
	"context"
	"maps"
	"strings"
	"testing"

	"signet/admin/vaultinit"
	"signet/testutil/expect"
	"signet/vaultkeys/vaultapi"
)

// moveEngine moves the engine at transit/ with its keys, or disables it if to is empty.
func (f *fakeVault) moveEngine(to string) {
	for path, key := range maps.Clone(f.stored) {
		name, inEngine := strings.CutPrefix(path, "transit/")
		if !inEngine {
			continue
		}
		delete(f.stored, path)
		if to != "" {
			f.stored[to+"/"+name] = key
			f.enableEngine(to)
		}
	}
	delete(f.stored["sys/mounts"], "transit/")
}

func (f *fakeVault) enableEngine(path string) {
	f.stored["sys/mounts"][path+"/"] = map[string]any{"type": "transit"}
}

func TestMissingKeysAreCreatedUnlessTheyMayHaveMoved(t *testing.T) {
	t.Parallel()
	const inCrypto, inPayments = "may have moved to crypto. ", "may have moved to payments. "
	denied := vaultapi.ErrPermissionDenied
	for name, c := range map[string]struct {
		movedTo        string // empty if the engine was disabled
		replaced       bool   // another engine is at the old path
		noPolicy       bool
		readErr        error // of the other engines
		mount          string
		fresh, newKeys bool
		wantErr        string
	}{
		"moved":                          {movedTo: "crypto", wantErr: inCrypto},
		"moved, --new-keys":              {movedTo: "crypto", newKeys: true},
		"moved and replaced":             {movedTo: "crypto", replaced: true, wantErr: inCrypto},
		"moved, wrong engine configured": {movedTo: "crypto", mount: "payments", wantErr: inCrypto},
		"replaced, wrong engine too":     {movedTo: "crypto", replaced: true, mount: "payments", wantErr: inCrypto},
		"moved, setup token":             {movedTo: "crypto", readErr: denied, wantErr: "moved to crypto or payments. "},
		"moved, new configuration":       {movedTo: "crypto", fresh: true, wantErr: "--name NAME"},
		"disabled":                       {},
		"disabled, setup token":          {readErr: denied, wantErr: inPayments},
		"empty engine, other configured": {replaced: true, mount: "payments", wantErr: "--new-keys"},
		"empty engine, setup token":      {replaced: true, readErr: denied},
		"empty engine, failed search":    {replaced: true, readErr: vaultapi.ErrUnavailable, wantErr: inPayments},
		"first run, setup token":         {noPolicy: true, readErr: denied},
		"new configuration, setup token": {fresh: true, readErr: denied},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFakeVault()
			mustRun(t, f, nil)
			f.enableEngine("payments") // another team's, with a key that has a ring's name
			f.stored["payments/keys/web"] = f.stored["transit/keys/web"]
			f.moveEngine(c.movedTo)
			if c.replaced {
				f.enableEngine("transit")
			}
			if c.noPolicy {
				delete(f.stored, "sys/policies/acl/signet-issuer")
			}
			for _, engine := range []string{"crypto", "payments", "sys"} {
				f.fail["read "+engine+"/keys/signet-refresh"] = c.readErr
			}

			_, err := run(t, f, func(cfg *vaultinit.Config) {
				cfg.Mount, cfg.Fresh, cfg.NewKeys = c.mount, c.fresh, c.newKeys
				cfg.NarrowPolicies = !c.fresh
			})

			if c.wantErr != "" {
				wantError(t, err, c.wantErr)
				wantWrites(t, f)
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			expect.Equal(t, "type of the new MAC key", f.stored["transit/keys/signet-refresh"]["type"], "hmac")
		})
	}
}

// Moving an engine that lacks the keys would stop the team that uses it.
func TestNoAdviceToMoveAnotherEngine(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		replaced, fresh bool
		want            string
	}{
		"another engine took the old path": {replaced: true, want: "may have moved to crypto"},
		"new configuration, same name":     {fresh: true, want: "--name NAME"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFakeVault()
			mustRun(t, f, nil)
			if c.replaced {
				f.moveEngine("crypto")
				f.enableEngine("transit")
			}

			_, err := run(t, f, func(cfg *vaultinit.Config) { cfg.Mount, cfg.Fresh = "payments", c.fresh })

			wantError(t, err, c.want)
			if strings.Contains(err.Error(), "vault secrets move") {
				t.Errorf("got advice to move an engine: %v", err)
			}
			wantWrites(t, f)
		})
	}
}

// flakyVault fails only one of its reads.
type flakyVault struct {
	*fakeVault

	readsLeft int // until the one that fails
}

func (f *flakyVault) Read(ctx context.Context, path string, out any) (vaultapi.Meta, error) {
	f.readsLeft--
	if f.readsLeft == 0 {
		return vaultapi.Meta{}, errFake
	}
	return f.fakeVault.Read(ctx, path, out)
}

func TestFailedReadDoesNotHideMove(t *testing.T) {
	t.Parallel()
	f := newFakeVault()
	mustRun(t, f, nil)
	f.moveEngine("crypto")

	flaky := &flakyVault{fakeVault: f}
	for n := 1; flaky.readsLeft <= 0; n++ {
		flaky.readsLeft = n

		_, err := run(t, f, func(cfg *vaultinit.Config) { cfg.Conn = flaky })
		if err == nil {
			t.Fatalf("the move went unnoticed when read %d failed", n)
		}
		wantWrites(t, f)
	}
}

func TestAdviceAfterMoveLeadsToTheEnd(t *testing.T) {
	t.Parallel()
	const (
		harmless    = "tokens and sessions then stay valid"
		destructive = "invalidates any token"
		ambiguous   = "--new-keys`, which keeps the keys that exist"
	)
	for name, c := range map[string]struct {
		prepare func(*testing.T, *fakeVault)
		rings   string
		want    string
	}{
		"only moved":   {want: harmless},
		"added ring":   {rings: "a b c", want: harmless},
		"omitted ring": {rings: "a", want: destructive},
		"deleted key": {
			prepare: func(_ *testing.T, f *fakeVault) { delete(f.stored, "crypto/keys/b") },
			want:    destructive,
		},
		"another engine at the old path": {
			prepare: func(_ *testing.T, f *fakeVault) { f.enableEngine("transit") },
			want:    harmless,
		},
		"unreadable engine at the old path": {
			prepare: func(_ *testing.T, f *fakeVault) {
				f.enableEngine("transit")
				f.fail["read transit/keys/signet-refresh"] = vaultapi.ErrPermissionDenied
			},
			want: ambiguous,
		},
		"new keys at the old path": {
			prepare: func(t *testing.T, f *fakeVault) {
				mustRun(t, f, func(cfg *vaultinit.Config) {
					withRings("a b")(cfg)
					cfg.NewKeys = true
				})
			},
			want: ambiguous,
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFakeVault()
			mustRun(t, f, withRings("a b"))
			f.moveEngine("crypto")
			if c.prepare != nil {
				c.prepare(t, f)
			}
			withFlags := func(narrow, newKeys bool) func(*vaultinit.Config) {
				return func(cfg *vaultinit.Config) {
					withRings(cmp.Or(c.rings, "a b"))(cfg)
					cfg.Mount, cfg.NarrowPolicies, cfg.NewKeys = "crypto", narrow, newKeys
				}
			}

			_, err := run(t, f, withFlags(false, false))
			wantError(t, err, c.want)
			expect.Equal(t, "called destructive", strings.Contains(err.Error(), destructive), c.want == destructive)
			wantWrites(t, f)

			mustRun(t, f, withFlags(c.want != ambiguous, c.want == ambiguous))
			if out := mustRun(t, f, withFlags(false, false)); strings.Contains(out, "lacks rules") {
				t.Errorf("the key operator policy did not follow:\n%s", out)
			}
			wantWrites(t, f)
		})
	}
}

func TestKeyOperatorPolicyFollowsMove(t *testing.T) {
	t.Parallel()
	const readRule = "\npath \"transit/keys/a\" {\n  capabilities = [\"read\"]\n}\n"
	moved := strings.NewReplacer(`"transit/`, `"crypto/`).Replace
	for name, c := range map[string]struct {
		firstRings       string
		old, replacement string
		settings         map[string]any
		newKeys, follows bool
	}{
		"unedited":                 {follows: true},
		"appended ring":            {firstRings: "a", follows: true},
		"former ring":              {firstRings: "a hs c", follows: true},
		"other comments":           {old: "# Ring", replacement: "# Key ring", follows: true},
		"--new-keys":               {newKeys: true, follows: true},
		"changed rule":             {old: `["read"]`, replacement: `["deny"]`},
		"removed rule":             {old: readRule},
		"removed rule, --new-keys": {old: readRule, newKeys: true},
		"rules for both engines":   {old: readRule, replacement: readRule + moved(readRule)},
		"expiration":               {settings: map[string]any{"expiration": "2030-01-01T00:00:00Z"}},
		"check-and-set":            {settings: map[string]any{"cas_required": true}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFakeVault()
			mustRun(t, f, withRings(cmp.Or(c.firstRings, "a hs")))
			mustRun(t, f, withRings("a hs"))
			text, _ := f.stored[keyOperatorPath]["policy"].(string)
			text = strings.Replace(text, c.old, c.replacement, 1)
			f.stored[keyOperatorPath]["policy"] = text
			maps.Copy(f.stored[keyOperatorPath], c.settings)
			if !c.newKeys {
				f.moveEngine("crypto")
			}

			out, err := run(t, f, func(cfg *vaultinit.Config) {
				withRings("a hs")(cfg)
				cfg.Mount, cfg.NewKeys = "crypto", c.newKeys
			})

			expect.Equal(t, "failed", err != nil, c.newKeys && !c.follows)
			if c.follows {
				text = moved(text)
			}
			got, _ := f.stored[keyOperatorPath]["policy"].(string)
			expect.Equal(t, "policy", strings.Split(got, "\n"), strings.Split(text, "\n"))
			expect.Equal(t, "missing rules reported", strings.Contains(out, "lacks rules for a, hs:"), !c.follows)
		})
	}
}

// Another deployment's engine may have a key with the new name of the MAC key.
func TestRenamedMACKeyIsNotMistakenForAMove(t *testing.T) {
	t.Parallel()
	const renamed, issuerPolicy = "signet-refresh-2", "sys/policies/acl/signet-issuer"
	nameInPolicy := func(name string) func(*fakeVault) {
		return func(f *fakeVault) {
			text, _ := f.stored[issuerPolicy]["policy"].(string)
			f.stored[issuerPolicy]["policy"] = strings.ReplaceAll(text, "signet-refresh", name)
		}
	}
	for name, c := range map[string]struct {
		prepare func(*fakeVault)
		change  func(*vaultinit.Config)
		wantErr string
	}{
		"only renamed":                 {},
		"one ring renamed too":         {change: withRings("a c")},
		"every ring renamed too":       {change: withRings("c d"), wantErr: "may have moved to staging"},
		"new configuration":            {change: func(cfg *vaultinit.Config) { cfg.Fresh = true }, wantErr: "--name NAME"},
		"policy names the key":         {prepare: nameInPolicy(renamed), wantErr: "may have moved to staging"},
		"policy has a wildcard for it": {prepare: nameInPolicy("signet-*"), wantErr: "may have moved to staging"},
		"policy names an engine now gone": {
			prepare: func(f *fakeVault) { f.moveEngine("crypto") },
			change:  func(cfg *vaultinit.Config) { cfg.Mount = "crypto" },
			wantErr: "may have moved to staging",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFakeVault()
			mustRun(t, f, withRings("a b"))
			f.enableEngine("staging")
			f.stored["staging/keys/"+renamed] = f.stored["transit/keys/signet-refresh"]
			if c.prepare != nil {
				c.prepare(f)
			}

			_, err := run(t, f, func(cfg *vaultinit.Config) {
				withRings("a b")(cfg)
				cfg.MACKey, cfg.NarrowPolicies = renamed, true
				if c.change != nil {
					c.change(cfg)
				}
			})

			if c.wantErr != "" {
				wantError(t, err, c.wantErr)
				wantWrites(t, f)
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			expect.Equal(t, "type of the new MAC key", f.stored["transit/keys/"+renamed]["type"], "hmac")
		})
	}
}

func TestStopsIfDeploymentHasLostEveryKey(t *testing.T) {
	t.Parallel()
	for name, markAsRun := range map[string]func(*fakeVault){
		"the log has a head": func(f *fakeVault) { f.stored[logHead] = map[string]any{"data": map[string]any{}} },
		"release 0.21.0":     (*fakeVault).removeLog,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFakeVault()
			mustRun(t, f, nil)
			markAsRun(f)
			for path := range f.stored {
				if strings.HasPrefix(path, "transit/keys/") {
					delete(f.stored, path)
				}
			}

			_, err := run(t, f, nil)

			wantError(t, err, "--new-keys")
			wantWrites(t, f)
			mustRun(t, f, func(c *vaultinit.Config) { c.NewKeys = true })
		})
	}
}
