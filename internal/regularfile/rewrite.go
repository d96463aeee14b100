package regularfile

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// Rewrite writes a new file, and puts it in place of the older one only after everything was
// written. So a failure never leaves a half-written file. The new file gets the owner and the mode
// of the older one. If there was none, only the owner can read the new file.
//
// If path is a pipe, a device or another file that is not regular, Rewrite writes into it.
func Rewrite(path string, write func(io.Writer) error) error {
	older, err := os.Stat(path)
	isThere := err == nil
	isPipeOrDevice := isThere && !older.Mode().IsRegular() && !older.IsDir()
	if isPipeOrDevice {
		f, err := os.OpenFile(path, os.O_WRONLY, 0) //nolint:gosec // G304: the user names the file
		if err != nil {
			return err
		}
		writeErr := writeBuffered(f, write)
		closeErr := f.Close()
		return errors.Join(writeErr, closeErr)
	}
	return Replace(path, func(f *os.File) error {
		if isThere {
			if err := CopyOwnerAndMode(f, older); err != nil {
				return err
			}
		}
		return writeBuffered(f, write)
	})
}

// CopyOwnerAndMode gives f the owner, group and mode of an older file, so that the same users can
// read f.
func CopyOwnerAndMode(f *os.File, older fs.FileInfo) error {
	owner, ok := older.Sys().(*syscall.Stat_t)
	if ok && (int(owner.Uid) != os.Getuid() || int(owner.Gid) != os.Getgid()) {
		if err := f.Chown(int(owner.Uid), int(owner.Gid)); err != nil {
			return fmt.Errorf("%w: run this as the file's owner, in its group, or as root", err)
		}
	}
	return f.Chmod(older.Mode().Perm())
}

func writeBuffered(f io.Writer, write func(io.Writer) error) error {
	out := bufio.NewWriter(f)
	if err := write(out); err != nil {
		return err
	}
	return out.Flush()
}

// WithReadOnlyHint adds the remedy to the error of a write to path, if the file system is read-only. The systemd
// units of the packages make it so everywhere but below /var/lib/signet and /var/log/signet.
func WithReadOnlyHint(path string, err error) error {
	if !errors.Is(err, syscall.EROFS) {
		return err
	}
	return fmt.Errorf("%w; under systemd, make %[2]s for the service's user, and let the service write there: `systemctl edit signet`, with the lines [Service] and ReadWritePaths=%[2]s",
		err, filepath.Dir(path))
}

// FollowLinks returns the path to which a symbolic link leads, and any other path as it is. With it, [Rewrite]
// replaces the file and not the link. Unlike filepath.EvalSymlinks, FollowLinks accepts a link to a file that does
// not exist yet.
func FollowLinks(path string) string {
	const mostLinks = 40 // Linux gives up after 40 links, too
	for range mostLinks {
		target, err := os.Readlink(path)
		if err != nil {
			return path
		}
		path = Resolve(path, target)
	}
	return path
}

// Resolve returns what a path means that stands in a file: a relative one begins at the file's directory. "" stays "".
func Resolve(file, path string) string {
	if path == "" || filepath.IsAbs(path) {
		return path
	}
	return filepath.Join(filepath.Dir(file), path)
}

// CopyOwner gives the file at path the owner and the group of another file. Only root can do
// that; for other users, CopyOwner does nothing.
func CopyOwner(path, from string) {
	if os.Geteuid() != 0 {
		return
	}
	info, err := os.Stat(from)
	if err != nil {
		return
	}
	if owner, ok := info.Sys().(*syscall.Stat_t); ok {
		_ = os.Lchown(path, int(owner.Uid), int(owner.Gid)) // the file is of use all the same
	}
}
