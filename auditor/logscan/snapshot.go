package logscan

import (
	"errors"
	"hash/crc32"
	"io"
	"math"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"
)

// pathsToClose returns the paths that cannot stay open within the process's limit. It chooses the
// least recently modified files, because only a file that stays open survives a rotation.
func pathsToClose(paths []string) map[string]bool {
	const reserved = 32 // for connections, temporary files and the Go runtime
	var limit syscall.Rlimit
	_ = syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit) // on failure, no file stays open
	// A command reads two logs at a time.
	maxOpen := max(0, int(min(limit.Cur, math.MaxInt32))-reserved) / 2
	if len(paths) <= maxOpen {
		return nil
	}

	modified := map[string]time.Time{}
	for _, path := range paths {
		if info, err := os.Stat(path); err == nil { // opening the file reports the error
			modified[path] = info.ModTime()
		}
	}
	newestFirst := slices.Clone(paths)
	slices.SortFunc(newestFirst, func(a, b string) int { return modified[b].Compare(modified[a]) })

	toClose := map[string]bool{}
	for _, path := range newestFirst[maxOpen:] {
		toClose[path] = true
	}
	return toClose
}

// A snapshot reads what a regular file held when it was opened, and fails if that is gone.
type snapshot struct {
	path     string
	handle   *os.File // if nil, the file is opened for each read
	info     os.FileInfo
	checksum uint32 // see checksumOfStart
}

var errChanged = errors.New("the file was rotated, truncated or replaced while the log was being read; run the command again")

// reopenMu ensures that all closed files together need only one descriptor.
var reopenMu sync.Mutex

// ReadAt implements io.ReaderAt. The range must lie within the file's original size.
func (s *snapshot) ReadAt(b []byte, offset int64) (int, error) {
	handle := s.handle
	if handle == nil {
		reopenMu.Lock()
		defer reopenMu.Unlock()
		var err error
		if handle, err = s.reopen(); err != nil {
			return 0, err
		}
		defer handle.Close() //nolint:errcheck // read-only
	}

	if err := readFullAt(handle, b, offset); err != nil {
		return 0, err
	}

	// Check after reading, or the file could change in between.
	checksum, err := s.checksumOfStart(handle)
	if err != nil {
		return 0, err
	}
	if checksum != s.checksum {
		return 0, errChanged
	}
	return len(b), nil
}

// OnlyGrew reports whether a file is unmodified or was only appended to. The inode alone cannot
// decide that, because file systems reuse inodes, and a mounted bucket may have no stable ones.
func OnlyGrew(before, after os.FileInfo) bool {
	unmodified := after.Size() == before.Size() && after.ModTime().Equal(before.ModTime())
	return unmodified || (after.Size() > before.Size() && os.SameFile(before, after))
}

func (s *snapshot) reopen() (*os.File, error) {
	handle, err := os.Open(s.path)
	if errors.Is(err, os.ErrNotExist) {
		return nil, errChanged
	}
	if err != nil {
		return nil, err
	}
	info, err := handle.Stat()
	if err != nil {
		return nil, errors.Join(err, handle.Close())
	}
	if !OnlyGrew(s.info, info) {
		return nil, errors.Join(errChanged, handle.Close())
	}
	return handle, nil
}

// checksumOfStart identifies a log by its first bytes, which change if the file is emptied and
// filled again, as with logrotate's copytruncate.
func (s *snapshot) checksumOfStart(handle *os.File) (uint32, error) {
	start := make([]byte, min(4<<10, s.info.Size()))
	err := readFullAt(handle, start, 0)
	return crc32.ChecksumIEEE(start), err
}

func readFullAt(handle *os.File, b []byte, offset int64) error {
	_, err := handle.ReadAt(b, offset)
	if errors.Is(err, io.EOF) {
		return errChanged
	}
	return err
}
