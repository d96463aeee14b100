package logscan

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"sync/atomic"
)

// Stream opens one file of any format, decompresses it if necessary, and passes its contents to
// the callback. Reads fail once ctx is done.
func Stream(ctx context.Context, source Source, path string, read func(*bufio.Reader) error) error {
	f := &file{name: path, size: -1}
	defer f.close()
	source.TempDir = "" // the file is read only once, so a pipe does not need to be copied
	if err := f.stream(ctx, &source, read); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return nil
}

func (f *file) stream(ctx context.Context, source *Source, read func(*bufio.Reader) error) error {
	if err := f.open(source); err != nil {
		return err
	}
	var bytesRead atomic.Int64
	raw, err := f.reader(bufferLen, &bytesRead, &Format{})
	if err != nil {
		return err
	}

	in := bufio.NewReaderSize(&stickyReader{
		r: raw,
		beforeRead: func() error {
			if source.Progress != nil {
				source.Progress(bytesRead.Load(), max(0, f.size))
			}
			return ctx.Err()
		},
	}, bufferLen)

	head, _ := in.Peek(bufferLen) // any error recurs when the callback reads
	if err := f.checkFormat(head); err != nil {
		return err
	}
	return read(in)
}

// A stickyReader keeps returning the first error that it encounters. Otherwise,
// [bufio.Reader.Peek] would consume the error, and later reads would not see it.
type stickyReader struct {
	r          io.Reader
	beforeRead func() error
	err        error
}

func (s *stickyReader) Read(b []byte) (n int, err error) {
	if s.err == nil {
		s.err = s.beforeRead()
	}
	if s.err == nil {
		n, s.err = s.r.Read(b)
	}
	return n, s.err
}
