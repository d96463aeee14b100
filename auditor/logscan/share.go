package logscan

// A share is the memory with which a file is read. A file holds its buffer, the Reader's chunk, the
// ready ones and one more, and each chunk can have four times the size of the buffer. That comes to
// 7 MiB for a large share, so only the first few open files get one.
type share[T any] struct {
	bufferLen int // also the size at which a chunk is full
	maxReady  int // how many chunks wait for the Reader
	maxLines  int // in a chunk

	free chan *chunk[T] // consumed chunks, for reuse by the files with this share
}

// maxLargeShares is enough for the nodes of a Vault cluster, whose lines are the longest.
const maxLargeShares = 8

// largeShare does not depend on the number of cores, so neither does memory use. More ready chunks
// would not help, because one goroutine has to decompress them all.
func largeShare[T any]() *share[T] {
	return &share[T]{bufferLen: bufferLen, maxReady: 4, maxLines: 128, free: make(chan *chunk[T], 16)}
}

// smallShare needs no ready chunks, because that many files keep the cores busy.
func smallShare[T any]() *share[T] {
	return &share[T]{bufferLen: 8 << 10, maxLines: 16, free: make(chan *chunk[T], 16)}
}

// longChunk returns the size above which a chunk is neither reused nor followed by another before it
// has been consumed. A longer line is read by one file at a time, and waits in the file's [backlog].
func (s *share[T]) longChunk() int { return 4 * s.bufferLen }
