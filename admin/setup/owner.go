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

// These are the permission bits for "others". The service can run as any user, so the owner
// and group bits cannot be relied on.
const (
	othersRead   fs.FileMode = 0o004
	othersSearch fs.FileMode = 0o001 // search permission on a directory
)

// worldAccessible reports whether the service would have the given permission on an
// absolute path, regardless of the user that it runs as. This is the case if all users have
// that permission, all users can search every ancestor directory, and neither the path nor
// an ancestor is listed in hiddenDirs.
//
// The check stops at base, a directory that the service must be able to access anyway.
func worldAccessible(permission fs.FileMode, path, base string) bool {
	for path != base && path != "/" {
		info, err := os.Stat(path)
		if err != nil || info.Mode()&permission == 0 || slices.Contains(hiddenDirs, path) {
			return false
		}
		path = filepath.Dir(path)
		permission = othersSearch
	}
	return true
}

// ServiceCanAccess reports whether the systemd service would be able to reach dir. For
// example, directories under /home or /tmp are hidden from the service.
func ServiceCanAccess(dir string) bool { return worldAccessible(othersSearch, filepath.Dir(dir), "/") }

// An Owner is the user who owns a directory.
type Owner struct {
	Name   string // the user name, or the UID if the user has no name
	uid    int
	groups []int // the directory's group comes first
}

// OwnerOf returns the owner of dir, so that a process running as root can drop privileges
// to that user. The ok result is false if the process is not running as root or if root
// owns dir.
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
	if u, err := user.LookupId(o.Name); err == nil {
		o.Name = u.Username
		o.groups = append(o.groups, groupsOf(u)...)
	}
	return o, true
}

// groupsOf returns the IDs of all groups that u belongs to. The service runs with these
// groups too, and may need one of them to read a file.
func groupsOf(u *user.User) (groups []int) {
	ids, err := u.GroupIds()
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

// Become irreversibly switches the process to the user o. From then on, the process creates
// files owned by that user, and can read only what that user can read. Become fails in
// containers that forbid changing the user.
func (o Owner) Become() error {
	if err := o.setIDs(); err != nil {
		return fmt.Errorf("switching to user %d: %w", o.uid, err)
	}
	return nil
}

// setIDs sets the UID last, because only root may change groups.
func (o Owner) setIDs() error {
	if err := syscall.Setgroups(o.groups); err != nil {
		return err
	}
	if err := syscall.Setgid(o.groups[0]); err != nil {
		return err
	}
	return syscall.Setuid(o.uid)
}
