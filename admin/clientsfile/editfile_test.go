package clientsfile_test

import (
	"path/filepath"
	"strings"
	"testing"

	"signet/admin/clientsfile"
	"signet/testutil"
)

func TestEditLeavesOtherEncodingsAlone(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ text, want string }{
		"UTF-16":          {testutil.UTF16("clients: []\n"), "line 1: invalid UTF-8"},
		"appended UTF-16": {"clients: []\n#\x00\n\x00", "line 2: invalid UTF-8"},
		"Windows-1252":    {"clients: []\n# M\xfcller\n", "line 2: invalid UTF-8"},
	} {
		t.Run(name, func(t *testing.T) {
			path := testutil.TempFile(t, "clients.yaml", c.text)
			err := clientsfile.Edit(path, func(_, text string) (string, error) { return text + "# edited\n", nil })
			if err == nil || !strings.Contains(err.Error(), c.want) {
				t.Errorf("got %v, want %q", err, c.want)
			}
			if got := string(testutil.ReadFile(t, path)); got != c.text {
				t.Errorf("the file changed to %q", got)
			}
		})
	}
}

// Each case searches for client "a" in files other than new.yaml.
func TestFindDuplicate(t *testing.T) {
	t.Parallel()
	const validFileA, validFileB = "clients:\n  - id: a\n", "clients:\n  - id: b\n"
	type files map[string]string

	for name, c := range map[string]struct {
		files files
		want  string
	}{
		"ID in another file":          {files{"a.yaml": validFileA, "b.yml": validFileB, "bad.yaml": "{"}, "a.yaml"},
		"ID not in any file":          {files{"b.yaml": validFileB}, ""},
		"ID only in new.yaml":         {files{"new.yaml": validFileA}, ""},
		"ID only in ignored files":    {files{"a.yaml.old": validFileA, ".a.yaml": validFileA}, ""},
		"one file lists only issuers": {files{"a.yaml": validFileA, "ci.yaml": "issuers: [{name: ci, issuer: \"https://ci\"}]"}, "a.yaml"},
		// A directory that contains signet.yaml is never loaded as a clients directory, so
		// it is not searched.
		"next to signet.yaml":           {files{"a.yaml": validFileA, "signet.yaml": "issuer: https://t"}, ""},
		"signet.yaml sets clients.file": {files{"a.yaml": validFileA, "signet.yaml": "clients: {file: new.yaml}"}, ""},
	} {
		dir := t.TempDir()
		for file, text := range c.files {
			testutil.WriteFile(t, filepath.Join(dir, file), text)
		}

		got, err := clientsfile.FindDuplicate(filepath.Join(dir, "new.yaml"), "a")
		if err != nil || strings.TrimPrefix(got, dir+string(filepath.Separator)) != c.want {
			t.Errorf("%s: got %q, %v, want %q", name, got, err, c.want)
		}
	}
}
