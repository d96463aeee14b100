package journal

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"signet/audit"
)

// Fsync selects when records are synced to disk. The values match those of the Redis
// appendfsync setting.
type Fsync string

// Fsync policies. Under every policy, all records survive a process crash. If the host
// crashes, unsynced records are lost, and `signet audit reconcile` reports their signatures
// as undeclared_signature.
const (
	Always      Fsync = "always"   // before signing; concurrent batches share an fsync
	EverySecond Fsync = "everysec" // within a second
	Never       Fsync = "no"       // left to the operating system
)

// A file appends records to the file at a given path. If that file is renamed, Write
// switches to a new file at the original path within a second. Write must be called from a
// single goroutine.
type file struct {
	path  string
	now   func() time.Time
	log   func(msg string, args ...any)
	fsync func(*os.File) error

	inRecord  bool        // the last write stopped partway through a record
	lastCheck time.Time   // when Write last checked for a rename
	checkNow  atomic.Bool // forces that check on the next Write

	f       *os.File     // replaced after a rename, while syncMu is held
	written atomic.Int64 // total bytes written, across all files

	// syncMu is held during an fsync and guards the fields below.
	syncMu sync.Mutex
	// synced is the value of the written counter at the last successful fsync. The bytes
	// between failedUpTo and synced are known to be on disk.
	synced int64
	// failedUpTo is the value of the written counter at the last failed fsync. The bytes up
	// to this offset may not be on disk, even if a later fsync succeeds.
	failedUpTo int64
}

var errLocked = errors.New("locked by another process; give each replica its own file")

// openFile opens or creates the file and finds its last record.
func openFile(cfg Config) (*file, tail, error) {
	f, err := openLocked(cfg.File)
	// A killed process may still hold the lock when its supervisor starts the replacement,
	// so keep retrying for a short time (3 seconds by default).
	deadline := time.Now().Add(3 * cfg.WriteTimeout)
	for errors.Is(err, errLocked) && time.Now().Before(deadline) {
		time.Sleep(min(50*time.Millisecond, cfg.WriteTimeout))
		f, err = openLocked(cfg.File)
	}
	if err != nil {
		return nil, tail{}, err
	}
	last, err := readTail(f)
	if err != nil {
		return nil, tail{}, errors.Join(fmt.Errorf("%s: %w", cfg.File, err), f.Close())
	}

	opened := &file{path: cfg.File, now: cfg.Now, log: cfg.Logger.Warn, fsync: cfg.sync, lastCheck: cfg.Now(), f: f}
	opened.syncDir()
	return opened, last, nil
}

// syncDir syncs the file's directory, because a power failure could otherwise lose a new file with
// all of its synced records. It ignores errors, because some file systems cannot sync a directory.
func (f *file) syncDir() {
	if dir, err := os.Open(filepath.Dir(f.path)); err == nil {
		_ = f.fsync(dir)
		_ = dir.Close()
	}
}

// ErrNotRegular indicates that the path refers to a device, pipe, socket or directory. The
// journal requires a regular file so that it can read back the last record.
var ErrNotRegular = errors.New("not a regular file")

// openRegular opens path, or returns ErrNotRegular if it exists but is not a regular file.
func openRegular(path string, flags int) (*os.File, error) {
	// Ignore errors from Stat: OpenFile may create a missing file, and it reports any other
	// error itself.
	info, err := os.Stat(path)
	if err == nil && !info.Mode().IsRegular() {
		return nil, fmt.Errorf("%s: %w", path, ErrNotRegular)
	}
	return os.OpenFile(path, flags|syscall.O_NONBLOCK, 0o600) //nolint:gosec // G304: the path is configured. O_NONBLOCK avoids hanging on a FIFO
}

// openLocked opens or creates a file and takes an exclusive lock on it.
func openLocked(path string) (*os.File, error) {
	f, err := openRegular(path, os.O_RDWR|os.O_APPEND|os.O_CREATE)
	if err != nil {
		return nil, err
	}
	if err := lock(f); err != nil {
		return nil, errors.Join(fmt.Errorf("%s: %w", path, err), f.Close())
	}
	return f, nil
}

// lock takes an exclusive lock on f without waiting. It returns errLocked only if another
// process holds the lock.
func lock(f *os.File) error {
	err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
	switch {
	case errors.Is(err, syscall.EWOULDBLOCK):
		return errLocked
	case err != nil:
		return fmt.Errorf("cannot lock the file: %w; check that the file system supports flock", err)
	}
	return nil
}

// Write checks whether the file has been renamed, then appends b. It skips the check after
// a partial write, which can happen on a full disk, so that a record is never split across
// files.
func (f *file) Write(b []byte) (int, error) {
	if !f.inRecord {
		if err := f.checkPath(); err != nil {
			return 0, err
		}
	}
	n, err := f.f.Write(b)
	f.written.Add(int64(n))
	if n > 0 {
		f.inRecord = b[n-1] != '\n'
	}
	return n, err
}

// checkPath calls followPath at most once a second, unless checkNow is set.
func (f *file) checkPath() error {
	now := f.now()
	clockSetBack := now.Before(f.lastCheck)
	due := now.Sub(f.lastCheck) >= time.Second || clockSetBack
	if f.checkNow.Swap(false) || due {
		f.lastCheck = now
		return f.followPath()
	}
	return nil
}

// followPath reopens the path if it no longer refers to the open file. If reopening fails,
// the journal keeps writing to the old file. The exception is an old file that has been
// deleted: records written to it would be lost, so followPath returns an error.
func (f *file) followPath() error {
	current, err := f.f.Stat()
	if err != nil {
		return err
	}
	atPath, err := os.Stat(f.path)
	if err == nil && os.SameFile(current, atPath) {
		return nil
	}

	err = f.reopen()
	if err == nil {
		return nil
	}

	stat, ok := current.Sys().(*syscall.Stat_t)
	deleted := ok && stat.Nlink == 0
	if deleted {
		return fmt.Errorf("the file was deleted and cannot be recreated: %w", err)
	}
	f.log("cannot open a new issuance record file after a rename; still writing to the old file", "error", err)
	return nil
}

// reopen switches to the file that is now at the path, then syncs and closes the old file.
func (f *file) reopen() error {
	next, err := openLocked(f.path)
	if err != nil {
		return err
	}
	f.syncDir()

	f.syncMu.Lock()
	defer f.syncMu.Unlock()
	written := f.written.Load()
	if err := errors.Join(f.fsync(f.f), f.f.Close()); err != nil {
		f.failedUpTo = written
		f.log("cannot sync or close the renamed issuance record file; its last records may not be on disk", "error", err)
	}
	f.f = next
	f.synced = written // the new file has nothing to sync yet
	return nil
}

// sync ensures that the first upTo bytes are on disk. Concurrent callers share a single
// fsync, and if it fails, all of them must get an error. Retrying the fsync would not be
// safe, because the kernel reports an error only once. The next fsync would succeed even
// though the data was lost.
func (f *file) sync(upTo int64) error {
	f.syncMu.Lock()
	defer f.syncMu.Unlock()
	if upTo <= f.failedUpTo {
		return syncError(errors.New("an earlier fsync that covered this record failed"))
	}
	// Load the counter first, because the fsync might not cover concurrent writes.
	written := f.written.Load()
	if f.synced >= min(upTo, written) { // upTo may be syncAll
		return nil
	}
	if err := f.fsync(f.f); err != nil {
		f.failedUpTo = f.written.Load() // the failure may also concern what was written meanwhile
		return syncError(err)
	}
	f.synced = written
	return nil
}

// syncAll is passed to [file.sync] to sync everything written so far. Unlike a specific
// offset, it triggers a new fsync even after a failure. In that case, success guarantees
// only that the writes made since the failure are on disk.
const syncAll = math.MaxInt64

func syncError(err error) error { return fmt.Errorf("%w: syncing to disk: %w", ErrNotWritten, err) }

func (f *file) close() error {
	err := f.sync(syncAll)
	f.syncMu.Lock()
	defer f.syncMu.Unlock()
	return errors.Join(err, f.f.Close())
}

// A tail describes the end of a record file.
type tail struct {
	seq          uint64     // sequence number of the last record, or 0 if there are no records
	hash         audit.Hash // hash of the last record
	torn         int        // length of a trailing partial record, if any
	unterminated bool       // the last line, complete or not, has no newline
}

// maxLine is an upper bound on the length of a record. A record's Input field can reach
// about 8 KiB, because it holds up to 4 KiB of custom claims that have been base64-encoded
// twice.
const maxLine = 1 << 20

// ErrNotJournal indicates that the file belongs to another program and must not be
// modified.
var ErrNotJournal = errors.New("the file does not end in an issuance record; move it or configure a different file")

// CheckFile returns [ErrNotRegular] or [ErrNotJournal] if [Open] would reject the file at
// path because of its type or contents. Any other error means that the file could not be
// read. CheckFile does not modify the file, and is safe to call while a replica is writing
// to it.
func CheckFile(path string) error {
	f, err := openRegular(path, os.O_RDONLY)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }() // the file was only read
	if _, err := readTail(f); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return nil
}

// readTail finds the last complete record in f, which may be followed by a partial record
// left by a crash. If f ends in anything else, readTail returns ErrNotJournal.
func readTail(f *os.File) (tail, error) {
	info, err := f.Stat()
	if err != nil || info.Size() == 0 {
		return tail{}, err
	}

	offset := max(0, info.Size()-2*maxLine) // enough for a complete record and a partial one
	b := make([]byte, info.Size()-offset)
	if _, err := f.ReadAt(b, offset); err != nil && !errors.Is(err, io.EOF) {
		return tail{}, fmt.Errorf("reading the end of the file: %w", err)
	}

	lastLineStart := bytes.LastIndexByte(b, '\n') + 1
	lines, rest := b[:lastLineStart], b[lastLineStart:]
	if t, err := parseTail(rest); err == nil { // the last record is complete except for its newline
		t.unterminated = true
		return t, nil
	}
	if len(lines) == 0 { // the file has only one line, or its last line is longer than any record
		tooLong := offset > 0
		if tooLong || !isPartial(rest) {
			return tail{}, ErrNotJournal
		}
	}

	t, err := lastRecord(lines)
	t.torn = len(rest)
	t.unterminated = len(rest) > 0
	return t, err
}

// lastRecord finds the last complete record in b, which holds whole lines. It may have to
// skip several partial records, since a restarted process can crash again while writing its
// start record.
func lastRecord(b []byte) (tail, error) {
	for _, line := range slices.Backward(bytes.Split(b, []byte{'\n'})) {
		if len(line) == 0 {
			continue
		}
		t, err := parseTail(line)
		if err != nil && isPartial(line) {
			continue
		}
		return t, err
	}
	return tail{}, nil
}

// isPartial reports whether line could be a truncated record. That includes a line of NUL
// bytes, which a power loss can leave in space that the file system had allocated but not
// yet written.
func isPartial(line []byte) bool {
	return bytes.HasPrefix(line, []byte(`{"v":`)) || len(bytes.Trim(line, "\x00")) == 0
}

// parseTail returns the tail of a file that ends with the given line. It returns
// ErrNotJournal if the line is not a record.
func parseTail(line []byte) (tail, error) {
	var r audit.Record
	if err := json.Unmarshal(line, &r); err != nil || r.V != audit.Version || r.Seq == 0 {
		return tail{}, ErrNotJournal
	}
	return tail{seq: r.Seq, hash: sha256.Sum256(line)}, nil
}
