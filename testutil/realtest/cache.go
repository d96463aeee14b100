package realtest

import (
	"flag"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"signet/testutil"
)

// NoCache keeps the go command from caching the result of the package's tests. The cache sees
// only the files that the test process itself reads, so a result would outlive a change to a
// script, an image, or the source of a program that the test builds. [Use] calls NoCache.
//
// It has no effect outside the main module, where the tests need -count=1.
func NoCache(t testing.TB) {
	t.Helper()
	// The go command sets this flag only if it may cache the result.
	if log := flag.Lookup("test.testlogfile"); log == nil || log.Value.String() == "" {
		return
	}
	if err := openFutureFile(); err != nil {
		t.Fatalf("cannot keep the result out of Go's test cache: %v; run with -count=1", err)
	}
}

// openFutureFile opens a file of the module that is dated in the future. The go command caches
// no result that depends on such a file, because the file might still be changing.
var openFutureFile = sync.OnceValue(func() error {
	path := filepath.Join(testutil.Root(), "bin", ".nocache")
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	file, err := os.OpenFile(path, os.O_CREATE|os.O_RDONLY, 0o644)
	if err != nil {
		return err
	}
	if err := file.Close(); err != nil {
		return err
	}
	return os.Chtimes(path, time.Time{}, time.Now().AddDate(0, 0, 7))
})
