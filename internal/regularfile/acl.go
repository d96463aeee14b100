package regularfile

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io/fs"
	"os"
	"runtime"
	"slices"

	"golang.org/x/sys/unix"
)

// aclAttribute is the extended attribute that holds a file's POSIX ACL.
const aclAttribute = "system.posix_acl_access"

// copyACL gives f the POSIX ACL of the file at path. If that file has none, copyACL removes
// any ACL that f has inherited from its directory.
func copyACL(f *os.File, path string) error {
	if runtime.GOOS != "linux" { // macOS has no POSIX ACLs
		return nil
	}
	want, wantErr := readACL(path)
	got, gotErr := readACL(f.Name())
	if err := errors.Join(wantErr, gotErr); err != nil || bytes.Equal(got, want) {
		return err
	}
	if want == nil {
		return unix.Fremovexattr(int(f.Fd()), aclAttribute)
	}
	return unix.Fsetxattr(int(f.Fd()), aclAttribute, want, 0)
}

// readACL returns nil if the file has no ACL, or if its file system does not support ACLs.
func readACL(path string) ([]byte, error) {
	acl := make([]byte, 64<<10) // XATTR_SIZE_MAX
	n, err := unix.Getxattr(path, aclAttribute, acl)
	if errors.Is(err, unix.ENODATA) || errors.Is(err, errors.ErrUnsupported) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return acl[:n], nil
}

// An aclEntry is an entry of an ACL in the kernel's format (linux/posix_acl_xattr.h).
type aclEntry struct {
	Tag, Permissions uint16
	ID               uint32
}

// sameAccess reports whether the files at a and b have ACLs that grant the same access once
// both files have the given mode. A default ACL usually has execute bits that the mode removes.
// In a user namespace, all unmapped users have the same ID and so compare equal.
func sameAccess(a, b string, mode fs.FileMode) bool {
	entries := effectiveEntries(a, mode)
	return entries != nil && slices.Equal(entries, effectiveEntries(b, mode))
}

// effectiveEntries returns what the file's ACL would grant to named users and to groups if the
// file had the given mode. It omits the other entries, because the mode replaces them. It
// returns nil if the file has no readable ACL.
func effectiveEntries(path string, mode fs.FileMode) []aclEntry {
	const headerSize, entrySize = 4, 8
	const tagOwner, tagMask, tagOther = 0x01, 0x10, 0x20

	acl, err := readACL(path)
	if err != nil || len(acl) < headerSize {
		return nil
	}
	entries := make([]aclEntry, (len(acl)-headerSize)/entrySize)
	if _, err := binary.Decode(acl[headerSize:], binary.LittleEndian, entries); err != nil {
		return nil
	}

	mask := uint16((mode >> 3) & 0o7) // the group's bits
	for i := range entries {
		entries[i].Permissions &= mask
	}
	return slices.DeleteFunc(entries, func(e aclEntry) bool {
		return e.Tag == tagOwner || e.Tag == tagMask || e.Tag == tagOther
	})
}
