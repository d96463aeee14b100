// Package regularfile reads and atomically replaces small, operator-supplied files. It
// reads only regular files, because os.ReadFile can block forever on a named pipe and would
// never reach the end of a device such as /dev/zero.
package regularfile

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// Read returns up to limit+1 bytes of the file at path, following symlinks. The extra byte
// lets the caller detect and report an oversized file.
func Read(path string, limit int64) ([]byte, error) {
	// With O_NONBLOCK, opening a named pipe does not wait for a writer.
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0) //nolint:gosec // G304: the operator names the file
	if err != nil {
		return nil, err
	}
	data, err := read(f, limit)
	return data, errors.Join(err, f.Close())
}

func read(f *os.File, limit int64) ([]byte, error) {
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() {
		return nil, fmt.Errorf("%s is %s, not a regular file", f.Name(), describeFileType(info.Mode()))
	}
	return io.ReadAll(io.LimitReader(f, limit+1))
}

// describeFileType describes a non-regular file for an error message.
func describeFileType(mode fs.FileMode) string {
	switch {
	case mode.IsDir():
		return "a directory"
	case mode&fs.ModeNamedPipe != 0:
		return "a named pipe"
	case mode&fs.ModeDevice != 0:
		return "a device"
	default:
		return "a special file"
	}
}

// Replace atomically creates or replaces the file at path. It calls write to fill a temporary
// file, which it then renames. The new file has mode 0600 unless write changes the mode.
func Replace(path string, write func(*os.File) error) error {
	f, err := createTemp(path)
	if err != nil {
		return err
	}
	if err := writeAndClose(f, write); err != nil {
		return errors.Join(err, os.Remove(f.Name()))
	}
	if err := rename(f.Name(), path); err != nil {
		return errors.Join(err, os.Remove(f.Name()))
	}
	return nil
}

// createTemp creates a temporary file in path's directory.
func createTemp(path string) (*os.File, error) {
	dir := filepath.Dir(path)
	f, err := os.CreateTemp(dir, "."+filepath.Base(path)+".*")
	if pathErr, ok := errors.AsType[*fs.PathError](err); ok {
		// Report the directory, because the temporary file's name would mean nothing to the
		// operator.
		return nil, &fs.PathError{Op: "creating a file in", Path: dir, Err: pathErr.Err}
	}
	return f, err
}

// writeAndClose calls write, then syncs and closes f.
func writeAndClose(f *os.File, write func(*os.File) error) error {
	if err := write(f); err != nil {
		return errors.Join(err, f.Close())
	}
	if err := f.Sync(); err != nil {
		return errors.Join(err, f.Close())
	}
	return f.Close()
}

func rename(from, to string) error {
	err := os.Rename(from, to)
	if errors.Is(err, syscall.EBUSY) {
		// rename(2) returns EBUSY if the target is a mount point, such as a file that is
		// bind-mounted into a container.
		return fmt.Errorf("%s is a mount point and cannot be replaced: mount its directory instead", to)
	}
	return err
}
