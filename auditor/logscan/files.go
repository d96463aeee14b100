// Package logscan extracts records from Vault audit logs and Signet issuance record files.
// The files may be gzipped or rotated, and may come from several hosts. Records may be
// interleaved with other programs' output or wrapped by containerd, Docker, syslog or a log
// shipper.
//
// [Open] opens the files, and [Read] returns a [Reader] that merges them chronologically.
// The Reader parses the files in parallel and uses a bounded amount of memory. The
// extracted records are interpreted by package records and package vaultlog.
package logscan

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/klauspost/compress/gzip"

	"signet/internal/humanize"
)

// Stdin is the path that denotes standard input.
const Stdin = "-"

// Source names the files of one log.
type Source struct {
	Paths []string  // at least one, in any order; may include [Stdin]
	Stdin io.Reader // required if Paths includes [Stdin]
	// TempDir is the directory for temporary copies. Standard input and pipes are copied so
	// that they can be read more than once, late lines for sorting, and long lines while they wait. If
	// TempDir is empty, pipes are not copied, and the other copies are written to
	// os.TempDir(). [Files.Close] removes all the copies.
	TempDir string
	// Parts holds, by path, the part to read instead of the whole file. Its lines are numbered from 1.
	Parts map[string]Part
	// Progress, if not nil, is called periodically with the number of bytes read (before
	// decompression) and the total size of the files, which is zero if unknown.
	Progress func(done, total int64)
}

// A Location identifies a line in a file.
type Location struct {
	File string `json:"file"`
	Line int    `json:"line"` // 1-based
}

func (l Location) String() string { return l.File + ":" + strconv.Itoa(l.Line) }

// A Format defines how a log's records are recognized and ordered.
type Format struct {
	// Log is the name of the log, for use in error messages.
	Log string
	// IsRecord reports whether a JSON object is a record. The object may be truncated or
	// have extra members. IsRecord is called for every line, so it must be fast for records
	// that have not been modified.
	IsRecord   func(object []byte) bool
	PositionOf func(record []byte) Position
	// Follows reports whether record is chained to previous. Only numbered records need it.
	Follows func(record, previous []byte) bool
}

// Files holds the files of a log, which may be more than a process can have open. Data that
// is appended to a file after [Open] is ignored.
type Files struct {
	format   Format
	files    []*file // ordered by the time of the first record
	sorted   partStore
	progress func(done, total int64)
}

// A file is either a log file or a sorted part of one (see [Files.sort]).
type file struct {
	name   string
	handle *os.File    // the descriptor that f owns, if any
	data   io.ReaderAt // nil if pipe is set
	size   int64       // -1 if unknown
	pipe   io.Reader   // uncopied pipe or standard input; readable only once
	first  time.Time   // time of the first record, if any
	sorted bool        // no line is late, apart from the moved ones
	moved  lineSet     // lines that are read from sorted parts instead
	// numbered is set if each line starts with its original line number and a space. This
	// is the case for sorted parts and for JSON exports that are converted to lines.
	numbered   bool
	isDocument bool // see [document]
	isPart     bool
	wrappers   map[int64]bool // see [document]
}

// Open opens the files of a log and reads the beginning of each, so that unreadable files
// are reported early. A file that begins out of order is sorted; see also [Files.SortLate].
func Open(source Source, format Format) (*Files, error) {
	fs := &Files{format: format, sorted: partStore{dir: source.TempDir}, progress: source.Progress}
	if len(source.Paths) == 0 {
		return nil, fmt.Errorf("no files specified for %s", format.Log)
	}
	if len(source.Paths) > maxFiles {
		return nil, fmt.Errorf("opening %s: more than %s files; choose a shorter period, or concatenate each day's files", format.Log, humanize.Thousands(maxFiles))
	}

	var errs []error
	seen := map[string]bool{}
	toClose := pathsToClose(source.Paths)
	headBuffer := make([]byte, headLen)
	for _, path := range source.Paths {
		if seen[path] {
			continue
		}
		seen[path] = true

		f := &file{name: path, size: -1}
		if err := fs.add(f, &source, headBuffer); err != nil {
			f.close()
			errs = append(errs, fmt.Errorf("%s: %w", path, err))
		}
		if s, ok := f.data.(*snapshot); ok && toClose[path] {
			f.close()
			s.handle = nil
		}
	}

	if err := errors.Join(errs...); err != nil {
		fs.Close()
		return nil, fmt.Errorf("opening %s: %w", format.Log, err)
	}

	slices.SortStableFunc(fs.files, func(a, b *file) int { return a.first.Compare(b.first) })
	return fs, nil
}

// Close closes the files.
func (fs *Files) Close() {
	for _, f := range fs.files {
		f.close()
	}
	if fs.sorted.handle != nil {
		_ = fs.sorted.handle.Close() // its contents are no longer needed
	}
}

// Size returns the total size of the files in bytes, or zero if any size is unknown.
func (fs *Files) Size() (n int64) {
	for _, f := range fs.files {
		if f.size < 0 {
			return 0
		}
		n += f.size
	}
	return n
}

// add opens f and adds it to the log. If f is not in chronological order, it is sorted.
func (fs *Files) add(f *file, source *Source, headBuffer []byte) error {
	if err := f.open(source); err != nil {
		return err
	}
	inOrder, err := f.readHead(&fs.format, headBuffer)
	if err != nil {
		return err
	}

	fs.files = append(fs.files, f)
	if inOrder {
		return nil
	}

	if f.pipe != nil {
		err = f.spool(f.pipe, source.TempDir)
	}
	if err == nil {
		err = fs.sort(f, new(atomic.Int64), func() error { return nil })
	}
	if err != nil {
		return fmt.Errorf("sorting the file by timestamp: %w", err)
	}
	return nil
}

func (f *file) close() {
	if f.handle != nil {
		_ = f.handle.Close() // read-only
		f.handle = nil
	}
}

func (f *file) open(source *Source) error {
	in := source.Stdin
	if f.name != Stdin {
		handle, err := os.Open(f.name)
		if err != nil {
			return errors.Unwrap(err) // the caller adds the file name
		}
		f.handle = handle

		info, err := handle.Stat()
		if err != nil {
			return err
		}
		if info.IsDir() {
			return errors.New("is a directory; specify the files in it")
		}
		if info.Mode().IsRegular() {
			s := &snapshot{path: f.name, handle: handle, info: info}
			s.checksum, err = s.checksumOfStart(handle)
			f.data, f.size = s, info.Size()
			if part, ok := source.Parts[f.name]; ok && err == nil {
				return f.narrow(part, source.TempDir)
			}
			return err
		}
		in = handle
	}

	if in == nil {
		return errors.New("no standard input is available")
	}

	if source.TempDir == "" {
		f.pipe = in
		return nil
	}
	if err := f.spool(in, source.TempDir); err != nil {
		return fmt.Errorf("copying to a temporary file: %w", err)
	}
	return nil
}

// spool copies the given reader to a temporary file and switches f to reading from that
// copy.
func (f *file) spool(in io.Reader, dir string) error {
	tmp, err := tempFile(dir)
	if err != nil {
		return err
	}
	f.size, err = io.Copy(tmp, in)
	if err != nil {
		return errors.Join(err, tmp.Close())
	}
	f.close() // close the pipe
	f.handle, f.data, f.pipe = tmp, tmp, nil
	return nil
}

// tempFile creates a file in dir, or in os.TempDir() if dir is empty. The file is unlinked
// immediately, so closing it frees its space.
func tempFile(dir string) (*os.File, error) {
	handle, err := os.CreateTemp(dir, "signet-")
	if err != nil {
		return nil, err
	}
	if err := os.Remove(handle.Name()); err != nil {
		return nil, errors.Join(err, handle.Close())
	}
	return handle, nil
}

// unsupportedFormats lists the archive and compression formats that Signet rejects.
var unsupportedFormats = []struct {
	name    string
	magic   string
	offset  int // position of the magic bytes in the file
	command string
}{
	{name: "xz", magic: "\xfd7zXZ\x00", command: "xz -dk"},
	{name: "bzip2", magic: "BZh", command: "bzip2 -dk"},
	{name: "zstd", magic: "\x28\xb5\x2f\xfd", command: "zstd -dk"},
	{name: "zip", magic: "PK\x03\x04", command: "unzip"},
	{name: "tar", magic: "ustar", offset: 257, command: "tar -xf"},
}

// headLen is the number of bytes that Open inspects at the start of each file.
const headLen = 1 << 20

// readHead validates the first headLen bytes of the file and sets f.first. If the records
// in those bytes are in chronological order, the whole file is assumed to be sorted.
func (f *file) readHead(format *Format, buffer []byte) (inOrder bool, err error) {
	head, err := f.peekHead(format, buffer)
	if err != nil {
		return false, err
	}
	if err := f.checkFormat(head); err != nil {
		return false, err
	}
	if isDocument(head, format.IsRecord) {
		f.isDocument, f.numbered = true, true
		head, err = f.peekHead(format, buffer)
		if err != nil {
			return false, err
		}
	}
	return f.inspect(head, format), nil
}

// peekHead returns the first headLen bytes of the file, which it may store in buffer.
func (f *file) peekHead(format *Format, buffer []byte) (head []byte, err error) {
	in, err := f.reader(headLen, new(atomic.Int64), format)
	if err != nil {
		return nil, err
	}

	if f.pipe != nil {
		f.pipe = in          // keep the buffered data for the next reader
		f.isDocument = false // already converted to lines
		head, err = in.Peek(headLen)
	} else {
		var n int
		n, err = io.ReadFull(in, buffer)
		head = buffer[:n]
	}
	if len(head) == 0 && err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	return head, nil // any other error recurs when the whole file is read
}

func (f *file) checkFormat(head []byte) error {
	if bytes.HasPrefix(head, []byte("\xff\xfe")) || bytes.HasPrefix(head, []byte("\xfe\xff")) {
		return errors.New("file is encoded as UTF-16, which PowerShell uses for redirected output; save it as UTF-8")
	}
	for _, format := range unsupportedFormats {
		if len(head) > format.offset && bytes.HasPrefix(head[format.offset:], []byte(format.magic)) {
			return fmt.Errorf("%s files are not supported; extract the file first with `%s %s`", format.name, format.command, f.name)
		}
	}
	return nil
}

// reader returns a reader for the whole file. The reader decompresses gzip data and
// converts a JSON export (see [document]) to lines. The done counter tracks how many raw
// bytes have been read.
func (f *file) reader(readLen int, done *atomic.Int64, format *Format) (*bufio.Reader, error) {
	raw := &countingReader{r: f.pipe, n: done}
	bufferSize := readLen
	if f.pipe == nil {
		raw.r = io.NewSectionReader(f.data, 0, f.size)
		// For a small file, allocating the whole buffer would cost more than reading.
		bufferSize = int(min(int64(bufferSize), f.size))
	}

	in := bufio.NewReaderSize(raw, bufferSize)
	magic, err := in.Peek(2)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	if string(magic) == "\x1f\x8b" { // gzip
		decompressed, err := gzip.NewReader(in)
		if err != nil {
			return nil, fmt.Errorf("decompressing: %w", err)
		}
		in = bufio.NewReaderSize(decompressed, bufferSize)
	}

	if f.isDocument {
		d := &document{in: in, readLen: readLen, isRecord: format.IsRecord, lineNumber: 1, budget: minBudget, isFirst: f.wrappers == nil}
		if d.isFirst {
			f.wrappers = map[int64]bool{}
		}
		d.wrappers = f.wrappers
		in = bufio.NewReaderSize(d, bufferSize)
	}
	return in, nil
}

type countingReader struct {
	r io.Reader
	n *atomic.Int64
}

func (c *countingReader) Read(b []byte) (int, error) {
	n, err := c.r.Read(b)
	c.n.Add(int64(n))
	return n, err
}
