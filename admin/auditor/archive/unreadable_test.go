package archive_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"syscall"
	"testing"

	"signet/admin/auditor/archive"
	"signet/admin/auditor/logscan"
)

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
	if err != nil || len(s.Files) != 4 || len(s.Empty) != 1 || !s.Empty[0].Equal(january(2)) {
		t.Errorf("got %+v and %v, want four files, and the second day as empty", s, err)
	}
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
