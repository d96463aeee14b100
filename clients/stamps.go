package clients

// This file lets a poll skip the files that have not changed, because a directory may have
// thousands.

import (
	"crypto/sha256"
	"time"

	"golang.org/x/sys/unix"

	"signet/internal/jws"
	"signet/internal/regularfile"
)

// A stamp holds the metadata that changes whenever a file or directory does. Unlike the mtime,
// which cp -p restores, no program can choose the ctime. The zero stamp is that of a file that
// cannot be examined.
type stamp struct {
	device, inode      uint64
	size, mtime, ctime int64
}

// A directory is an open directory, in which examining a file costs half as much as by its whole path.
type directory int

const workingDirectory directory = unix.AT_FDCWD

// openDirectory does not fail. Instead, all files in the result have the zero stamp.
func openDirectory(path string) directory {
	fd, err := unix.Open(path, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return -1
	}
	return directory(fd)
}

func (d directory) close() {
	if d >= 0 {
		_ = unix.Close(int(d)) // nothing was written
	}
}

// stamp returns the stamp of a file, following symlinks.
func (d directory) stamp(name string) stamp {
	var s unix.Stat_t
	if unix.Fstatat(int(d), name, &s, 0) != nil {
		return stamp{}
	}
	//nolint:unconvert // the type of Dev depends on the platform
	return stamp{device: uint64(s.Dev), inode: s.Ino, size: s.Size, mtime: s.Mtim.Nano(), ctime: s.Ctim.Nano()}
}

// clockTick is the longest time for which a file system gives all writes the same ctime.
const clockTick = 2 * time.Second

// A watch follows the stamp of one file or directory. The zero watch asks for a read.
type watch struct {
	stamp stamp
	since time.Time // when stamp was first seen
	// reliable is set once the file is read so long after its last change that any further write
	// changes the stamp.
	reliable bool
}

// needsRead reports whether the file may differ from when it was last read, given its current stamp.
// If so, the caller must read it, and reset the watch if that fails.
func (w *watch) needsRead(current stamp, now func() time.Time) bool {
	switch {
	case current != w.stamp || current == stamp{}:
		*w = watch{stamp: current, since: now()}
	case w.reliable:
		return false
	default:
		// The ctime alone would not do, because a file server's clock may be behind.
		limit := now().Add(-clockTick)
		w.reliable = w.since.Before(limit) && current.ctime < limit.UnixNano()
	}
	return true
}

// keySums holds the hash of each key file, keyed by path. A poll examines each file at most once,
// because thousands of clients files may share one. The zero value is ready to use.
type keySums struct{ previous, current map[string]keySum }

type keySum struct {
	watch watch
	sum   [sha256.Size]byte // hash of the contents, or of the read error
}

// startPoll makes read examine the files again, and forgets those that the last poll did not use.
func (s *keySums) startPoll() { s.previous, s.current = s.current, nil }

// read returns the hash of a key file, which it reads only if the stamp calls for it. The stamp
// itself would not do, because a chmod or a rewrite of the same keys changes it too.
func (s *keySums) read(path string, now func() time.Time) [sha256.Size]byte {
	k, ok := s.current[path]
	if ok {
		return k.sum
	}

	k = s.previous[path]
	if k.watch.needsRead(workingDirectory.stamp(path), now) {
		data, err := regularfile.Read(path, jws.MaxKeysSize)
		k.sum = sumOfRead(data, err)
		if err != nil {
			k.watch = watch{}
		}
	}
	if s.current == nil {
		s.current = map[string]keySum{}
	}
	s.current[path] = k
	return k.sum
}
