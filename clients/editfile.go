package clients

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"signet/internal/regularfile"
	"signet/internal/strictyaml"
)

// EditFile changes the text of the clients file at path, or makes the file. It replaces the file as a whole, so
// that no replica reads a half-written file. If edit returns an error, the file stays.
func EditFile(path string, edit func(path, text string) (string, error)) error {
	dir, err := os.Open(filepath.Dir(path))
	if err != nil {
		return fmt.Errorf("writing the clients: %w", err)
	}
	defer func() { _ = dir.Close() }() // releases the lock
	// The lock keeps other processes from editing files in the directory. A lock on the clients file itself would not
	// help: this process replaces the file, and another one could lock the new file at once.
	if err := syscall.Flock(int(dir.Fd()), syscall.LOCK_EX); err != nil {
		return fmt.Errorf("writing the clients: %w", err)
	}
	before, err := regularfile.Read(path, strictyaml.MaxSize) // empty if there is no file yet
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("reading the clients: %w", err)
	}
	text, err := edit(path, string(before))
	if err != nil {
		return fmt.Errorf("%s stays as it is: %w", path, err)
	}
	if text == string(before) {
		return nil
	}
	err = regularfile.Rewrite(path, func(out io.Writer) error {
		_, err := io.WriteString(out, text)
		return err
	})
	if err != nil {
		return fmt.Errorf("writing the clients: %w", err)
	}
	return nil
}

// FindDuplicate returns the path of another clients file, in the same directory as path, that has a client
// with this id; "" if there is none. A caller that adds the client to the file at path can then warn its
// user, because two different entries for one client conflict.
//
// If the directory has other YAML files than clients files, such as signet.yaml, Namesake returns "".
// The service does not read such a directory as a whole, so its files cannot conflict.
func FindDuplicate(path, id string) (string, error) {
	dir := filepath.Dir(path)
	entries, err := os.ReadDir(dir)
	if err != nil {
		return "", fmt.Errorf("looking at the files beside %s: %w", path, err)
	}
	found := ""
	for _, e := range entries {
		other := filepath.Join(dir, e.Name())
		if !isClientsFile(e.Name()) || other == filepath.Clean(path) {
			continue
		}
		data, err := read(other)
		if err != nil {
			continue // the service reports the error
		}
		doc := strictyaml.Parse(data)
		if !doc.Parsed() {
			continue
		}
		root := doc.Root()
		hasClientList := root.Has("clients") && !root.IsMap("clients") // in signet.yaml, clients is a mapping
		if !hasClientList && !root.Has("issuers") {
			return "", nil // other is not a clients file
		}
		hasID := func(client *strictyaml.Map) bool { return client.String("id", "") == id }
		if slices.ContainsFunc(root.Maps("clients"), hasID) {
			found = other
		}
	}
	return found, nil
}
