package vaultinit_test

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"signet/admin/vaultinit"
	"signet/signer"
	"signet/testutil/filetest"
	"signet/vaultkeys"
	"signet/vaultkeys/vaultapi"
)

var twoRings = []vaultkeys.RingConfig{{Name: "web", Algorithm: signer.ES256}, {Name: "legacy", Algorithm: signer.HS256}}

// f.writes then has the writes of this run alone.
func run(t *testing.T, f *fake, change func(*vaultinit.Config)) (string, error) {
	t.Helper()
	var out strings.Builder
	cfg := vaultinit.Config{Conn: f, Rings: twoRings, Out: &out}
	if change != nil {
		change(&cfg)
	}
	f.writes = nil
	err := vaultinit.Run(t.Context(), cfg)
	return out.String(), err
}

func mustRun(t *testing.T, f *fake, change func(*vaultinit.Config)) string {
	t.Helper()
	out, err := run(t, f, change)
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return out
}

func wantWrites(t *testing.T, f *fake, want ...string) {
	t.Helper()
	if !slices.Equal(f.writes, want) {
		t.Errorf("written:\n %s\nwant:\n %s", strings.Join(f.writes, "\n "), strings.Join(want, "\n "))
	}
}

// everything has the paths to which a first run writes, one for each thing that it creates.
var everything = []string{
	"sys/mounts/transit", "transit/keys/web", "transit/keys/legacy", "transit/keys/signet-refresh",
	"sys/policies/acl/signet-issuer", "sys/policies/acl/signet-keeper", "sys/policies/acl/signet-auditor",
	"sys/policies/acl/signet-key-operator",
	"sys/auth/approle", "auth/approle/role/signet-issuer", "auth/approle/role/signet-keeper",
}

// lockoutPath is the path to which a run writes after it has enabled AppRole, to switch off the user
// lockout. The report has no line for this write, so it is not in everything.
const lockoutPath = "sys/auth/approle/tune"

func TestFirstRunMakesEverything(t *testing.T) {
	f := newFake()
	out := mustRun(t, f, nil)
	afterAppRole := slices.Index(everything, "sys/auth/approle") + 1
	wantWrites(t, f, slices.Insert(slices.Clone(everything), afterAppRole, lockoutPath)...)
	if n := strings.Count("\n"+out, "\nmade "); n != len(everything) {
		t.Errorf("the report says of %d things that they were made, want %d:\n%s", n, len(everything), out)
	}
	for path, want := range map[string]map[string]any{
		"transit/keys/web":            {"type": "ecdsa-p256", "exportable": false, "allow_plaintext_backup": false},
		"transit/keys/legacy":         {"type": "hmac", "key_size": 64.0, "exportable": false, "allow_plaintext_backup": false},
		"transit/keys/signet-refresh": {"type": "hmac", "key_size": 64.0, "exportable": false, "allow_plaintext_backup": false},
		"auth/approle/role/signet-issuer": {
			"token_no_default_policy": true, "token_type": "service", "bind_secret_id": true,
			"token_ttl": 3600.0, "token_max_ttl": 86400.0, "token_num_uses": 0.0,
		},
		"auth/approle/role/signet-keeper": {"token_no_default_policy": true, "token_type": "service", "bind_secret_id": true},
	} {
		for field, value := range want {
			if got := f.stored[path][field]; got != value {
				t.Errorf("%s: %s is %v, want %v", path, field, got, value)
			}
		}
	}
	for _, role := range []string{"signet-issuer", "signet-keeper"} {
		if got, _ := f.stored["auth/approle/role/"+role]["token_policies"].([]any); !slices.Equal(got, []any{role}) {
			t.Errorf("%s: policies %v", role, got)
		}
	}
	for _, advice := range []string{
		"vault write -f -field=secret_id auth/approle/role/signet-issuer/secret-id", "transit_mount: transit", "method: approle", "In signet.yaml:",
	} {
		if !strings.Contains(out, advice) {
			t.Errorf("the report does not say %q:\n%s", advice, out)
		}
	}
}

// A new configuration that would share the keys of another deployment is told so before the question, and not only after
// the writes.
func TestSharedKeysAreNamedBeforeTheQuestion(t *testing.T) {
	f := newFake()
	mustRun(t, f, nil)
	errNo := errors.New("the answer is no")
	out, err := run(t, f, func(c *vaultinit.Config) {
		c.Fresh = true
		c.Confirm = func() error { return errNo }
	})
	if !errors.Is(err, errNo) {
		t.Errorf("got %v, want %v", err, errNo)
	}
	if !strings.Contains(out, "run this again with --name NAME") {
		t.Errorf("no note about the shared keys before the question:\n%s", out)
	}
	wantWrites(t, f)
}

// A host that has credentials needs no advice on how to make them, which would bury what the run has changed.
func TestAdviceIsForHostsWithoutCredentials(t *testing.T) {
	const advice = "In signet.yaml:"
	dir := t.TempDir()
	named := func(c *vaultinit.Config) {
		c.Issuer.RoleIDFile, c.Issuer.SecretIDFile = filepath.Join(dir, "role_id"), filepath.Join(dir, "secret_id")
	}
	f := newFake()
	if out := mustRun(t, f, named); !strings.Contains(out, advice) {
		t.Errorf("no advice without credentials:\n%s", out)
	}
	for _, name := range []string{"role_id", "secret_id"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte("x\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if out := mustRun(t, f, named); strings.Contains(out, advice) {
		t.Errorf("advice to a host with credentials:\n%s", out)
	}
}

// TestLockout: with the user lockout of AppRole on, refused logins of one host lock out all hosts.
func TestLockout(t *testing.T) {
	const command = "`vault auth tune -user-lockout-disable=true approle/`"
	f := newFake()
	out := mustRun(t, f, nil)
	method, _ := f.stored["sys/auth"]["approle/"].(map[string]any)
	if got := fmt.Sprint(method["config"]); got != "map[user_lockout_config:map[user_lockout_disable:true]]" {
		t.Errorf("a new auth method has the settings %s, want no lockout", got)
	}
	if strings.Contains(out, command) {
		t.Errorf("the lockout is off, and the report has the command to switch it off:\n%s", out)
	}

	f.stored["sys/auth"]["approle/"] = map[string]any{"type": "approle"}
	if out := mustRun(t, f, nil); !strings.Contains(out, command) {
		t.Errorf("an existing auth method has the lockout, and the report lacks the command:\n%s", out)
	}

	f = newFake()
	f.fail["write "+lockoutPath] = vaultapi.ErrPermissionDenied // as with the operator.hcl of earlier releases
	if out := mustRun(t, f, nil); !strings.Contains(out, command) {
		t.Errorf("the operator may not switch the lockout off, and the report lacks the command:\n%s", out)
	}
}

func TestSecondRunWritesNothing(t *testing.T) {
	f := newFake()
	mustRun(t, f, nil)
	out := mustRun(t, f, nil)
	wantWrites(t, f)
	if n := strings.Count(out, "present "); n != len(everything) {
		t.Errorf("%d things present, want %d:\n%s", n, len(everything), out)
	}
}

func TestDryRunWritesNothing(t *testing.T) {
	f := newFake()
	dir := filepath.Join(t.TempDir(), "credentials")
	out := mustRun(t, f, func(c *vaultinit.Config) {
		c.DryRun = true
		c.CredentialsDir = dir
		c.KeeperCredentialsDir = dir + "-keeper"
	})
	wantWrites(t, f)
	if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the credentials directory was made: %v", err)
	}
	if n := strings.Count(out, "would make "); n != len(everything) {
		t.Errorf("%d things to be made, want %d", n, len(everything))
	}
	policies, err := vaultinit.Policies(vaultinit.Config{Rings: twoRings})
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range policies {
		if !strings.Contains(out, p.Text) {
			t.Errorf("policy %s is not printed", p.Name)
		}
	}
	if !strings.Contains(out, "would write  credential     "+filepath.Join(dir+"-keeper", "secret_id")) {
		t.Errorf("the credentials to be written are not printed:\n%s", out)
	}
}

func TestRefusesWhatItCannotMend(t *testing.T) {
	keyWith := func(changes map[string]any) map[string]any {
		key := map[string]any{"type": "ecdsa-p256"}
		maps.Copy(key, changes)
		return key
	}
	const rename = "write another key name under rings"
	for name, c := range map[string]struct {
		path   string
		stored map[string]any
		want   []string
	}{
		"a key of another type": {
			path: "transit/keys/web", stored: keyWith(map[string]any{"type": "rsa-2048"}),
			want: []string{`is of type "rsa-2048" and the configuration needs "ecdsa-p256"`, rename},
		},
		"an exportable key": {
			path: "transit/keys/web", stored: keyWith(map[string]any{"exportable": true}),
			want: []string{"is exportable", "Vault cannot undo that", rename},
		},
		"a key with plaintext backups": {
			path: "transit/keys/web", stored: keyWith(map[string]any{"allow_plaintext_backup": true}),
			want: []string{"allows plaintext backups", "Vault cannot undo that", rename},
		},
		"a derived key": {
			path: "transit/keys/web", stored: keyWith(map[string]any{"derived": true}),
			want: []string{"is derived", rename},
		},
		"a key with two faults": {
			path: "transit/keys/web", stored: keyWith(map[string]any{"exportable": true, "allow_plaintext_backup": true}),
			want: []string{"is exportable", "allows plaintext backups"},
		},
		"a signing key behind refresh tokens": {
			path: "transit/keys/signet-refresh", stored: keyWith(nil),
			want: []string{`is of type "ecdsa-p256" and the configuration needs "hmac"`, "under refresh.mac_key"},
		},
		"no key at a key's path": {
			path: "transit/keys/web", stored: map[string]any{"value": "x"},
			want: []string{"does not answer like a transit key"},
		},
		"another engine": {
			path: "sys/mounts", stored: map[string]any{"transit/": map[string]any{"type": "kv"}},
			want: []string{`at transit/ there is "kv", not "transit"`, "vault.transit_mount"},
		},
		"another auth method": {
			path: "sys/auth", stored: map[string]any{"approle/": map[string]any{"type": "jwt"}},
			want: []string{`at approle/ there is "jwt", not "approle"`, "vault.auth.mount"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFake()
			f.stored[c.path] = c.stored
			// A second fault elsewhere must be in the same error.
			f.stored["transit/keys/legacy"] = map[string]any{"type": "hmac", "exportable": true}
			_, err := run(t, f, func(cfg *vaultinit.Config) { cfg.CredentialsDir = t.TempDir() })
			if err == nil {
				t.Fatal("it ran")
			}
			for _, want := range append(c.want, "transit/keys/legacy is exportable") {
				if !strings.Contains(err.Error(), want) {
					t.Errorf("the error does not say %q:\n%v", want, err)
				}
			}
			wantWrites(t, f)
		})
	}
}

func TestMendsWhatItCan(t *testing.T) {
	const (
		issuerRole = "auth/approle/role/signet-issuer"
		keeperRole = "auth/approle/role/signet-keeper"
		day        = 86400.0
	)
	for name, c := range map[string]struct {
		path, field string
		before      any
		after       any // the value of the field after the run; nil = not checked
		others      map[string]any
		write       string // the path that is written; "" = path
		report      string // what the report says; "" = only that something was changed
	}{
		"a key may be deleted": {
			path: "transit/keys/web", field: "deletion_allowed", before: true, after: false,
			write: "transit/keys/web/config", report: "deletion_allowed was true, set back to false",
		},
		"a policy has another text": {
			path: "sys/policies/acl/signet-issuer", field: "policy", before: `path "*" {}`, report: "it was another text",
		},
		"a role adds the default policy":       {path: issuerRole, field: "token_no_default_policy", before: false, after: true},
		"a role has another policy too":        {path: keeperRole, field: "token_policies", before: []any{"signet-keeper", "admin"}},
		"a role gives batch tokens":            {path: issuerRole, field: "token_type", before: "batch", after: "service"},
		"a role needs no secret id":            {path: issuerRole, field: "bind_secret_id", before: false, after: true},
		"a role limits the uses of its tokens": {path: issuerRole, field: "token_num_uses", before: 10.0, after: 0.0},
		"a role gives periodic tokens":         {path: issuerRole, field: "token_period", before: 30 * day, after: 0.0},
		"token_max_ttl exceeds a day":          {path: keeperRole, field: "token_max_ttl", before: 3650 * day, after: day},
		"token_ttl exceeds a day":              {path: keeperRole, field: "token_ttl", before: 2 * day, after: day},
		"token_ttl is not set":                 {path: issuerRole, field: "token_ttl", before: 0.0, after: 3600.0},
		// An operator may choose a shorter token_max_ttl, so it stays, and token_ttl is lowered to it.
		"token_max_ttl is below token_ttl": {
			path: issuerRole, field: "token_max_ttl", before: 600.0, after: 600.0, others: map[string]any{"token_ttl": 600.0},
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFake()
			mustRun(t, f, nil)
			f.stored[c.path][c.field] = c.before

			out := mustRun(t, f, func(cfg *vaultinit.Config) { cfg.DryRun = true })
			wantWrites(t, f)
			if !strings.Contains(out, "would change ") {
				t.Errorf("the dry run reports no change:\n%s", out)
			}

			out = mustRun(t, f, nil)
			wantWrites(t, f, cmp.Or(c.write, c.path))
			if got := f.stored[c.path][c.field]; c.after != nil && got != c.after {
				t.Errorf("%s is %v, want %v", c.field, got, c.after)
			}
			for field, want := range c.others {
				if got := f.stored[c.path][field]; got != want {
					t.Errorf("%s is %v, want %v", field, got, want)
				}
			}
			if !strings.Contains(out, c.report) || !strings.Contains(out, "changed ") {
				t.Errorf("the report does not say %q and that something was changed:\n%s", c.report, out)
			}

			mustRun(t, f, nil) // everything is right, so nothing is written
			wantWrites(t, f)
		})
	}
}

// TestPolicyKeepsItsPaths: without the ring legacy the policies would lose its paths, which a running replica
// may need.
func TestPolicyKeepsItsPaths(t *testing.T) {
	f := newFake()
	mustRun(t, f, nil)
	for _, dryRun := range []bool{true, false} {
		_, err := run(t, f, func(c *vaultinit.Config) {
			c.Rings = c.Rings[:1]
			c.DryRun = dryRun
		})
		if err == nil || !strings.Contains(err.Error(), "transit/hmac/legacy") || !strings.Contains(err.Error(), "--narrow-policies") {
			t.Errorf("dry run %v: error %v, want one with the lost path and the flag", dryRun, err)
		}
		wantWrites(t, f)
	}

	mustRun(t, f, func(c *vaultinit.Config) {
		c.Rings = c.Rings[:1]
		c.NarrowPolicies = true
	})
	wantWrites(t, f, "sys/policies/acl/signet-issuer", "sys/policies/acl/signet-keeper", "sys/policies/acl/signet-auditor")
	mustRun(t, f, nil) // the policies get the paths back, which needs no flag
}

func TestAnotherMount(t *testing.T) {
	const move = "`vault secrets move transit/ signing/`"
	moveEngine := func(f *fake) {
		f.stored["sys/mounts"]["signing/"] = f.stored["sys/mounts"]["transit/"]
		delete(f.stored["sys/mounts"], "transit/")
		for path, key := range f.stored {
			if name, ok := strings.CutPrefix(path, "transit/"); ok {
				f.stored["signing/"+name] = key
			}
		}
	}
	policies := []string{"sys/policies/acl/signet-issuer", "sys/policies/acl/signet-keeper", "sys/policies/acl/signet-auditor"}
	twoRingsAnew := slices.Concat([]string{"sys/mounts/signing", "signing/keys/web", "signing/keys/legacy", "signing/keys/signet-refresh"}, policies)
	oneRingAnew := slices.Concat([]string{"sys/mounts/signing", "signing/keys/web", "signing/keys/signet-refresh"}, policies)
	for name, c := range map[string]struct {
		before  func(*fake)
		change  func(*vaultinit.Config)
		refused []string
		writes  []string
	}{
		"without a flag":         {refused: []string{move, "other teams", "nothing is signed until then", "--new-keys"}},
		"with --narrow-policies": {change: func(c *vaultinit.Config) { c.NarrowPolicies = true }, refused: []string{move}},
		"while the new path is taken": {
			before:  func(f *fake) { f.stored["sys/mounts"]["signing/"] = map[string]any{"type": "transit"} },
			refused: []string{move + " (first move or disable what is at signing/ now)"},
		},
		"with --new-keys": {change: func(c *vaultinit.Config) { c.NewKeys = true }, writes: twoRingsAnew},
		"with --new-keys and one ring fewer": {
			change: func(c *vaultinit.Config) {
				c.NewKeys = true
				c.Rings = c.Rings[:1]
			},
			writes: oneRingAnew,
		},
		"after the engine was moved": {before: moveEngine, refused: []string{"--narrow-policies"}},
		"after the engine was moved, with --narrow-policies": {
			before: moveEngine,
			change: func(c *vaultinit.Config) { c.NarrowPolicies = true },
			writes: policies,
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFake()
			mustRun(t, f, nil)
			if c.before != nil {
				c.before(f)
			}
			out, err := run(t, f, func(cfg *vaultinit.Config) {
				cfg.Mount = "signing"
				if c.change != nil {
					c.change(cfg)
				}
			})
			if (err != nil) != (c.refused != nil) {
				t.Fatalf("error %v, want one with %q\n%s", err, c.refused, out)
			}
			for _, part := range c.refused {
				if !strings.Contains(err.Error(), part) {
					t.Errorf("the error does not say %q: %v", part, err)
				}
			}
			if err != nil {
				// "would lose" belongs to the advice to add the lost paths to the configuration.
				advisesMove := strings.Contains(err.Error(), move)
				advisesPaths := strings.Contains(err.Error(), "would lose")
				if advisesMove && advisesPaths {
					t.Errorf("the error has two remedies, which contradict each other: %v", err)
				}
			}
			wantWrites(t, f, c.writes...)
		})
	}
}

// TestFreshConfiguration: with other rings, Run must return one error about them, and no other about lost
// paths of policies.
func TestFreshConfiguration(t *testing.T) {
	f := newFake()
	fresh := func(c *vaultinit.Config) { c.Fresh = true }
	const shares = "This configuration shares its keys, refresh tokens and sessions"
	if out := mustRun(t, f, fresh); strings.Contains(out, shares) {
		t.Errorf("the first deployment shares nothing, and the report says that it does:\n%s", out)
	}
	if out := mustRun(t, f, fresh); !strings.Contains(out, shares) {
		t.Errorf("the report does not say that the second configuration shares keys:\n%s", out)
	}
	_, err := run(t, f, func(c *vaultinit.Config) {
		c.Fresh = true
		c.Rings = c.Rings[:1]
	})
	if err == nil || strings.Count(err.Error(), "a deployment named signet, with other rings") != 1 || strings.Contains(err.Error(), "would lose") {
		t.Errorf("error %v, want one about the rings, once", err)
	}
}

// TestKeepsWhatIsTheOperators: Run must leave what an operator may choose as it is, also when it has to
// change another setting of the same role.
func TestKeepsWhatIsTheOperators(t *testing.T) {
	f := newFake()
	mustRun(t, f, nil)
	f.stored["auth/approle/role/signet-issuer"]["token_ttl"] = 600.0
	f.stored["auth/approle/role/signet-issuer"]["token_max_ttl"] = 1200.0
	f.stored["transit/keys/web"]["min_encryption_version"] = 7.0
	f.stored["transit/keys/web"]["imported_key"] = true
	out := mustRun(t, f, nil)
	wantWrites(t, f)
	if !strings.Contains(out, "imported: its private key was outside Vault once") {
		t.Errorf("the report does not say that the key was imported:\n%s", out)
	}

	f.stored["auth/approle/role/signet-issuer"]["token_type"] = "batch"
	mustRun(t, f, nil)
	if got := f.stored["auth/approle/role/signet-issuer"]["token_ttl"]; got != 600.0 {
		t.Errorf("token_ttl is %v, want 600 as the operator chose it", got)
	}
}

// TestSomebodyElseMadeTheKey: if another program creates a key first, Vault keeps that key, and answers Run's
// request with success. So Run must read the key, and return an error because it is exportable.
func TestSomebodyElseMadeTheKey(t *testing.T) {
	f := newFake()
	f.beforeWrite = func(path string) {
		if path == "transit/keys/web" {
			f.stored[path] = map[string]any{"type": "ecdsa-p256", "exportable": true}
		}
	}
	_, err := run(t, f, nil)
	if err == nil || !strings.Contains(err.Error(), "is exportable") {
		t.Errorf("error %v, want one about an exportable key", err)
	}
}

// TestLaggingStandby: a standby answers the first two reads of each new path, and does not know the path yet.
// Run must not wait for a key that an operator has yet to import.
func TestLaggingStandby(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newFake()
		f.lag = 2
		dir := t.TempDir()
		start := time.Now()
		mustRun(t, f, func(c *vaultinit.Config) {
			c.Rings = c.Rings[:1]
			c.CredentialsDir = dir
			c.JWTs = []vaultinit.JWTKey{{
				RingConfig: vaultkeys.RingConfig{Name: "imported", Algorithm: signer.RS256}, Imported: true, KIDs: map[int][]string{1: {""}},
			}}
		})
		if credentialFiles(t, dir)["secret_id"] == "" {
			t.Error("no secret id")
		}
		// A standby may lag behind for 15 seconds, so a path that is never found would take that long.
		if took := time.Since(start); took > 10*time.Second {
			t.Errorf("the run took %s, as if it had waited for the key to be imported", took)
		}
	})
}

func TestGoesOnAfterAFailure(t *testing.T) {
	f := newFake()
	f.fail["write sys/auth/approle"] = vaultapi.ErrPermissionDenied
	_, err := run(t, f, nil)
	if !errors.Is(err, vaultapi.ErrPermissionDenied) || !strings.Contains(err.Error(), "auth method approle/") {
		t.Fatalf("error %v", err)
	}
	delete(f.fail, "write sys/auth/approle")
	mustRun(t, f, nil)
	wantWrites(t, f, "sys/auth/approle", lockoutPath, "auth/approle/role/signet-issuer", "auth/approle/role/signet-keeper")

	for _, path := range []string{"sys/mounts", "transit/keys/web", "sys/policies/acl/signet-issuer", "auth/approle/role/signet-issuer"} {
		f := newFake()
		f.fail["read "+path] = vaultapi.ErrSealed
		if _, err := run(t, f, nil); !errors.Is(err, vaultapi.ErrSealed) || !strings.Contains(err.Error(), path) {
			t.Errorf("reading %s fails: %v", path, err)
		}
		wantWrites(t, f)
	}
}

// In a namespace that does not exist, Vault does not find the tables that every Vault has.
func TestNoSuchNamespace(t *testing.T) {
	for _, table := range []string{"sys/mounts", "sys/auth", "sys/policy"} {
		f := newFake()
		// Run lists the policies at sys/policy only if a key exists that its own policy does not cover.
		// So another deployment has to create the keys first.
		mustRun(t, f, func(c *vaultinit.Config) { c.Name = "shop" })
		f.fail["read "+table] = vaultapi.ErrNotMounted
		out, err := run(t, f, func(c *vaultinit.Config) { c.DryRun = true })
		if !errors.Is(err, vaultapi.ErrNotMounted) || !strings.Contains(err.Error(), table) {
			t.Errorf("without %s: error %v, want %v\n%s", table, err, vaultapi.ErrNotMounted, out)
		}
	}
}

func TestCredentials(t *testing.T) {
	f := newFake()
	dir := filepath.Join(t.TempDir(), "new", "credentials")
	withCredentials := func(c *vaultinit.Config) {
		c.CredentialsDir = dir
		c.KeeperCredentialsDir = dir + "-keeper"
	}
	out := mustRun(t, f, withCredentials)
	issuer := credentialFiles(t, dir)
	keeper := credentialFiles(t, dir+"-keeper")
	for role, got := range map[string]string{"issuer": issuer["role_id"], "keeper": keeper["role_id"]} {
		if want := "ROLE-auth/approle/role/signet-" + role; got != want {
			t.Errorf("the role id of the %s is %s, want %s", role, got, want)
		}
	}
	info, err := os.Stat(dir)
	if err != nil {
		t.Fatal(err)
	}
	if info.Mode().Perm() != 0o700 {
		t.Errorf("the directory has mode %v, want 0700", info.Mode())
	}

	out += mustRun(t, f, withCredentials)
	wantWrites(t, f, "auth/approle/role/signet-issuer/secret-id", "auth/approle/role/signet-keeper/secret-id")
	replaced := credentialFiles(t, dir)
	if replaced["role_id"] != issuer["role_id"] || replaced["secret_id"] == issuer["secret_id"] {
		t.Errorf("the second run wrote %v after %v, want the same role id and another secret id", replaced, issuer)
	}

	if strings.Contains(out, "SECRET") { // every secret id of the fake begins so
		t.Errorf("a secret id is in the report:\n%s", out)
	}
	for _, want := range []string{"role_id: {file: " + dir + "/role_id}", "secret_id: {file: " + dir + "/secret_id}", "accessor-1"} {
		if !strings.Contains(out, want) {
			t.Errorf("the report does not say %q:\n%s", want, out)
		}
	}
}

func credentialFiles(t *testing.T, dir string) map[string]string {
	t.Helper()
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	out := map[string]string{}
	for _, e := range entries {
		info, err := e.Info()
		if err != nil {
			t.Fatal(err)
		}
		if info.Mode() != 0o600 {
			t.Errorf("%s has mode %v, want 0600", e.Name(), info.Mode())
		}
		raw := filetest.Read(t, filepath.Join(dir, e.Name()))
		out[e.Name()] = strings.TrimSpace(string(raw))
	}
	for _, name := range []string{"role_id", "secret_id"} {
		if out[name] == "" {
			t.Errorf("%s is missing or empty", name)
		}
	}
	if len(out) != 2 {
		t.Errorf("%d files: %v", len(out), out)
	}
	return out
}

func TestCredentialsFailures(t *testing.T) {
	for name, spoil := range map[string]func(f *fake, dir string) error{
		"Vault gives no secret id": func(f *fake, _ string) error {
			f.fail["write auth/approle/role/signet-issuer/secret-id"] = errFake
			return nil
		},
		"Vault gives no role id": func(f *fake, _ string) error {
			f.fail["read auth/approle/role/signet-keeper/role-id"] = errFake
			return nil
		},
		"a directory is in the place of role_id":  func(_ *fake, dir string) error { return os.MkdirAll(filepath.Join(dir, "role_id", "x"), 0o700) },
		"a file is in the place of the directory": func(_ *fake, dir string) error { return os.WriteFile(dir, nil, 0o600) },
	} {
		t.Run(name, func(t *testing.T) {
			f := newFake()
			dir := filepath.Join(t.TempDir(), "credentials")
			if err := spoil(f, dir); err != nil {
				t.Fatal(err)
			}
			out, err := run(t, f, func(c *vaultinit.Config) {
				c.CredentialsDir = dir
				c.KeeperCredentialsDir = dir + "-keeper"
			})
			if err == nil {
				t.Errorf("no error:\n%s", out)
			}
			left, err := filepath.Glob(filepath.Join(dir, ".*"))
			if err != nil || len(left) > 0 {
				t.Errorf("left behind: %v %v", left, err)
			}
		})
	}
}

func TestIssuerAndKeeperNeedADirectoryEach(t *testing.T) {
	f := newFake()
	dir := t.TempDir()
	_, err := run(t, f, func(c *vaultinit.Config) {
		c.CredentialsDir = dir
		c.KeeperCredentialsDir = dir + "/."
	})
	if err == nil || !strings.Contains(err.Error(), "directory each") {
		t.Errorf("error %v, want one about the directories", err)
	}
	wantWrites(t, f)
}

var errFake = errors.New("fake")

func TestOtherNames(t *testing.T) {
	f := newFake()
	out := mustRun(t, f, func(c *vaultinit.Config) {
		c.Mount = "/team/transit/"
		c.Issuer.Mount = "approle-signet/"
		c.MACKey = "macs"
		c.ConfigPath = "prod.yaml"
		c.Address = "https://vault.internal"
	})
	for _, path := range []string{
		"sys/mounts/team/transit", "team/transit/keys/web", "team/transit/keys/macs", "sys/auth/approle-signet", "auth/approle-signet/role/signet-issuer",
	} {
		if !slices.Contains(f.writes, path) {
			t.Errorf("%s was not written: %v", path, f.writes)
		}
	}
	for _, want := range []string{
		"transit_mount: team/transit", "mount: approle-signet", "mac_key: macs", "In prod.yaml:", "address: https://vault.internal",
	} {
		if !strings.Contains(out, want) {
			t.Errorf("the report does not say %q:\n%s", want, out)
		}
	}
}

func TestAdviceFollowsTheConfiguration(t *testing.T) {
	out := mustRun(t, newFake(), func(c *vaultinit.Config) {
		c.Address = "http://127.0.0.1:8200"
		c.Issuer.RoleIDFile, c.Issuer.SecretIDFile = "run/role", "run/secret"
		c.Keeper.RoleIDFile, c.Keeper.SecretIDFile = "run/keeper-role", "run/keeper-secret"
	})
	for _, want := range []string{
		"insecure: true", "role_id: {file: run/role}", "secret_id: {file: run/secret}", "secret_id: {file: run/keeper-secret}",
		"umask 077; mkdir -p run", "/role/signet-issuer/secret-id > run/secret",
	} {
		if !strings.Contains(out, want) {
			t.Errorf("the report does not say %q:\n%s", want, out)
		}
	}
}

// TestRefusesNamesThatWouldWriteThePolicy: package config refuses such names too, but other callers do not go
// through it.
func TestRefusesNamesThatWouldWriteThePolicy(t *testing.T) {
	ring := func(name string, alg signer.Algorithm) func(*vaultinit.Config) {
		return func(c *vaultinit.Config) { c.Rings = []vaultkeys.RingConfig{{Name: name, Algorithm: alg}} }
	}
	for name, change := range map[string]func(*vaultinit.Config){
		"HCL as a ring":    ring(`x" { capabilities = ["sudo"] } path "y`, signer.ES256),
		"glob in a ring":   ring("*", signer.ES256),
		"plus as a ring":   ring("+", signer.ES256),
		"slash in a ring":  ring("a/b", signer.ES256),
		"template":         ring("{{identity.entity.id}}", signer.ES256),
		"no algorithm":     ring("web", ""),
		"none":             ring("web", "none"),
		"no rings":         func(c *vaultinit.Config) { c.Rings = nil },
		"each ring twice":  func(c *vaultinit.Config) { c.Rings = slices.Concat(twoRings, twoRings) },
		"ring and MAC key": func(c *vaultinit.Config) { c.MACKey = "web" },
		"glob in a mount":  func(c *vaultinit.Config) { c.Mount = "transit/*" },
		"dots in a mount":  func(c *vaultinit.Config) { c.Mount = "transit/../sys" },
		"blank in a mount": func(c *vaultinit.Config) { c.Issuer.Mount = "a b" },
		"quote in MAC key": func(c *vaultinit.Config) { c.MACKey = `a"` },
	} {
		t.Run(name, func(t *testing.T) {
			f := newFake()
			if out, err := run(t, f, change); err == nil {
				t.Errorf("it ran:\n%s", out)
			}
			wantWrites(t, f)
			cfg := vaultinit.Config{Rings: twoRings}
			change(&cfg)
			if _, err := vaultinit.Policies(cfg); err == nil {
				t.Error("policies were rendered")
			}
		})
	}
}

func TestReportThatCannotBePrinted(t *testing.T) {
	f := newFake()
	if _, err := run(t, f, func(c *vaultinit.Config) { c.Out = failingWriter{} }); !errors.Is(err, errFake) {
		t.Errorf("error %v, want %v", err, errFake)
	}
}

type failingWriter struct{}

func (failingWriter) Write([]byte) (int, error) { return 0, errFake }
