package setup_test

import (
	"archive/tar"
	"bytes"
	"errors"
	"io"
	"maps"
	"os"
	"testing"

	"signet/admin/setup"
)

func TestWriteArchive(t *testing.T) {
	t.Parallel()
	files := map[string]string{"signet.yaml": "name: shop\n", "credentials/secret_id": "s\n"}
	input := setup.Files{}
	for name, content := range files {
		input[name] = []byte(content)
	}
	var out bytes.Buffer
	if err := input.WriteArchive(&out); err != nil {
		t.Fatal(err)
	}

	unpacked := map[string]string{}
	for archive := tar.NewReader(&out); ; {
		header, err := archive.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			t.Fatal(err)
		}
		if header.Uid != os.Getuid() || header.Mode&0o077 != 0 {
			t.Errorf("%s: got UID %d and mode %o, want a private file owned by the current user", header.Name, header.Uid, header.Mode)
		}

		if header.Typeflag != tar.TypeReg {
			continue
		}
		content, err := io.ReadAll(archive)
		if err != nil {
			t.Fatal(err)
		}
		unpacked[header.Name] = string(content)
	}

	if !maps.Equal(unpacked, files) {
		t.Errorf("got files %q, want %q", unpacked, files)
	}
}
