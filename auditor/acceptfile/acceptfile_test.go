package acceptfile

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"signet/auditor/reconcile"
	"signet/testutil"
	"signet/testutil/expect"
	"signet/testutil/realtest"
)

var ann = reconcile.Acceptance{By: "O'Neil, Ann", Reason: `#7, "drill"; Zoë,`}

func parse(t *testing.T, path string) map[string]reconcile.Acceptance {
	t.Helper()
	return byID(Parse(string(testutil.ReadFile(t, path))))
}

func byID(l List) map[string]reconcile.Acceptance {
	all := map[string]reconcile.Acceptance{}
	for scope, a := range l.Accepted {
		all[scope.ID] = a
	}
	return all
}

// scopes returns a scope with a kind and a day for each ID.
func scopes(ids ...string) (all []reconcile.Scope) {
	for _, id := range ids {
		all = append(all, reconcile.Scope{ID: id, Kind: reconcile.UnknownToken, Date: "2026-11-15"})
	}
	return all
}

func TestAppendKeepsWhatTheFileAccepts(t *testing.T) {
	for name, text := range map[string]string{
		"no final newline": "# accepted by Bob\njti:old, a drill",
		"spreadsheet":      "\ufeffID;Reason\r\n# accepted by Bob;\r\njti:old;\"a drill; planned\"",
		"tabs and CR":      "# accepted by Bob\rjti:old\ta drill\r",
		"stray quote":      "# accepted by Bob\njti:old, 19\" rack\n",
	} {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "accepted")
			testutil.WriteFile(t, path, text)
			if err := Append(path, scopes("jti:a,#b", "jti:c"), ann); err != nil {
				t.Fatal(err)
			}
			got := parse(t, path)
			expect.Equal(t, "approver of jti:old", got["jti:old"].By, "Bob")
			expect.Equal(t, "acceptance of jti:a,#b", got["jti:a,#b"], ann)
			expect.Equal(t, "acceptance of jti:c", got["jti:c"], ann)
		})
	}
}

func TestAppendLeavesFileAloneIfItWouldBeMisread(t *testing.T) {
	for name, c := range map[string]struct{ text, id, by, reason, want string }{
		"UTF-16LE":            {text: "\xff\xfe#\x00", id: "jti:a", reason: "x", want: "line 1: invalid UTF-8"},
		"UTF-16BE":            {text: "\xfe\xff\x00#", id: "jti:a", reason: "x", want: "line 1: invalid UTF-8"},
		"Windows-1252":        {text: "#\njti:old,\xdcbung\n", id: "jti:a", reason: "x", want: "line 2: invalid UTF-8"},
		"Latin-1 reason":      {id: "jti:a", reason: "\xdcbung", want: "not valid UTF-8"},
		"Latin-1 name":        {id: "jti:a", by: "Zo\xeb", reason: "x", want: "not valid UTF-8"},
		"approver in reason":  {id: "jti:a", reason: "x # accepted by Bob", want: "misread"},
		"second ID in reason": {id: "jti:a", reason: "jti:b too", want: "misread"},
		"second ID in name":   {id: "jti:a", by: "Ann\njti:b, x", reason: "x", want: "misread"},
		"formula in ID":       {id: "jti:a;=1+1", reason: "x", want: "misread"},
	} {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "accepted")
			testutil.WriteFile(t, path, c.text)
			err := Append(path, scopes(c.id), reconcile.Acceptance{By: cmp.Or(c.by, "Ann"), Reason: c.reason})
			if err == nil {
				t.Fatalf("got no error, want %q", c.want)
			}
			if !strings.Contains(err.Error(), c.want) {
				t.Errorf("error = %q, want it to contain %q", err.Error(), c.want)
			}
			expect.Equal(t, "file", string(testutil.ReadFile(t, path)), c.text)
		})
	}
}

func TestAppendKeepsLinkThatLeadsToNoFile(t *testing.T) {
	for name, c := range map[string]struct{ target, want string }{
		"directory":    {target: ".", want: "not a regular file"},
		"missing file": {target: "unmounted/accepted", want: "file exists"},
	} {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "accepted")
			if err := os.Symlink(c.target, path); err != nil {
				t.Fatal(err)
			}
			if err := Append(path, scopes("jti:a"), ann); err == nil || !strings.Contains(err.Error(), c.want) {
				t.Errorf("got %v, want %q", err, c.want)
			}
			if _, err := os.Readlink(path); err != nil {
				t.Error(err)
			}
		})
	}
}

func TestAppendKeepsFileWithinTheJobsLimit(t *testing.T) {
	path := filepath.Join(t.TempDir(), "accepted")
	testutil.WriteFile(t, path, "")
	if err := os.Truncate(path, MaxSize-1); err != nil {
		t.Fatal(err)
	}
	if err := Append(path, scopes("jti:a"), ann); err == nil || !strings.Contains(err.Error(), "16 MiB") {
		t.Errorf("got %v", err)
	}
}

func TestValidateLimits(t *testing.T) {
	for text, want := range map[string]error{
		strings.Repeat("a,b\r\n", maxLines): nil,
		strings.Repeat("a,", maxCells+1):    errTooLarge,
		strings.Repeat("a\r", maxLines+1):   errTooLarge,
	} {
		if err := Validate([]byte(text)); !errors.Is(err, want) {
			t.Errorf("%.10q: got %v, want %v", text, err, want)
		}
	}
}

func TestHasFormula(t *testing.T) {
	for text, want := range map[string]bool{
		"=1+1": true, " +1": true, "@bob": true, "-x": true, "drill;=1": true, `drill, "=1`: true,
		"a = b": false, "ann@example.com": false, "SEC-7, planned": false,
	} {
		t.Run(text, func(t *testing.T) {
			if got := HasFormula(text); got != want {
				t.Errorf("got %t", got)
			}
		})
	}
}

func TestNewFileIsReadableAndOldFileKeepsItsMode(t *testing.T) {
	path := filepath.Join(t.TempDir(), "accepted")
	defer syscall.Umask(syscall.Umask(0o077))
	for _, want := range []os.FileMode{0o644, 0o600} {
		err := Append(path, scopes("jti:a"), ann)
		if err != nil {
			t.Fatal(err)
		}
		info, statErr := os.Stat(path)
		if statErr != nil {
			t.Fatal(statErr)
		}
		expect.Equal(t, "info.Mode", info.Mode(), want)
		if err := os.Chmod(path, 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

// A limit on the size of files stands in for a full disk.
func TestFullDiskAcceptsNothing(t *testing.T) {
	const text = "# accepted by Bob\njti:old, a drill\n"
	dir := t.TempDir()
	existing, missing := filepath.Join(dir, "existing"), filepath.Join(dir, "missing")
	testutil.WriteFile(t, existing, text)
	var usual syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_FSIZE, &usual); err != nil {
		t.Fatal(err)
	}

	// The limit also applies to the log that `go test` keeps, so it must leave room for that.
	const limit = 32 << 10
	ids := []string{"jti:fits", "jti:" + strings.Repeat("x", limit)}
	if err := syscall.Setrlimit(syscall.RLIMIT_FSIZE, &syscall.Rlimit{Cur: limit, Max: usual.Max}); err != nil {
		t.Fatal(err)
	}
	errs := []error{Append(existing, scopes(ids...), ann), Append(missing, scopes(ids...), ann)}

	if err := syscall.Setrlimit(syscall.RLIMIT_FSIZE, &usual); err != nil {
		t.Fatal(err)
	}
	for _, err := range errs {
		if err == nil || !strings.Contains(err.Error(), "\n\"jti:fits\",") {
			t.Errorf("got %.200v, want the lines to add", err)
		}
	}
	if got := string(testutil.ReadFile(t, existing)); got != text {
		t.Errorf("the file became %.200q", got)
	}
	if _, err := os.Stat(missing); err == nil {
		t.Error("a file was created")
	}
}

// A pipe stands in for a file system, such as NFS, that reports a failed write only on fsync.
func TestWriteReportsFailedSync(t *testing.T) {
	realtest.NeedLinux(t, "an fsync that fails on a pipe")
	path := filepath.Join(t.TempDir(), "accepted")
	if err := syscall.Mkfifo(path, 0o600); err != nil {
		t.Fatal(err)
	}
	reader, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = reader.Close() })
	err = write(path, format(scopes("jti:a"), ann), false, 0)
	if cause, ok := errors.AsType[*os.PathError](err); !ok || cause.Op != "sync" {
		t.Errorf("got %v, want the error of fsync", err)
	}
}

func TestConcurrentAppendsAllCount(t *testing.T) {
	path := filepath.Join(t.TempDir(), "accepted")
	const people = 10
	var wg sync.WaitGroup
	for i := range people {
		wg.Go(func() {
			if err := Append(path, scopes(fmt.Sprint("jti:", i)), reconcile.Acceptance{By: fmt.Sprint(i), Reason: "x"}); err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	got := parse(t, path)
	for i := range people {
		if by := got[fmt.Sprint("jti:", i)].By; by != fmt.Sprint(i) {
			t.Errorf("ID %d was accepted by %q", i, by)
		}
	}
}

// The test plays another writer, whose write fails and is undone while Append waits for its turn.
func TestAppendWaitsForAnotherWriter(t *testing.T) {
	path := testutil.TempFile(t, "accepted", "# accepted by Bob\njti:undone, a drill\n")
	dir, err := os.Open(filepath.Dir(path))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = dir.Close() })
	if err := syscall.Flock(int(dir.Fd()), syscall.LOCK_EX); err != nil {
		t.Fatal(err)
	}
	done := make(chan error, 1)
	go func() { done <- Append(path, scopes("jti:a"), ann) }()
	stacks := make([]byte, 1<<20)
	testutil.PollUntil(t, time.Minute, "Append waits for the lock, or returns", func() bool {
		return len(done) > 0 || strings.Contains(string(stacks[:runtime.Stack(stacks, true)]), "syscall.Flock(")
	})

	if err := os.Remove(path); err != nil {
		t.Fatal(err)
	}
	if err := syscall.Flock(int(dir.Fd()), syscall.LOCK_UN); err != nil {
		t.Fatal(err)
	}
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	if got := parse(t, path); len(got) != 1 || got["jti:a"] != ann {
		t.Errorf("got %q, want only Ann's acceptance", got)
	}
}
