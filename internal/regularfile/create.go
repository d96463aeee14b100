package regularfile

import (
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// CreateReadable is like [Replace], but makes the file readable by everyone who can list
// the directory, regardless of the umask. If the caller has permission, it also gives the
// file the directory's owner and group, so that a service can read a file that an operator
// creates with sudo.
func CreateReadable(path string, write func(io.Writer) error) error {
	dir, err := os.Stat(filepath.Dir(path))
	if err != nil {
		return err
	}
	return Replace(path, func(f *os.File) error {
		mode := 0o600 | dir.Mode()&0o044
		if !inheritOwner(f, dir) && mode&0o004 == 0 {
			// The file's group is not the directory's, so deny group read access.
			mode = 0o600
		}
		if err := f.Chmod(mode); err != nil {
			return err
		}
		return writeBuffered(f, write)
	})
}

// inheritOwner gives f the owner and group of dir or, if that fails, only the group. It
// reports whether f now has dir's group.
func inheritOwner(f *os.File, dir fs.FileInfo) bool {
	const unchanged = -1
	owner, ok := dir.Sys().(*syscall.Stat_t)
	return ok && (f.Chown(int(owner.Uid), int(owner.Gid)) == nil || f.Chown(unchanged, int(owner.Gid)) == nil)
}
