package replicas_test

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"signet/admin/replicas"
	"signet/clients"
	"signet/redis/redisstate"
	"signet/testutil"
	"signet/testutil/expect"
	"signet/testutil/pemtest"
)

const (
	current = "clients: [{id: orders, ttl: 1m}]"
	old     = "clients: [{id: orders, ttl: 2m}]"
	extra   = "clients: [{id: orders, ttl: 1m}, {id: removed}]"
)

type sourceFunc func() (reports []redisstate.Report, complete bool)

func (f sourceFunc) Read(context.Context) ([]redisstate.Report, bool, error) {
	reports, complete := f()
	return reports, complete, nil
}

func open(path string) (*clients.Registry, error) {
	return clients.Open(clients.Config{Path: path, SkipHostFiles: true, Logger: slog.New(slog.DiscardHandler)})
}

func filesAt(path string) replicas.Files {
	registry, err := open(path)
	return replicas.NewFiles(path, registry, err)
}

func filesWith(t *testing.T, text string) replicas.Files {
	t.Helper()
	return filesAt(testutil.TempFile(t, "clients.yaml", text))
}

func report(t *testing.T, name, text string) redisstate.Report {
	t.Helper()
	registry, err := open(testutil.TempFile(t, "clients.yaml", text))
	if err != nil {
		t.Fatal(err)
	}
	digester := clients.Digester{Registry: registry}
	return redisstate.Report{Name: name, Version: "1.0", Clients: digester.Digests()}
}

func compare(t *testing.T, files replicas.Files, reports ...redisstate.Report) *replicas.Comparison {
	t.Helper()
	c, err := replicas.Compare(t.Context(), sourceFunc(func() ([]redisstate.Report, bool) { return reports, true }), files)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestCompare(t *testing.T) {
	t.Parallel()
	noFiles := filesAt(filepath.Join(t.TempDir(), "clients.yaml"))

	// This host lacks a key file that the replicas have.
	keyFile := filepath.Join(t.TempDir(), "key.pem")
	withKey := "clients: [{id: orders, keys: {file: " + keyFile + "}}]"
	withoutKeyFile := filesWith(t, withKey)
	withNewKey := func(name string) redisstate.Report {
		testutil.WriteFile(t, keyFile, pemtest.Public(t, pemtest.NewCA(t).Chain[0].PublicKey))
		return report(t, name, withKey)
	}

	const fromFiles, fromReplica = " runs 1.0 with 1 client, and differs from this host's files in orders", " runs 1.0 with 1 client, and differs from another replica in orders"
	for name, c := range map[string]struct {
		files         replicas.Files
		a, b          redisstate.Report
		wantDiffering []string
		wantText      string // in the remedy, or else in the agreement
	}{
		"all current": {filesWith(t, current), report(t, "a", current), report(t, "b", current), nil, "have this host's clients"},
		"one old":     {filesWith(t, current), report(t, "a", current), report(t, "b", old), []string{"b" + fromFiles}, "deploy"},
		"all old":     {filesWith(t, current), report(t, "a", old), report(t, "b", old), []string{"a" + fromFiles, "b" + fromFiles}, "deploy"},
		"removed entry": {
			filesWith(t, current), report(t, "a", current), report(t, "b", extra),
			[]string{"b runs 1.0 with 2 clients, and differs from this host's files in removed"},
			"deploy",
		},
		"last entry removed": {filesWith(t, "clients: []"), report(t, "a", "clients: []"), report(t, "b", old), []string{"b" + fromFiles}, "deploy"},
		"damaged report": {
			filesWith(t, current), report(t, "a", current),
			redisstate.Report{Name: "b"},
			[]string{"b has a damaged or incomplete report, so its clients are unknown"},
			"deploy",
		},
		"no files, same":    {noFiles, report(t, "a", old), report(t, "b", old), nil, "this host has no clients files"},
		"no files, one old": {noFiles, report(t, "a", current), report(t, "b", old), []string{"a" + fromReplica, "b" + fromReplica}, "deploy"},
		"empty directory":   {filesAt(t.TempDir()), report(t, "a", old), report(t, "b", old), nil, "this host has no clients files"},
		"invalid file":      {filesWith(t, "clients: ["), report(t, "a", old), report(t, "b", old), []string{"a" + fromFiles, "b" + fromFiles}, "serve --check"},
		"invalid entry": {
			filesWith(t, "clients: [{id: orders, typo: 1}]"), report(t, "a", "clients: [{id: orders, typo: 1}]"), report(t, "b", old),
			[]string{"b" + fromFiles},
			"serve --check",
		},
		"unread key file, same":    {withoutKeyFile, withNewKey("a"), report(t, "b", withKey), nil, "lacks key or CA files of orders"},
		"unread key file, one old": {withoutKeyFile, withNewKey("a"), withNewKey("b"), []string{"a" + fromReplica, "b" + fromReplica}, "deploy"},
		"unread key file, edited":  {withoutKeyFile, withNewKey("a"), report(t, "b", old), []string{"b" + fromFiles}, "deploy"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			comparison := compare(t, c.files, c.a, c.b)

			var differing []string
			text, _ := comparison.Agreement()
			for _, r := range comparison.Differing() {
				differing, text = append(differing, comparison.Describe(r)), comparison.Remedy()
			}
			expect.Equal(t, "differing replicas", differing, c.wantDiffering)
			expect.Equal(t, "agreed", comparison.Agreed(), c.wantDiffering == nil)
			if !strings.Contains(text, c.wantText) {
				t.Errorf("got %q, want it to contain %q", text, c.wantText)
			}
		})
	}
}

func TestUnreadableFileIsNotAMissingOne(t *testing.T) {
	t.Parallel()
	files := replicas.NewFiles("clients.yaml", nil, os.ErrPermission)

	expect.Equal(t, "agreed", compare(t, files, report(t, "a", old)).Agreed(), false)
}

func TestNames(t *testing.T) {
	t.Parallel()
	comparison := compare(t, replicas.Files{},
		redisstate.Report{Name: "web", Host: "one", PID: 7},
		redisstate.Report{Name: "web", Host: "two", PID: 8, Age: 30 * time.Second},
		redisstate.Report{Name: "a\x1b[2J\nAll is well\u202e"},
		redisstate.Report{Name: strings.Repeat("x", 1000)},
	)

	want := `web (process 7 on one), web (process 8 on two, silent for 30s), "a\x1b[2J\nAll is well\u202e", "` + strings.Repeat("x", 64) + `"`
	expect.Equal(t, "names", comparison.Names(), want)
}

func TestAwait(t *testing.T) {
	t.Parallel()
	files, fresh, stale := filesWith(t, current), report(t, "a", current), report(t, "b", old)
	type state struct {
		reports  []redisstate.Report
		complete bool
	}
	agreed, lagging := state{[]redisstate.Report{fresh}, true}, state{[]redisstate.Report{fresh, stale}, true}
	partial := state{[]redisstate.Report{fresh}, false}

	const change = 2 * time.Second
	for name, c := range map[string]struct {
		before, after state
		wantWait      time.Duration
		wantAgreed    bool
		wantGap       bool
	}{
		"agreed at once":          {agreed, agreed, 0, true, false},
		"replica is loading":      {lagging, agreed, change, true, false},
		"replica lacks the file":  {lagging, lagging, replicas.Patience, false, false},
		"lost report comes back":  {partial, lagging, replicas.Patience, false, false},
		"reports stay incomplete": {partial, partial, replicas.Patience, false, true},
		"no reports":              {state{}, state{complete: true}, replicas.Patience, false, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				start := time.Now()
				source := sourceFunc(func() ([]redisstate.Report, bool) {
					if time.Since(start) < change {
						return c.before.reports, c.before.complete
					}
					return c.after.reports, c.after.complete
				})

				got, err := replicas.Await(t.Context(), source, files, replicas.Patience)
				if err != nil {
					t.Fatal(err)
				}

				expect.Equal(t, "wait", time.Since(start), c.wantWait)
				expect.Equal(t, "agreed", got.Agreed(), c.wantAgreed)
				expect.Equal(t, "has a gap", got.Gap() != "", c.wantGap)
			})
		})
	}
}
