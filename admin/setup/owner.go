package setup

import (
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
)

// hiddenDirs are the directories that deploy/package/signet.service hides from the service.
var hiddenDirs = []string{"/dev", "/home", "/root", "/run/user", "/tmp", "/var/tmp"}

// Permissions of users who are neither the owner of a file nor in its group. The service may run as
// any user, so the permissions of the owner and the group do not help it.
const (
	othersRead   fs.FileMode = 0o004
	othersSearch fs.FileMode = 0o001 // of a directory: to open files in it
)

// serviceMay reports whether a service is certain to have a permission for a path, whichever user the
// service runs as. All users must have this permission for the path, and the permission to search all
// directories above it. None of these directories may be hidden from the service.
//
// serviceMay checks the path first, and then each directory above it, up to /. The path must be absolute.
// reached is a directory that the service reaches anyway, such as its own: without that, it could not run at
// all. If the path is below it, the check ends there.
func serviceMay(permission fs.FileMode, path, reached string) bool {
	for path != reached && path != "/" {
		info, err := os.Stat(path)
		if err != nil || info.Mode()&permission == 0 || slices.Contains(hiddenDirs, path) {
			return false
		}
		path = filepath.Dir(path)
		permission = othersSearch
	}
	return true
}

// ServiceCanAccess reports whether a service could use dir as its directory. The service could not use a
// directory below /home or /tmp, for example, because these are hidden from it.
func ServiceCanAccess(dir string) bool { return serviceMay(othersSearch, filepath.Dir(dir), "/") }

// Owner is the user who owns a directory.
type Owner struct {
	Name   string // the user's number if the user has no name
	uid    int
	groups []int // the directory's group comes first
}

// OwnerOf returns the owner of a directory, for a process that runs as root and should continue as
// that owner. ok is false if the process does not run as root, because it cannot change its user
// then. ok is also false if root itself owns the directory.
func OwnerOf(dir string) (o Owner, ok bool) {
	info, err := os.Stat(dir)
	if err != nil || os.Geteuid() != 0 {
		return Owner{}, false
	}
	stat, ok := info.Sys().(*syscall.Stat_t)
	if !ok || stat.Uid == 0 {
		return Owner{}, false
	}
	o = Owner{Name: strconv.Itoa(int(stat.Uid)), uid: int(stat.Uid), groups: []int{int(stat.Gid)}}
	if known, err := user.LookupId(o.Name); err == nil {
		o.Name = known.Username
		o.groups = append(o.groups, groupsOf(known)...)
	}
	return o, true
}

// groupsOf returns the numbers of all groups of a user. A service that runs as this user is in all
// of them, and may need one of them to read a file.
func groupsOf(known *user.User) (groups []int) {
	ids, err := known.GroupIds()
	if err != nil {
		return nil
	}
	for _, id := range ids {
		if number, err := strconv.Atoi(id); err == nil {
			groups = append(groups, number)
		}
	}
	return groups
}

// Become changes the user of this process to the owner. The process cannot change back. From then
// on, the files that it writes belong to the owner, and it can only read files that the owner can
// read. Become fails in a container whose processes may not change their user.
func (o Owner) Become() error {
	if err := o.setIDs(); err != nil {
		return fmt.Errorf("going on as the user %d: %w", o.uid, err)
	}
	return nil
}

// setIDs changes the groups first and the user last, because only root may change groups.
func (o Owner) setIDs() error {
	if err := syscall.Setgroups(o.groups); err != nil {
		return err
	}
	if err := syscall.Setgid(o.groups[0]); err != nil {
		return err
	}
	return syscall.Setuid(o.uid)
}
