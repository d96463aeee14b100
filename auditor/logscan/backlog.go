package logscan

import (
	"bufio"
	"bytes"
	"io"
	"os"
)

// A backlog holds the records of a line that are yet to be parsed. It can hold them in a temporary
// file, because every open file may be waiting at a long line.
type backlog struct {
	dir     string
	records [][]byte // in memory

	file   *os.File // nil until the first spill
	sizes  []int    // of the records in file
	offset int64    // of the next record in file
}

func (b *backlog) len() int { return len(b.records) + len(b.sizes) }

func (b *backlog) clear() { b.records, b.sizes = nil, nil }

// keep stores the records in memory. It copies them, because their line's buffer will be reused.
func (b *backlog) keep(records [][]byte) {
	for _, record := range records {
		b.records = append(b.records, bytes.Clone(record))
	}
}

// spill stores the records in the temporary file, replacing its contents. It reports whether that
// succeeded. A failure is no error, because the log can still be read, with more memory.
func (b *backlog) spill(records [][]byte) bool {
	if b.file == nil {
		var err error
		if b.file, err = tempFile(b.dir); err != nil {
			return false
		}
	}

	out := bufio.NewWriterSize(io.NewOffsetWriter(b.file, 0), bufferLen)
	sizes := make([]int, len(records))
	for i, record := range records {
		sizes[i], _ = out.Write(record) // Flush returns the error
	}
	if out.Flush() != nil {
		return false
	}
	b.sizes, b.offset = sizes, 0
	return true
}

// pop removes the next record, and returns either its text or its place in the temporary file.
func (b *backlog) pop() (text []byte, spilled *io.SectionReader) {
	if len(b.records) > 0 {
		text = b.records[0]
		b.records[0], b.records = nil, b.records[1:]
		return text, nil
	}

	spilled = io.NewSectionReader(b.file, b.offset, int64(b.sizes[0]))
	b.sizes, b.offset = b.sizes[1:], b.offset+spilled.Size()
	return nil, spilled
}

func (b *backlog) close() {
	if b.file != nil {
		_ = b.file.Close() // its contents are no longer needed
	}
}

// readSpilled returns the text of a record that [backlog.pop] has located.
func readSpilled(spilled *io.SectionReader) ([]byte, error) {
	text := make([]byte, spilled.Size())
	_, err := spilled.ReadAt(text, 0)
	return text, err
}

// A turn lets only one file of a log work on a long line at a time.
type turn struct {
	taken chan struct{} // has a capacity of one, and is shared by the files
	done  <-chan struct{}
	held  bool
}

// take waits for the turn, unless t holds it already or the Reader is closed.
func (t *turn) take() {
	if t.held {
		return
	}
	select {
	case t.taken <- struct{}{}:
		t.held = true
	case <-t.done:
	}
}

func (t *turn) release() {
	if t.held {
		t.held = false
		<-t.taken
	}
}
