package clients

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
)

func TestGrowingFileWithoutCtimeDoesNotSettle(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	write := func(path, text string) {
		t.Helper()
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for n := range readsPerPoll { // so that the files take turns
		write(filepath.Join(dir, fmt.Sprintf("%d.yaml", n)), "clients: []\n")
	}
	r, err := Open(Config{Path: dir, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}

	r.poll()
	f := r.files[0]
	f.watch.reliable = true
	text := "clients:\n"
	for n := range 4 {
		text += fmt.Sprintf("  - id: c%d\n", n)
		write(f.path, text)
		f.watch.stamp = workingDirectory.stamp(f.path) // as if the write had not changed it
		r.poll()
		if r.Len() > 0 {
			t.Fatalf("poll %d loaded a file that had changed since the poll before", n)
		}
	}
}
