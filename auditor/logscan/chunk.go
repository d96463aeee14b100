package logscan

import (
	"cmp"
	"fmt"
	"io"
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

// An item is a line and the Parser's results for it.
type item[T any] struct {
	line  Line
	value T
	kept  bool // whether the value field is valid
	at    time.Time
	// spilled is set for a long record that waits on disk. Its text and value are then unset until
	// [Reader.restore].
	spilled *io.SectionReader
}

// readAhead sends the chunks of s to the Reader, and parses each in a goroutine of its own.
func (r *Reader[T]) readAhead(s *stream[T]) {
	var parsers sync.WaitGroup
	defer parsers.Wait()
	defer s.pending.close()

	for ended := false; !ended && r.ctx.Err() == nil; {
		var c *chunk[T]
		select {
		case c = <-s.share.free:
		default:
			c = &chunk[T]{}
		}
		s.fill(c)
		ended = c.isLast
		consumed := c.consumed

		c.parsing.Add(1)
		parsers.Go(func() { r.parseChunk(c) })
		if s.turn.held {
			c.parsing.Wait()
			s.turn.release()
		}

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

func (r *Reader[T]) parseChunk(c *chunk[T]) {
	defer c.parsing.Done()
	for i := range c.items {
		it := &c.items[i]
		it.at, it.kept = r.parse(&it.line, &it.value)
		if it.spilled != nil {
			it.line.Text, it.value = nil, *new(T)
		}
	}
}

// restore reads and parses the item again if it has been waiting on disk.
func (r *Reader[T]) restore(it *item[T]) (err error) {
	if it.spilled == nil {
		return nil
	}
	if it.line.Text, err = readSpilled(it.spilled); err != nil {
		return cmp.Or(r.ctx.Err(), fmt.Errorf("%s: reading the line's temporary copy: %w", it.line.Location, err))
	}
	r.parse(&it.line, &it.value)
	return nil
}

// fill replaces the contents of c with the next lines of the file.
func (s *stream[T]) fill(c *chunk[T]) {
	c.text, c.items, c.isLast = c.text[:0], c.items[:0], false
	size := 0 // of the records, which c.text lacks if they were unwrapped or joined
	for len(c.items) < s.share.maxLines && max(len(c.text), size) < s.share.bufferLen && !c.isLast {
		if it, ok := s.nextItem(c); ok {
			size += len(it.line.Text)
			if hasTooManyValues(it.line.Text) {
				it.line.Text, it.line.Loss, it.spilled = nil, lossTooWide, nil
			}
			c.items = append(c.items, it)
		}
		c.isLast = s.err != nil && s.pending.len() == 0
	}
	if max(cap(c.text), size) > s.share.longChunk() {
		c.consumed = make(chan struct{})
	}
}

// recycle offers a consumed chunk for reuse by any file with this share.
func (s *share[T]) recycle(c *chunk[T]) {
	clear(c.items) // they may refer to unwrapped copies of their lines
	if c.consumed != nil {
		close(c.consumed)
		return
	}
	select {
	case s.free <- c:
	default:
	}
}
