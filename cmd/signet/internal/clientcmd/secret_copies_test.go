package clientcmd

import (
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"signet/clients"
	"signet/cmd/signet/internal/clitest"
	"signet/testutil"
)

func TestDeletingSecretNamesItsCopies(t *testing.T) {
	t.Parallel()
	old, newest := clients.Hash("old"), clients.Hash("newest")
	expired := func(hash string) string { return fmt.Sprintf(`{hash: %q, expires: "2020-01-01T00:00:00Z"}`, hash) }
	lapsed := clients.Hash("lapsed") // has expired only in the original
	for name, c := range map[string]struct {
		flags  string
		others []string // the secrets of copy0, copy1 and so on
		want   []string
	}{
		"replace":          {"--replace", []string{old}, []string{"copy0"}},
		"drop":             {"--drop-old", []string{old}, []string{"copy0"}},
		"dry run":          {"--drop-old --dry-run", []string{old}, []string{"copy0"}},
		"two copies":       {"--replace", []string{old, old}, []string{"copy0", "copy1"}},
		"expired copy":     {"--replace", []string{expired(old)}, nil},
		"kept secret":      {"--drop-old", []string{newest}, nil},
		"expired original": {"--expire-old 1d", []string{lapsed}, []string{"copy0"}},
		"invalid":          {"--replace", []string{"typo"}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			config := newTree(t).write(t)
			define := func(id, secrets string) {
				entry := fmt.Sprintf("clients:\n- id: %s\n  secrets: [%s]\n", id, secrets)
				testutil.WriteIn(t, filepath.Join(filepath.Dir(config), "clients"), id+".yaml", entry)
			}
			define("original", expired(lapsed)+", "+old+", "+newest)
			for i, secret := range c.others {
				define(fmt.Sprint("copy", i), secret)
			}

			args := append([]string{"client", "secret", "original", "--config", config}, strings.Fields(c.flags)...)
			wantCode := clitest.ExitOK
			if c.want != nil && name != "dry run" {
				wantCode = clitest.ExitFailed
			}
			_, stderr := signet.Run(t, wantCode, args...)

			var got []string
			for _, match := range regexp.MustCompile(`warning: client (\w+) in \w+\.yaml has a copy`).FindAllStringSubmatch(stderr, -1) {
				got = append(got, match[1])
			}
			if !slices.Equal(got, c.want) {
				t.Errorf("got warnings about %q, want %q:\n%s", got, c.want, stderr)
			}
		})
	}
}

func TestDeletingSecretStopsAtCopyInSameFile(t *testing.T) {
	t.Parallel()
	const format = "clients:\n- id: original\n  secrets: [%s, %s]\n- id: copy\n  secrets: [%[1]s]\n"
	text := fmt.Sprintf(format, clients.Hash("old"), clients.Hash("newest"))
	for _, flag := range []string{"--replace", "--drop-old"} {
		t.Run(flag, func(t *testing.T) {
			t.Parallel()
			config := newTree(t).write(t)
			path := testutil.WriteIn(t, filepath.Join(filepath.Dir(config), "clients"), "both.yaml", text)

			_, stderr := signet.Run(t, clitest.ExitFailed, "client", "secret", "original", flag, "--config", config)
			clitest.WantContains(t, stderr, "activate another entry's copy", "both.yaml:5")
			if got := string(testutil.ReadFile(t, path)); got != text {
				t.Errorf("the file has changed:\n%s", got)
			}
		})
	}
}
