package logscan

import (
	"io"

	"github.com/klauspost/compress/gzip"
)

// A Part is a range of whole lines in a regular file.
type Part struct {
	From, To   int64 // byte offsets
	Compressed bool  // the file is gzipped, and the offsets refer to its text
}

// narrow makes f hold only p. If f is compressed, it copies p to dir.
func (f *file) narrow(p Part, dir string) error {
	if !p.Compressed {
		if p.To > f.size {
			return errChanged
		}
		f.data, f.size = io.NewSectionReader(f.data, p.From, p.To-p.From), p.To-p.From
		return nil
	}

	text, err := gzip.NewReader(io.NewSectionReader(f.data, 0, f.size))
	if err != nil {
		return err
	}
	if _, err := io.CopyN(io.Discard, text, p.From); err != nil {
		return err
	}
	return f.spool(io.LimitReader(text, p.To-p.From), dir)
}
