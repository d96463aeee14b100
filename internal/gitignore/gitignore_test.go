package gitignore_test

import (
	"path/filepath"
	"testing"

	"signet/internal/gitignore"
	"signet/testutil"
	"signet/testutil/expect"
)

func TestAdd(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ before, entry, want string }{
		"no file":            {entry: "a", want: "/a\n"},
		"no final newline":   {before: "mine", entry: "a", want: "mine\n/a\n"},
		"present":            {before: "/a\r\n", entry: "a", want: "/a\r\n"},
		"everything ignored": {before: "*\n", entry: "a", want: "*\n"},
		"exception to all":   {before: "*\n!*.json\n", entry: "a.json", want: "*\n!*.json\n/a.json\n"},
		"later exception":    {before: "/a\n!a\n", entry: "a", want: "/a\n!a\n/a\n"},
		"earlier exception":  {before: "!a\n/a\n", entry: "a", want: "!a\n/a\n"},
		"special characters": {entry: "[a] *", want: `/\[a]\ \*` + "\n"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			if c.before != "" {
				testutil.WriteIn(t, dir, gitignore.Name, c.before)
			}

			if err := gitignore.Add(dir, c.entry, c.entry); err != nil {
				t.Fatal(err)
			}

			expect.Equal(t, "text", string(testutil.ReadFile(t, filepath.Join(dir, gitignore.Name))), c.want)
		})
	}
}
