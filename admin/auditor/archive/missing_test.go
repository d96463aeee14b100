package archive_test

import (
	"context"
	"errors"
	"os"
	"slices"
	"testing"
	"time"

	"signet/admin/auditor/archive"
)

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
