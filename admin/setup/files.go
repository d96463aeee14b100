package setup

import (
	"archive/tar"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"signet/internal/regularfile"
)

const configurationFile = "signet.yaml"

// Files maps the names of files, relative to a directory, to their contents.
type Files map[string][]byte

// Write writes the files into dir, so that only their owner can read them. It writes signet.yaml
// last: if a full disk ends `signet init` before that, the next run finds no signet.yaml, and
// writes all files again.
func (f Files) Write(dir string) error {
	for _, name := range slices.Sorted(maps.Keys(f)) {
		if name == configurationFile {
			continue
		}
		if err := f.writeOne(dir, name); err != nil {
			return err
		}
	}
	if _, ok := f[configurationFile]; !ok {
		return nil
	}
	return f.writeOne(dir, configurationFile)
}

func (f Files) writeOne(dir, name string) error {
	path := filepath.Join(dir, name)
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	return regularfile.Replace(path, func(out *os.File) error {
		_, err := out.Write(f[name])
		return err
	})
}

// WriteArchive writes the files as a tar archive, in which they belong to the user of this process. It first writes
// them into a temporary directory, because the archive takes the owner of each file from the disk.
func (f Files) WriteArchive(out io.Writer) error {
	dir, err := os.MkdirTemp("", "signet")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir) //nolint:errcheck // only this user can read what is left of it
	if err := f.Write(dir); err != nil {
		return err
	}
	archive := tar.NewWriter(out)
	if err := archive.AddFS(os.DirFS(dir)); err != nil {
		return err
	}
	return archive.Close()
}
