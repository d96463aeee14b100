// Package logscan reads records out of log files: those of Vault's audit log, and Signet's issuance records. The files may
// be plain or gzip, rotated, and from several machines. Other programs may have written lines between the records, and
// containerd, Docker, syslog or a log shipper may have wrapped each line.
//
// [Open] opens the files, and [Read] returns a [Reader] that merges them in the order of time. The Reader parses on all
// cores, and its memory does not grow with the files. The packages records and vaultlog know what a record means.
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
)

// Stdin is the path that stands for standard input.
const Stdin = "-"

// Source names the files of one log.
type Source struct {
	Paths []string  // at least one, in any order; one may be [Stdin]
	Stdin io.Reader // required if one of the paths is [Stdin]
	// TempDir is the directory for copies of standard input and pipes, so that these can be read more than once; "" =
	// they are not copied. The sorted copies of files that are not in the order of time go there too, or to os.TempDir().
	// All copies vanish when the files are closed.
	TempDir string
	// Progress is called now and then with the number of bytes that were read, packed if the file is, and the size of all
	// files; 0 = unknown. A nil Progress is not called.
	Progress func(done, total int64)
}

// Place is the place of a line.
type Place struct {
	File string `json:"file"`
	Line int    `json:"line"` // from 1
}

func (p Place) String() string { return p.File + ":" + strconv.Itoa(p.Line) }

// Format says how the records of a log are told from other text, and sorted.
type Format struct {
	Log string
	// IsRecord reports whether a JSON object is a record, or the beginning of one that was cut off, whatever other
	// members it has. It is called for each line, so it must be quick for records as their program writes them.
	IsRecord   func(object []byte) bool
	PositionOf func(record []byte) Position
}

// Files are the open files of a log. If a file grows after it was opened, the new part is not read.
type Files struct {
	format   Format
	all      []*file // in the order of their first records
	progress func(done, total int64)
}

// file is an open file, or one of the sorted parts of a file (see [file.sorted]).
type file struct {
	name   string
	handle *os.File  // nil for a standard input that was not copied into a file
	size   int64     // -1 = unknown
	pipe   io.Reader // a pipe or a standard input that was not copied, which can be read only once
	first  time.Time // of the first record; zero if none was found
	// numbered says that each line begins with the number of the line in the original file, and a space. So do those of a
	// sorted part, and those that a document becomes.
	numbered   bool
	isDocument bool // see [document]
	// origins are those of the records in the file from which a sorted part is.
	origins map[string]bool
}

// Open opens all files of a log. It reads the beginning of each, so that a file that cannot be read is an error at once.
// If the records of a file are not in the order of time, Open sorts them into temporary files.
func Open(source Source, format Format) (*Files, error) {
	fs := &Files{format: format, progress: source.Progress}
	if len(source.Paths) == 0 {
		return nil, fmt.Errorf("no file of %s was given", format.Log)
	}
	var problems []error
	for i, path := range source.Paths {
		if slices.Index(source.Paths, path) < i {
			continue // the path was given twice
		}
		parts, err := openFile(path, &source, &format)
		fs.all = append(fs.all, parts...)
		if err != nil {
			problems = append(problems, fmt.Errorf("%s: %w", path, err))
		}
	}
	if err := errors.Join(problems...); err != nil {
		fs.Close()
		return nil, fmt.Errorf("opening %s: %w", format.Log, err)
	}
	slices.SortStableFunc(fs.all, func(a, b *file) int { return a.first.Compare(b.first) })
	return fs, nil
}

// Close closes the files.
func (fs *Files) Close() {
	for _, f := range fs.all {
		f.close()
	}
}

// Size returns the number of bytes in all files; 0 if the size of one is not known.
func (fs *Files) Size() (n int64) {
	for _, f := range fs.all {
		if f.size < 0 {
			return 0
		}
		n += f.size
	}
	return n
}

// openFile returns the file, or its sorted parts. The caller closes them, also after an error.
func openFile(path string, source *Source, format *Format) ([]*file, error) {
	f := &file{name: path, size: -1}
	if err := f.open(source); err != nil {
		return []*file{f}, err
	}
	isSorted, err := f.readHead(format)
	if err != nil {
		return []*file{f}, err
	}
	if isSorted {
		return []*file{f}, nil
	}
	defer f.close() // its sorted parts take its place
	parts, err := f.sorted(source.TempDir, format)
	if err != nil {
		return parts, fmt.Errorf("sorting a copy by time: %w", err)
	}
	return parts, nil
}

func (f *file) close() {
	if f.handle != nil {
		_ = f.handle.Close() // it was only read
	}
}

func (f *file) open(source *Source) error {
	in := source.Stdin
	if f.name != Stdin {
		handle, err := os.Open(f.name)
		if err != nil {
			return errors.Unwrap(err) // the caller names the file
		}
		f.handle = handle
		info, err := handle.Stat()
		if err != nil {
			return err
		}
		if info.IsDir() {
			return errors.New("it is a directory: name the files in it")
		}
		if info.Mode().IsRegular() {
			f.size = info.Size()
			return nil
		}
		in = handle
	}
	if in == nil {
		return errors.New("there is no standard input")
	}
	if source.TempDir == "" {
		f.pipe = in
		return nil
	}
	if err := f.keepCopy(in, source.TempDir); err != nil {
		return fmt.Errorf("keeping a copy: %w", err)
	}
	return nil
}

// keepCopy copies a pipe or the standard input into a temporary file, which takes its place.
func (f *file) keepCopy(in io.Reader, dir string) error {
	copied, err := tempFile(dir)
	if err != nil {
		return err
	}
	f.size, err = io.Copy(copied, in)
	if err != nil {
		return errors.Join(err, copied.Close())
	}
	f.close() // the pipe
	f.handle = copied
	return nil
}

// tempFile creates a file in dir; "" = in os.TempDir(). The file's name is removed at once, so that its space is free again
// as soon as the file is closed.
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

// packings are the formats of packed files that Signet does not read.
var packings = []struct {
	name   string
	magic  string
	offset int // of magic in the file
	unpack string
}{
	{name: "xz", magic: "\xfd7zXZ\x00", unpack: "xz -dk"},
	{name: "bzip2", magic: "BZh", unpack: "bzip2 -dk"},
	{name: "zstd", magic: "\x28\xb5\x2f\xfd", unpack: "zstd -dk"},
	{name: "zip", magic: "PK\x03\x04", unpack: "unzip"},
	{name: "tar", magic: "ustar", offset: 257, unpack: "tar -xf"},
}

// headLen is the length of the beginning of a file that is read when it is opened.
const headLen = 1 << 20

// readHead checks the beginning of the file, and sets f.first. isSorted reports whether the first records are in the
// order of time; the others are taken to be so too.
func (f *file) readHead(format *Format) (isSorted bool, err error) {
	head, err := f.peekHead(format)
	if err != nil {
		return false, err
	}
	if err := f.checkFormat(head); err != nil {
		return false, err
	}
	if isDocument(head, format.IsRecord) {
		f.isDocument, f.numbered = true, true
		head, err = f.peekHead(format)
		if err != nil {
			return false, err
		}
	}
	f.first, isSorted = f.orderOf(head, format)
	return isSorted, nil
}

func (f *file) peekHead(format *Format) ([]byte, error) {
	in, err := f.reader(headLen, new(atomic.Int64), format)
	if err != nil {
		return nil, err
	}
	if f.pipe != nil {
		f.pipe = in          // holds the bytes of the head, so that a later reader gets them too
		f.isDocument = false // in has turned it into lines
	}
	head, err := in.Peek(headLen)
	if len(head) == 0 && err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	return head, nil // an error behind the first bytes comes again when the whole file is read
}

func (f *file) checkFormat(head []byte) error {
	if bytes.HasPrefix(head, []byte("\xff\xfe")) || bytes.HasPrefix(head, []byte("\xfe\xff")) {
		return errors.New("it is UTF-16, as PowerShell writes files: save it as UTF-8")
	}
	for _, p := range packings {
		if len(head) > p.offset && bytes.HasPrefix(head[p.offset:], []byte(p.magic)) {
			return fmt.Errorf("it is packed by %s: unpack it first, with %s %s", p.name, p.unpack, f.name)
		}
	}
	return nil
}

// reader returns a reader of the whole file, which unpacks gzip, and turns a [document] into lines. It adds the number of
// bytes that it reads from the file, before they are unpacked, to done.
func (f *file) reader(buffer int, done *atomic.Int64, format *Format) (*bufio.Reader, error) {
	raw := &countingReader{r: f.pipe, n: done}
	if f.pipe == nil {
		raw.r = io.NewSectionReader(f.handle, 0, f.size)
	}
	in := bufio.NewReaderSize(raw, buffer)
	magic, err := in.Peek(2)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	if string(magic) == "\x1f\x8b" { // gzip
		unpacked, err := gzip.NewReader(in)
		if err != nil {
			return nil, fmt.Errorf("unpacking: %w", err)
		}
		in = bufio.NewReaderSize(unpacked, buffer)
	}
	if f.isDocument {
		in = bufio.NewReaderSize(&document{in: in, isRecord: format.IsRecord, number: 1}, buffer)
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
