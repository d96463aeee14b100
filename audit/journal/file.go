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
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"signet/audit"
)

// Fsync says when records must be on disk. The values are those of Redis's appendfsync.
type Fsync string

// The values. With each of them, no record is lost if only the process dies. If the machine dies,
// the records that are not on disk are lost. Then `signet audit reconcile` reports the signatures
// of these records as undeclared.
const (
	Always      Fsync = "always"   // before Vault is asked. Batches share one fsync
	EverySecond Fsync = "everysec" // at most a second later
	Never       Fsync = "no"       // when the operating system decides
)

// file appends records to the file at a path. If somebody renames that file, it creates a new file
// at the path, at most a second later. Only one goroutine may call Write.
type file struct {
	path string
	now  func() time.Time
	log  func(msg string, args ...any)

	inRecord bool        // the last write ended within a record, whose rest comes next
	checked  time.Time   // when Write last checked that the path still names this file
	checkNow atomic.Bool // makes the next Write check that, even if the last check was just now

	f       *os.File     // Write replaces it after a rename, and holds syncing meanwhile
	written atomic.Int64 // how many bytes were written since the start, to all files

	// syncing is held during an fsync, and guards the two fields below.
	syncing sync.Mutex
	// synced is the value that written had at the last fsync that succeeded. The bytes from doubtful to
	// synced are on disk.
	synced int64
	// doubtful is the value that written had at the last fsync that failed. The bytes up to doubtful may not
	// be on disk, even if a later fsync succeeded.
	doubtful int64
}

var errLocked = errors.New("another process writes to it: give each replica a file of its own")

// openFile opens or creates the file, and finds its last record.
func openFile(cfg Config) (*file, tail, error) {
	f, err := openLocked(cfg.File)
	// A process that was just killed may still hold the lock when its supervisor starts the next
	// process. So openFile tries again, by default for 3 seconds.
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
	return &file{path: cfg.File, now: cfg.Now, log: cfg.Logger.Warn, checked: cfg.Now(), f: f}, last, nil
}

// ErrNotRegular means that the path leads to a device, a pipe, a socket or a directory. The end of the records
// could not be read there.
var ErrNotRegular = errors.New("it is not a regular file")

// openRegular opens a file. It returns an ErrNotRegular if something else than a regular file is at the path.
func openRegular(path string, flags int) (*os.File, error) {
	info, err := os.Stat(path) // if there is nothing, the file may be made; opening it shows every other error
	if err == nil && !info.Mode().IsRegular() {
		return nil, fmt.Errorf("%s: %w", path, ErrNotRegular)
	}
	return os.OpenFile(path, flags|syscall.O_NONBLOCK, 0o600) //nolint:gosec // G304: the operator names it. Non-blocking, not to hang on a FIFO
}

// openLocked opens or creates a file, and locks it for this process.
func openLocked(path string) (*os.File, error) {
	f, err := openRegular(path, os.O_RDWR|os.O_APPEND|os.O_CREATE)
	if err != nil {
		return nil, err
	}
	if syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) != nil {
		return nil, errors.Join(fmt.Errorf("%s: %w", path, errLocked), f.Close())
	}
	return f, nil
}

// Write appends b to the file. At most once a second, it first checks whether the file was renamed. After a
// write that ended within a record, as on a full disk, it does not: the rest belongs into the same file.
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

// checkPath calls followPath, unless it has done so within the last second.
func (f *file) checkPath() error {
	now := f.now()
	wasSetBack := now.Before(f.checked) // the clock
	isDue := now.Sub(f.checked) >= time.Second || wasSetBack
	if f.checkNow.Swap(false) || isDue {
		f.checked = now
		return f.followPath()
	}
	return nil
}

// followPath opens the path again if another file is there, or none. If that fails, Write continues
// with the old file. But if the old file was deleted, its records would be lost, so followPath
// returns an error.
func (f *file) followPath() error {
	own, err := f.f.Stat()
	if err != nil {
		return err
	}
	named, err := os.Stat(f.path)
	if err == nil && os.SameFile(own, named) {
		return nil
	}
	err = f.reopen()
	if err == nil {
		return nil
	}
	stat, ok := own.Sys().(*syscall.Stat_t)
	isDeleted := ok && stat.Nlink == 0 // no path leads to the file any more
	if isDeleted {
		return fmt.Errorf("the file was deleted: %w", err)
	}
	f.log("the file of the issuance records was renamed, and no new one can be opened: the old one is written on", "error", err)
	return nil
}

// reopen opens or creates the file that is now at the path, and writes to it from then on. It calls
// fsync for the old file, and closes it.
func (f *file) reopen() error {
	next, err := openLocked(f.path)
	if err != nil {
		return err
	}
	f.syncing.Lock()
	defer f.syncing.Unlock()
	written := f.written.Load()
	if err := errors.Join(f.f.Sync(), f.f.Close()); err != nil {
		f.doubtful = written
		f.log("the last records of the renamed file may not be on disk", "error", err)
	}
	f.f = next
	f.synced = written // the next fsync is for the new file, which has no bytes yet
	return nil
}

// sync returns nil when the first upTo written bytes are on disk. Callers that wait at the same
// time share one fsync. If that fails, sync must return an error to all of them. It cannot try
// again: the kernel reports an error only once, and the next fsync would succeed although the bytes
// are not on disk.
func (f *file) sync(upTo int64) error {
	f.syncing.Lock()
	defer f.syncing.Unlock()
	if upTo <= f.doubtful {
		return notOnDisk(errors.New("an fsync that others waited for as well has failed"))
	}
	written := f.written.Load()         // read before the fsync, which may miss bytes that are written meanwhile
	if f.synced >= min(upTo, written) { // upTo may stand for everything, which is more than was written
		return nil
	}
	if err := f.f.Sync(); err != nil {
		f.doubtful = written
		return notOnDisk(err)
	}
	f.synced = written
	return nil
}

// everything is the argument of [file.sync] for all bytes that were written. After a failure, it makes sync
// try again: only the bytes that are written from then on can be known to be on disk.
const everything = math.MaxInt64

func notOnDisk(err error) error { return fmt.Errorf("%w: not on disk: %w", ErrNotWritten, err) }

func (f *file) close() error {
	err := f.sync(everything)
	f.syncing.Lock()
	defer f.syncing.Unlock()
	return errors.Join(err, f.f.Close())
}

// tail describes the end of a file of records.
type tail struct {
	seq          uint64     // the number of the last record; 0 = the file has none
	hash         audit.Hash // of the last record
	torn         int        // the length of the half record at the end, whose writer died; 0 = there is none
	unterminated bool       // the last line has no newline; it may be half a record or a whole one
}

// maxLine is more than the length of any record. The longest inputs have about 8 KiB: the custom claims
// of a token have at most 4 KiB, and are encoded in base64 twice.
const maxLine = 1 << 20

// ErrNotJournal means that the file belongs to another program, so no records are written to it.
var ErrNotJournal = errors.New("it does not end in an issuance record: move it away, or name another file")

// CheckFile returns an [ErrNotRegular] or an [ErrNotJournal] if [Open] would refuse the file at path because of what
// it is, or of its text. Other errors mean that the file could not be read. CheckFile changes nothing, and a
// replica may be writing to the file.
func CheckFile(path string) error {
	f, err := openRegular(path, os.O_RDONLY)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }() // it was only read
	if _, err := readTail(f); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return nil
}

// readTail finds the last record of a file. Half a record may follow it, if a process or the
// machine died during a write. If the file ends in anything else, it belongs to another program,
// and readTail returns ErrNotJournal.
func readTail(f *os.File) (tail, error) {
	info, err := f.Stat()
	if err != nil || info.Size() == 0 {
		return tail{}, err
	}
	from := max(0, info.Size()-2*maxLine) // enough for a whole record, and half a record behind it
	b := make([]byte, info.Size()-from)
	if _, err := f.ReadAt(b, from); err != nil && !errors.Is(err, io.EOF) {
		return tail{}, fmt.Errorf("reading its end: %w", err)
	}
	lastNewline := bytes.LastIndexByte(b, '\n') + 1
	whole, rest := b[:lastNewline], b[lastNewline:]
	if t, err := tailOf(rest); err == nil { // a whole record that only lacks its newline
		t.unterminated = true
		return t, nil
	}
	if len(whole) == 0 { // there is only one line, or the last line is longer than any record
		isTooLong := from > 0
		if isTooLong || !halfWritten(rest) {
			return tail{}, ErrNotJournal
		}
	}
	t, err := lastRecord(whole)
	t.torn = len(rest)
	t.unterminated = len(rest) > 0
	return t, err
}

// lastRecord finds the last record in a text of whole lines. It skips half records. There may be
// several of them, because a process can die while it writes its start record behind another half
// record.
func lastRecord(b []byte) (tail, error) {
	for _, line := range slices.Backward(bytes.Split(b, []byte{'\n'})) {
		if len(line) == 0 {
			continue
		}
		t, err := tailOf(line)
		if err != nil && halfWritten(line) {
			continue
		}
		return t, err
	}
	return tail{}, nil
}

// halfWritten reports whether a line may be half a record, or a record that was lost with the
// power: then the file has NUL bytes, because the file system had reserved the space but not yet
// written to it.
func halfWritten(line []byte) bool {
	return bytes.HasPrefix(line, []byte(`{"v":`)) || len(bytes.Trim(line, "\x00")) == 0
}

// tailOf returns the tail of a file whose last line is this record, or ErrNotJournal if the line is no
// record.
func tailOf(line []byte) (tail, error) {
	var r audit.Record
	if err := json.Unmarshal(line, &r); err != nil || r.V != audit.Version || r.Seq == 0 {
		return tail{}, ErrNotJournal
	}
	return tail{seq: r.Seq, hash: sha256.Sum256(line)}, nil
}
