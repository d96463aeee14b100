package ledger_test

import (
	"go/scanner"
	"go/token"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"signet/admin/auditor/ledger"
	"signet/admin/auditor/reconcile"
	"signet/testutil"
	"signet/testutil/expect"
)

// Released versions have stored these digests. With another digest, a finding is new, and
// replaces the ID with which its day was accepted.
func TestReleasedDigests(t *testing.T) {
	t.Parallel()
	at := day(0).Add(time.Hour)
	damaged := reconcile.Finding{Kind: reconcile.DamagedLog, Time: at, Log: "vault:7", Replica: "r1", Count: 2, Description: "a torn line"}
	revoked := reconcile.Finding{Kind: reconcile.EndedSession, Time: at, Record: "records:1", Replica: "r1", Seq: 9, JTI: "j", Count: 3, Sessions: 2}
	for name, c := range map[string]struct {
		findings []reconcile.Finding
		want     []string
	}{
		"by description": {[]reconcile.Finding{damaged}, []string{"d567ec2ec9986837f61dddaa6ee9b555"}},
		"two alike":      {[]reconcile.Finding{damaged, damaged}, []string{"d567ec2ec9986837f61dddaa6ee9b555", "9bc4330e5d2672d43f39ee4dca8a48ee"}},
		"by record":      {[]reconcile.Finding{revoked}, []string{"74b06524cdf6c088cdfe7d700fcb5c4a"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSite(t)

			s.run(c.findings...)

			expect.Equal(t, "digests", digestsOf(s.load()[0]), c.want)
		})
	}
}

func digestsOf(d *ledger.Day) (all []string) {
	for _, f := range d.Findings {
		all = append(all, f.Digest)
	}
	return all
}

// Many of the hashed descriptions appear only beyond a limit that no test can afford to reach, so
// this test looks for their strings in the source.
func TestHashedDescriptionsAreNotReworded(t *testing.T) {
	t.Parallel()
	groups := strings.Split(strings.TrimSpace(string(testutil.ReadFile(t, "testdata/hashed_descriptions.txt"))), "\n\n")
	for _, group := range groups[1:] { // the first is a comment
		lines := strings.Split(group, "\n\t")
		present := stringLiterals(t, filepath.Join("../../..", lines[0]))
		for _, pinned := range lines[1:] {
			if !present[pinned] {
				t.Errorf("%s no longer has %s; rewording it reopens accepted days", lines[0], pinned)
			}
		}
	}
}

// stringLiterals returns the quoted strings in the package in dir, without its tests.
func stringLiterals(t *testing.T, dir string) map[string]bool {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(dir, "*.go"))
	if err != nil {
		t.Fatal(err)
	}

	literals := map[string]bool{}
	for _, path := range paths {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		source := testutil.ReadFile(t, path)
		var s scanner.Scanner
		s.Init(token.NewFileSet().AddFile(path, -1, len(source)), source, nil, 0)
		for _, kind, text := s.Scan(); kind != token.EOF; _, kind, text = s.Scan() {
			if kind == token.STRING {
				literals[text] = true
			}
		}
	}
	return literals
}
