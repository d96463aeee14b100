package logbuffer

import (
	"io"
	"os"
)

// TakeTurns returns writers for a and b whose lines cannot land inside each other. If a and b
// are the same pipe, socket or file, as after 2>&1, the writers take turns, because the kernel
// interleaves long writes to a full pipe or socket. Otherwise TakeTurns returns a and b, so that
// one cannot stall the other.
//
// In a shared pipe, a slow reader delays a record by only one write of the log. On a shared
// socket, as under journald, the delay can last until the backlog has been read, because Linux
// resumes a blocked write only when most of the socket's buffer is free.
//
// Each writer must be used by one goroutine at a time. After a write that fails within a line,
// its caller must write the rest of that line, because the other writer waits until then.
func TakeTurns(a, b io.Writer) (io.Writer, io.Writer) {
	if !sameFile(a, b) {
		return a, b
	}
	turn := make(chan struct{}, 1)
	return &turnWriter{out: a, turn: turn}, &turnWriter{out: b, turn: turn}
}

func sameFile(a, b io.Writer) bool {
	var infos [2]os.FileInfo
	for i, w := range []io.Writer{a, b} {
		file, ok := w.(interface{ Stat() (os.FileInfo, error) })
		if !ok {
			return false
		}
		var err error
		if infos[i], err = file.Stat(); err != nil {
			return false // a closed file, which cannot be written either
		}
	}
	return os.SameFile(infos[0], infos[1])
}

type turnWriter struct {
	out io.Writer
	// turn is full while it is one writer's turn. Unlike a mutex, a channel always passes the
	// turn to a waiting writer, so a backlog of log lines delays a record by only one write.
	turn    chan struct{}
	midLine bool // the last write ended within a line, so this writer has kept its turn
}

func (w *turnWriter) Write(p []byte) (int, error) {
	if !w.midLine {
		w.turn <- struct{}{}
	}
	n, err := w.out.Write(p)
	if n > 0 {
		w.midLine = p[n-1] != '\n'
	}
	if !w.midLine {
		<-w.turn
	}
	return n, err
}
