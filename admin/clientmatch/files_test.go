package clientmatch

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"signet/clients"
	"signet/testutil"
)

func TestFilesLimit(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	path := func(n int) string { return filepath.Join(dir, fmt.Sprintf("%d.yaml", n)) }
	testutil.WriteFile(t, path(0), "")
	for n := 1; n < clients.MaxFiles; n++ {
		if err := os.Link(path(0), path(n)); err != nil {
			t.Fatal(err)
		}
	}
	if paths, err := Files(dir); err != nil || len(paths) != clients.MaxFiles {
		t.Errorf("at the limit: got %d files and error %v, want all files", len(paths), err)
	}

	testutil.WriteFile(t, path(clients.MaxFiles), "")
	if _, err := Files(dir); !strings.Contains(fmt.Sprint(err), "more than 20,000 files") {
		t.Errorf("past the limit: got %v, want an error that names the limit", err)
	}
}
