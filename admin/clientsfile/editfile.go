package clientsfile

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"signet/clients"
	"signet/internal/regularfile"
	"signet/internal/strictyaml"
	"signet/internal/textfile"
)

// Edit applies the edit function to the clients file at path. It replaces the file
// atomically, and leaves it unchanged if the edit fails. If the file does not exist, it is
// created with [regularfile.CreateReadable].
func Edit(path string, edit func(path, text string) (string, error)) error {
	dir, err := os.Open(filepath.Dir(path))
	if err != nil {
		return fmt.Errorf("writing the clients file: %w", err)
	}
	defer func() { _ = dir.Close() }() // releases the lock
	// Lock the directory, because a lock on the file would be lost when the file is
	// replaced.
	if err := syscall.Flock(int(dir.Fd()), syscall.LOCK_EX); err != nil {
		return fmt.Errorf("writing the clients file: %w", err)
	}

	original, err := regularfile.Read(path, strictyaml.MaxSize) // empty if the file does not exist
	save := regularfile.Rewrite
	if errors.Is(err, fs.ErrNotExist) {
		save = regularfile.CreateReadable
	} else if err != nil {
		return fmt.Errorf("reading the clients file: %w", err)
	}

	// An oversized file may have been cut within a character, and edit reports its size.
	if err := textfile.Validate(original); err != nil && len(original) <= strictyaml.MaxSize {
		return fmt.Errorf("%s was not changed, because commands edit only UTF-8: %w", path, err)
	}
	text, err := edit(path, string(original))
	if err != nil {
		return fmt.Errorf("%s was not changed: %w", path, err)
	}
	if text == string(original) {
		return nil
	}

	err = save(path, func(out io.Writer) error {
		_, err := io.WriteString(out, text)
		return err
	})
	if err != nil {
		return fmt.Errorf("writing the clients file: %w", err)
	}
	return nil
}

// FindDuplicate looks for another clients file that is in the same directory as path and
// defines a client with the given ID. It returns that file's path, or "" if there is no
// such file. It also returns "" if the directory contains other kinds of YAML files, such
// as signet.yaml, because such a directory is never loaded as a clients directory.
func FindDuplicate(path, id string) (string, error) {
	dir := filepath.Dir(path)
	entries, err := os.ReadDir(dir)
	if err != nil {
		return "", fmt.Errorf("listing the directory of %s: %w", path, err)
	}

	found := ""
	for _, e := range entries {
		other := filepath.Join(dir, e.Name())
		if !clients.IsFileName(e.Name()) || other == filepath.Clean(path) {
			continue
		}

		data, err := regularfile.Read(other, strictyaml.MaxSize)
		if err != nil {
			continue // the server reports this error when it loads the file
		}
		doc := strictyaml.Parse(data)
		if !doc.Parsed() {
			continue
		}

		root := doc.Root()
		clientList := root.Has("clients") && !root.IsMap("clients") // in signet.yaml, clients is a mapping
		if !clientList && !root.Has("issuers") {
			return "", nil
		}
		if slices.ContainsFunc(root.Maps("clients"), func(entry *strictyaml.Map) bool { return hasID(entry, id) }) {
			found = other
		}
	}
	return found, nil
}

// NotInFile returns the error for a client that the file at path does not define. The error
// names the neighboring file that does, if there is one.
func NotInFile(path, id string) error {
	if other, err := FindDuplicate(path, id); err == nil && other != "" {
		return fmt.Errorf("client %s is not in this file; it is defined in %s", strictyaml.Quote(id), other)
	}
	return fmt.Errorf("client %s is not in this file", strictyaml.Quote(id))
}
