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

// Files maps relative file names to their contents.
type Files map[string][]byte

// Write writes the files to dir and makes them readable only by their owner. It writes
// signet.yaml last, so that if a write fails (for example, because the disk is full), the
// next run of `signet init` writes all of the files again.
func (f Files) Write(dir string) error {
	for _, name := range slices.Sorted(maps.Keys(f)) {
		if name == configurationFile {
			continue
		}
		if err := f.writeFile(dir, name); err != nil {
			return err
		}
	}
	if _, ok := f[configurationFile]; !ok {
		return nil
	}
	return f.writeFile(dir, configurationFile)
}

func (f Files) writeFile(dir, name string) error {
	path := filepath.Join(dir, name)
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	return regularfile.Replace(path, func(out *os.File) error {
		_, err := out.Write(f[name])
		return err
	})
}

// WriteArchive writes the files to out as a tar archive in which they are owned by the
// current user. It stages them in a temporary directory, because the tar writer takes each
// file's owner from the file system.
func (f Files) WriteArchive(out io.Writer) error {
	dir, err := os.MkdirTemp("", "signet")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir) //nolint:errcheck // any leftovers are private to this user
	if err := f.Write(dir); err != nil {
		return err
	}
	archive := tar.NewWriter(out)
	if err := archive.AddFS(os.DirFS(dir)); err != nil {
		return err
	}
	return archive.Close()
}
