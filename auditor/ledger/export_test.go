package ledger

import (
	"errors"
	"io"
	"os"
)

var ReplaceDurably = replaceDurably

func (d *Day) Unreadable() bool { return d.unreadable }

// The tests of `signet audit days` cover replaceDurably.
func init() {
	replaceFile = func(path string, write func(io.Writer) error) error {
		_ = os.Remove(path) // ext4 flushes a file that was truncated
		f, err := os.Create(path)
		if err != nil {
			return err
		}
		return errors.Join(write(f), f.Close())
	}
}
