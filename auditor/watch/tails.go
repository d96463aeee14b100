package watch

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"hash/crc64"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/klauspost/compress/gzip"

	"signet/auditor/logscan"
)

// A Tail remembers how long one file of a log was at which time. No line arrives before it is
// written, so the lines since a given time lie beyond the file's length at that time, however late
// or disordered they are.
type Tail struct {
	Path     string    `json:"path"`
	Size     int64     `json:"size"` // as stored, so before decompression
	Modified time.Time `json:"modified"`
	// Head is a checksum of the first line. It identifies the file after a rotation, unlike an inode,
	// which a copy or a compressed file does not keep, and which another file may reuse.
	Head   uint64 `json:"head"`
	Length int64  `json:"length"` // of the complete lines
	Marks  []mark `json:"marks"`  // oldest first; never empty
}

type mark struct {
	At     time.Time `json:"at,omitzero"`
	Length int64     `json:"length"`
}

const (
	// firstContext is how much of a current file the first round reads, to understand what follows.
	firstContext = 32 << 20
	// markInterval keeps the state small however frequent the rounds are.
	markInterval = 10 * time.Second
)

// follow returns the tails of the given files. It continues those of old that are the same files,
// and forgets the rest. If first is set, the files' lines count as having arrived long ago.
func follow(old []Tail, paths []string, first bool, now time.Time) ([]Tail, error) {
	byPath := map[string]*Tail{}
	for i := range old {
		byPath[old[i].Path] = &old[i]
	}

	paths = slices.Compact(slices.Sorted(slices.Values(paths)))
	tails, earlier := make([]Tail, len(paths)), make([]*Tail, len(paths))
	for i, path := range paths {
		if err := tails[i].identify(path, byPath[path]); err != nil {
			return nil, err
		}
		if t := byPath[path]; t != nil && t.Head == tails[i].Head {
			earlier[i] = t
			delete(byPath, path)
		}
	}

	moved := map[uint64]*Tail{}
	for _, t := range byPath {
		moved[t.Head] = t
	}
	for i := range tails {
		t := &tails[i]
		if earlier[i] == nil {
			earlier[i] = moved[t.Head]
			delete(moved, t.Head)
		}
		if err := t.measure(earlier[i], first, now); err != nil {
			return nil, fmt.Errorf("reading %s: %w", t.Path, err)
		}
	}
	return tails, nil
}

// identify sets all but t's length and marks. old, which may be nil, had the same path.
func (t *Tail) identify(path string, old *Tail) error {
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	if !info.Mode().IsRegular() {
		return fmt.Errorf("%s is not a regular file", path)
	}

	t.Path, t.Size, t.Modified = path, info.Size(), info.ModTime()
	if old != nil && old.Size == t.Size && old.Modified.Equal(t.Modified) {
		t.Head = old.Head
		return nil
	}
	return t.readText(func(text io.Reader) {
		line, _ := bufio.NewReader(text).ReadSlice('\n') // at most a buffer; a later error is the reconciler's
		t.Head = crc64.Checksum(line, crc64.MakeTable(crc64.ECMA))
	})
}

// measure sets t's length and marks. old, which may be nil, had the same first line.
func (t *Tail) measure(old *Tail, first bool, now time.Time) (err error) {
	switch {
	case old != nil && old.Modified.Equal(t.Modified) && (old.Size == t.Size || old.isCompressed() != t.isCompressed()):
		t.Length = old.Length // gzip and logrotate keep the time
	case !t.isCompressed():
		t.Length, err = endOfLines(t.Path, t.Size)
	case !first: // the file may still be being compressed, so a damaged end is the reconciler's to report
		err = t.readText(func(text io.Reader) { t.Length, _ = io.Copy(io.Discard, text) })
	}
	if err != nil {
		return err
	}

	switch {
	case old != nil && old.Length <= t.Length:
		t.Marks = old.Marks[:old.lastMarkBefore(now)+1] // the clock may have been ahead
	case !first:
		t.Marks = []mark{{}}
	case t.isCompressed() || now.Sub(t.Modified) > longLead:
		t.Marks = []mark{{Length: t.Length}}
	default:
		t.Marks = []mark{{}}
		t.Marks[0].Length, err = endOfLines(t.Path, t.Length-firstContext)
	}

	if last := t.Marks[len(t.Marks)-1]; t.Length > last.Length && now.Sub(last.At) >= markInterval {
		t.Marks = append(slices.Clip(t.Marks), mark{At: now, Length: t.Length})
	}
	t.Marks = t.Marks[t.lastMarkBefore(now.Add(-Reach-longLead)):]
	return err
}

func (t *Tail) isCompressed() bool { return strings.HasSuffix(t.Path, ".gz") }

func (t *Tail) readText(read func(io.Reader)) error {
	f, err := os.Open(t.Path)
	if err != nil {
		return err
	}
	defer f.Close() //nolint:errcheck // read-only

	var text io.Reader = f
	if t.isCompressed() && t.Size > 0 {
		if text, err = gzip.NewReader(f); err != nil {
			return fmt.Errorf("decompressing %s: %w", t.Path, err)
		}
	}
	read(text)
	return nil
}

// endOfLines returns the length of the complete lines in a file's first size bytes.
func endOfLines(path string, size int64) (int64, error) {
	f, err := os.Open(path) //nolint:gosec // G304: the configuration names the files
	if err != nil {
		return 0, err
	}
	defer f.Close() //nolint:errcheck // read-only

	buffer := make([]byte, 16<<10)
	for end := size; end > 0; end -= int64(len(buffer)) {
		start := max(0, end-int64(len(buffer)))
		n, err := f.ReadAt(buffer[:end-start], start)
		if err != nil && !errors.Is(err, io.EOF) {
			return 0, err
		}
		if i := bytes.LastIndexByte(buffer[:n], '\n'); i >= 0 {
			return start + int64(i) + 1, nil
		}
	}
	return 0, nil
}

// lastMarkBefore returns the index of the last mark before the given time, or else of the first.
func (t *Tail) lastMarkBefore(at time.Time) int {
	i, _ := slices.BinarySearchFunc(t.Marks, at, func(m mark, at time.Time) int { return m.At.Compare(at) })
	return max(0, i-1)
}

// Grew returns when a round last found new lines in the file, or zero if none has.
func (t *Tail) Grew() time.Time { return t.Marks[len(t.Marks)-1].At }

// arrivedSince returns the parts of the files that may have arrived since the given time.
func arrivedSince(tails []Tail, since time.Time) logscan.Source {
	source := logscan.Source{Parts: map[string]logscan.Part{}}
	for i := range tails {
		t := &tails[i]
		if from := t.Marks[t.lastMarkBefore(since)].Length; from < t.Length {
			source.Paths = append(source.Paths, t.Path)
			source.Parts[t.Path] = logscan.Part{From: from, To: t.Length, Compressed: t.isCompressed()}
		}
	}
	return source
}
