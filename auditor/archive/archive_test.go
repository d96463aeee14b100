package archive_test

import (
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"signet/auditor/archive"
	"signet/auditor/logscan"
	"signet/testutil"
	"signet/testutil/expect"
	_ "signet/testutil/testenv"
)

const oneDay = 24 * time.Hour

func january(day int) time.Time { return time.Date(2026, 1, day, 0, 0, 0, 0, time.UTC) }

func create(t *testing.T, path, text string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		t.Fatal(err)
	}
	testutil.WriteFile(t, path, text)
}

func TestSelect(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, day := range []int{-1, 0, 1, 2, 3, 4, 5, 7} {
		create(t, january(day).Format("2006/01/02/vault.log"), "")
	}
	west := time.FixedZone("", -8*3600)

	for name, c := range map[string]struct {
		from, to time.Time
		days     string
		empty    []int
	}{
		"one day":            {january(1), january(2), "2025-12-31 to 2026-01-04", nil},
		"another time zone":  {january(1).In(west), january(2).In(west), "2025-12-31 to 2026-01-04", nil},
		"ends at a lost day": {january(5), january(6), "2026-01-04 to 2026-01-05, 2026-01-07", []int{6}},
		"ends in the future": {january(7), january(9999), "2026-01-07", []int{8}},
		"before the log":     {january(-2), january(-1), "2025-12-30 to 2026-01-01", []int{29}},
		"unbounded":          {time.Time{}, time.Time{}, "2025-12-30 to 2026-01-05, 2026-01-07", []int{6, 8}},
	} {
		t.Run(name, func(t *testing.T) {
			s, err := archive.Pattern("%Y/%m/%d/vault.*").Select(logscan.Span{From: c.from, To: c.to}, oneDay, 3*oneDay, january(8).Add(time.Hour))
			if err != nil {
				t.Fatal(err)
			}
			if s.Days() != c.days || !slices.EqualFunc(s.Empty, c.empty, func(at time.Time, day int) bool { return at.Day() == day }) {
				t.Errorf("got %s without %v, want %s without %v", s.Days(), s.Empty, c.days, c.empty)
			}
		})
	}
}

func TestDaySkipsOnlyCompressedCopies(t *testing.T) {
	t.Chdir(t.TempDir())
	compress := func(text string) string {
		var out bytes.Buffer
		w := gzip.NewWriter(&out)
		_, _ = w.Write([]byte(text))
		_ = w.Close()
		return out.String()
	}

	const lines = "first line\nsecond line\n"

	for name, c := range map[string]struct {
		compressed string
		files      int
	}{
		"just created": {"", 1},
		"half written": {compress(lines)[:20], 1},
		"complete":     {compress(lines), 1},
		"other lines":  {compress("other line\n"), 2},
		"more lines":   {compress(lines + "third line\n"), 2},
		"not gzip":     {"some other content\n", 2},
	} {
		t.Run(name, func(t *testing.T) {
			create(t, "20260101.log", lines)
			create(t, "20260101.log.gz", c.compressed)

			files, err := archive.Pattern("%Y%m%d.*").Day(january(1))
			if err != nil {
				t.Fatal(err)
			}

			if len(files) != c.files {
				t.Fatalf("got %d files, want %d: %+v", len(files), c.files, files)
			}
			expect.Equal(t, "files[0]", files[0], "20260101.log")
		})
	}
}

func TestDaySkipsUnreadableFileOnlyWhileItGrows(t *testing.T) {
	t.Chdir(t.TempDir())
	// Root can read the file, so its content leads to the same result as its age.
	for name, c := range map[string]struct {
		compressed string
		age        time.Duration
		files      int
	}{
		"being written":       {"", 0, 1},
		"finished":            {"some other content\n", time.Hour, 2},
		"dated in the future": {"some other content\n", -time.Hour, 2},
	} {
		t.Run(name, func(t *testing.T) {
			original := name + "/20260101.log"
			create(t, original, "a late line\n")
			create(t, original+".gz", c.compressed)
			if err := os.Chtimes(original+".gz", time.Time{}, time.Now().Add(-c.age)); err != nil {
				t.Fatal(err)
			}

			if err := os.Chmod(original+".gz", 0); err != nil {
				t.Fatal(err)
			}
			if files, err := archive.Pattern(name + "/%Y%m%d.*").Day(january(1)); err != nil || len(files) != c.files {
				t.Errorf("got %q and %v, want %d files", files, err, c.files)
			}
		})
	}
}

func TestDayNeverSkipsUnreadableDirectory(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, dir := range []string{"node1/20260101", "node2/20260101", "node1/20260102", "lost+found"} {
		create(t, dir+"/vault.log", "")
	}
	for _, dir := range []string{"node2/20260101", "lost+found"} {
		if err := os.Chmod(dir, 0); err != nil {
			t.Fatal(err)
		}
		defer os.Chmod(dir, 0o700) //nolint:errcheck // removing the directory reports it
	}
	const pattern archive.Pattern = "*/%Y%m%d/vault.*"
	if files, err := pattern.Day(january(1)); !errors.Is(err, os.ErrPermission) && len(files) != 2 { // root reads both
		t.Errorf("got %q and %v, want both files or an error", files, err)
	}
	if files, err := pattern.Day(january(2)); err != nil || len(files) != 1 {
		t.Errorf("got %q and %v, want one file", files, err)
	}
}

func TestDayFailsForAnyErrorOfDirectory(t *testing.T) {
	t.Chdir(t.TempDir())
	create(t, "file", "")
	for target, want := range map[string]error{"20260101": syscall.ELOOP, "../file": nil, "moved": nil} {
		t.Run(target, func(t *testing.T) {
			node := "to-" + filepath.Base(target)
			create(t, node+"/20260101-1/vault.log", "")
			if err := os.Symlink(target, node+"/20260101"); err != nil {
				t.Fatal(err)
			}
			if _, err := archive.Pattern(node + "/%Y%m%d*/vault.*").Day(january(1)); !errors.Is(err, want) {
				t.Errorf("got %v, want %v", err, want)
			}
		})
	}
}

func TestRetryOnlyForMovedFiles(t *testing.T) {
	present := testutil.TempFile(t, "log", "")
	for name, c := range map[string]struct {
		selected string
		err      error
		pauses   int
	}{
		"moved every time":        {present + ".old", os.ErrNotExist, 10},
		"moved after opening":     {present + ".old", nil, 0},
		"another error":           {present + ".old", os.ErrPermission, 0},
		"another file is missing": {present, os.ErrNotExist, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				pauses := 0
				err := archive.Retry(t.Context(), func() ([]string, error) { return []string{c.selected}, c.err }, func(time.Duration) { pauses++ })
				if !errors.Is(err, c.err) || pauses != c.pauses {
					t.Errorf("got %v after %d pauses, want %v after %d", err, pauses, c.err, c.pauses)
				}
			})
		})
	}
}

func TestDayKeepsCompressedFileWithoutOriginal(t *testing.T) {
	t.Chdir(t.TempDir())
	create(t, "20260101.log.gz", "")
	if files, err := archive.Pattern("%Y%m%d.*").Day(january(1)); err != nil || !slices.Equal(files, []string{"20260101.log.gz"}) {
		t.Errorf("got %q and %v, want the compressed file", files, err)
	}
}

func TestCanceledRetryReturnsTheError(t *testing.T) {
	t.Chdir(t.TempDir())
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	reads := 0
	read := func() ([]string, error) {
		reads++
		return []string{"moved"}, os.ErrNotExist
	}
	if err := archive.Retry(ctx, read, func(time.Duration) { cancel() }); !errors.Is(err, os.ErrNotExist) || reads != 1 {
		t.Errorf("got %v after %d reads, want the first read's error", err, reads)
	}
}

func TestDayChecksTheDirectoryOfEveryNode(t *testing.T) {
	t.Chdir(t.TempDir())
	create(t, "node1/20260101/vault.log", "")
	create(t, "node2/20260102/vault.log", "")
	// A link to itself stands in for a denied permission, which would not stop root.
	if err := os.Symlink("20260101", "node2/20260101"); err != nil {
		t.Fatal(err)
	}
	if files, err := archive.Pattern("*/%Y%m%d/vault.*").Day(january(1)); err == nil {
		t.Errorf("got %q, want an error about the second node", files)
	}
}

func TestEveryUnreadableDirectoryIsNamed(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, file := range []string{"logs/README", "logs/node1/vault/20260101/vault.log", "logs/node3/README"} {
		create(t, file, "")
	}

	// A link to itself stands in for a denied permission, which would not stop root.
	for _, dir := range []string{"logs/.snapshots", "logs/lost+found", "logs/node2", "logs/node3/vault", "logs/node1/other", "private"} {
		if err := os.Symlink(filepath.Base(dir), dir); err != nil {
			t.Fatal(err)
		}
	}

	for pattern, want := range map[archive.Pattern][]string{
		"logs/*/vault/%Y%m%d/vault.*":     {"logs/node3/vault", "logs/.snapshots", "logs/node2"},
		"logs/node?/vault-%Y%m%d.log":     {"logs/node2"},
		"logs/node[13]/*/%Y%m%d/vault.*":  {"logs/node1/other", "logs/node3/vault"},
		"logs/node1/vault/%Y%m%d/vault.*": nil,
		"private/%Y%m%d*/vault.*":         {"private"},
		"missing/*/%Y%m%d/vault.*":        nil,
	} {
		t.Run(string(pattern), func(t *testing.T) {
			err := pattern.CheckUndated()
			var got []string
			for _, match := range regexp.MustCompile(`cannot search (\S+):`).FindAllStringSubmatch(fmt.Sprint(err), -1) {
				got = append(got, match[1])
			}
			if !slices.Equal(got, want) || (err == nil) != (want == nil) {
				t.Errorf("got %v, want an error about %q", err, want)
			}
		})
	}
}

func TestReadableMonthHidesNoUnreadableDay(t *testing.T) {
	t.Chdir(t.TempDir())
	create(t, "202601/README", "")
	if err := os.Symlink("01", "202601/01"); err != nil {
		t.Fatal(err)
	}
	if files, err := archive.Pattern("%Y%m/%d/vault.*").Day(january(1)); !errors.Is(err, syscall.ELOOP) {
		t.Errorf("got %q and %v, want the error of the day's directory", files, err)
	}
}

func TestRestoredCopyIsReadButLeavesItsDayEmpty(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, file := range []string{"20260101/vault.a", "20260101/vault.a.restored.1767225600.gz", "20260102/vault.a.restored.1767225601.gz", "20260103/vault.a.restored.gz"} {
		create(t, "x.restored.1767225600/"+file, "")
	}
	s, err := archive.Pattern("*/%Y%m%d/vault.*").Select(logscan.Span{From: january(1), To: january(3)}, 0, oneDay, january(9))
	if err != nil {
		t.Fatal(err)
	}
	if len(s.Files) != 4 {
		t.Errorf("got %d files, want 4: %+v", len(s.Files), s.Files)
	}
	if len(s.Empty) != 1 {
		t.Fatalf("got %d empty days, want 1: %+v", len(s.Empty), s.Empty)
	}
	expect.Equal(t, "Empty[0]", s.Empty[0], january(2))
}

func TestLinkToUnmountedVolume(t *testing.T) {
	for target, wantErr := range map[string]bool{
		"../../unmounted/logs/node": true,
		"../../alias":               true,
		"../../mounted/deleted":     false,
		"../../unmounted":           false, // looks like a new archive
	} {
		t.Run(target, func(t *testing.T) {
			t.Chdir(t.TempDir())
			create(t, "mounted/logs/README", "")
			if err := errors.Join(
				os.Mkdir("unmounted", 0o700),
				os.Symlink("unmounted/node", "alias"),
				os.Symlink("mounted/logs", "logs"),
				os.Symlink(target, "logs/node"),
			); err != nil {
				t.Fatal(err)
			}

			if err := archive.Pattern("logs/*/%Y%m%d/vault.*").CheckUndated(); (err != nil) != wantErr {
				t.Errorf("got %v, want an error: %t", err, wantErr)
			}
		})
	}
}
