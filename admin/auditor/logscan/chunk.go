package logscan

import (
	"sync"
	"time"
)

// A chunk holds consecutive lines of a file. Goroutines exchange chunks, because handing over
// each line would cost more than parsing it.
type chunk[T any] struct {
	text    []byte // the memory of the lines
	items   []item[T]
	isLast  bool           // whether this is the last chunk of the file
	parsing sync.WaitGroup // done once the items hold the Parser's results
	// consumed is set if the chunk has a long line. It is closed once the Reader is done with it.
	consumed chan struct{}
}

// longChunk is the size above which a chunk is neither reused nor followed by another before it has
// been consumed. Each file thus has only one long line in memory.
const longChunk = 4 * bufferLen

// An item is a line and the Parser's results for it.
type item[T any] struct {
	line  Line
	value T
	kept  bool // whether the value field is valid
	at    time.Time
}

// maxReady is how many chunks of a file wait for the Reader. It does not depend on the number of
// cores, so neither does memory use. More would not help, because one goroutine has to decompress
// them all.
const maxReady = 4

// linesPerChunk returns the length of chunks. It falls as more files are read at once, which
// limits memory use.
func linesPerChunk(files int) int { return min(max(512/files, 16), 128) }

// readAhead sends the chunks of s to the Reader, and parses each in a goroutine of its own.
func (r *Reader[T]) readAhead(s *stream[T]) {
	var parsers sync.WaitGroup
	defer parsers.Wait()

	for ended := false; !ended && r.ctx.Err() == nil; {
		var c *chunk[T]
		select {
		case c = <-r.free:
		default:
			c = &chunk[T]{}
		}
		s.fill(c, linesPerChunk(int(r.streams.Load())))
		ended = c.isLast
		consumed := c.consumed

		c.parsing.Add(1)
		parsers.Go(func() {
			defer c.parsing.Done()
			for i := range c.items {
				it := &c.items[i]
				it.at, it.kept = r.parse(&it.line, &it.value)
			}
		})

		select {
		case s.ready <- c:
		case <-r.ctx.Done():
		}
		if consumed != nil {
			select {
			case <-consumed:
			case <-r.ctx.Done():
			}
		}
	}
}

// fill replaces the contents of c with the next lines of the file.
func (s *stream[T]) fill(c *chunk[T], maxLines int) {
	c.text, c.items, c.isLast = c.text[:0], c.items[:0], false
	size := 0 // of the records, which c.text lacks if they were unwrapped or joined
	for len(c.items) < maxLines && max(len(c.text), size) < bufferLen && !c.isLast {
		if l, ok := s.nextLine(c); ok {
			c.items = append(c.items, item[T]{line: l})
			size += len(l.Text)
		}
		c.isLast = s.err != nil && len(s.pending) == 0
	}
	if max(cap(c.text), size) > longChunk {
		c.consumed = make(chan struct{})
	}
}

// recycle offers a consumed chunk for reuse by any file.
func (r *Reader[T]) recycle(c *chunk[T]) {
	clear(c.items) // they may refer to unwrapped copies of their lines
	if c.consumed != nil {
		close(c.consumed)
		return
	}
	select {
	case r.free <- c:
	default:
	}
}
