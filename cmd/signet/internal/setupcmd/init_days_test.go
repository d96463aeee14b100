package setupcmd

import (
	"archive/tar"
	"errors"
	"io"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"signet/cmd/signet/internal/clitest"
	"signet/testutil/expect"
)

// unpack returns the regular files of a tar archive.
func unpack(t *testing.T, archive string) map[string]string {
	t.Helper()
	files := map[string]string{}
	for in := tar.NewReader(strings.NewReader(archive)); ; {
		header, err := in.Next()
		if errors.Is(err, io.EOF) {
			return files
		}
		text, readErr := io.ReadAll(in)
		if err := errors.Join(err, readErr); err != nil {
			t.Fatal(err)
		}
		if header.Typeflag == tar.TypeReg {
			files[header.Name] = string(text)
		}
	}
}

func TestInitIgnoresDays(t *testing.T) {
	for name, flags := range map[string][]string{"without it": nil, "with it": {"--days"}} {
		t.Run(name, func(t *testing.T) {
			config, _ := tenantVault(t, "", nil)
			archive, _ := signet.Run(t, clitest.ExitOK, append([]string{"init", "--for", "auditor", "--ticket", "--dir", filepath.Dir(config)}, flags...)...)
			expect.Equal(t, "files", slices.Sorted(maps.Keys(unpack(t, archive))), []string{"auditor/.gitignore", "signet.yaml"})
		})
	}
}
