package clients_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"signet/testutil"
	"signet/testutil/pemtest"
)

func TestLogNamesTheEffectOfAnUnusableCAFile(t *testing.T) {
	t.Parallel()
	const entry = "clients:\n  - {id: orders, certificates: [" + ordersRule + "]}\n"

	for name, c := range map[string]struct {
		file, text string // no text removes the file
		want       bool
	}{
		"missing":       {"ca.pem", "", true},
		"invalid":       {"ca.pem", "no certificate", true},
		"another error": {"a.yaml", entry + "  - {id: b, typo: 1}\n", false},
	} {
		dir := newDir(t, files{"ca.pem": pemtest.NewCA(t).PEM(), "a.yaml": entry})
		f := newFixture(t, dir)
		if c.text != "" {
			testutil.WriteIn(t, dir, c.file, c.text)
		} else if err := os.Remove(filepath.Join(dir, c.file)); err != nil {
			t.Fatal(err)
		}

		if f.Reload() == nil {
			t.Errorf("%s: the reload succeeded", name)
		}
		for _, text := range []string{"requests with its certificates receive a 503", "ca_files="} {
			if got := strings.Contains(f.log.String(), text); got != c.want {
				t.Errorf("%s: log contains %q = %t, want %t:\n%s", name, text, got, c.want, f.log)
			}
		}
	}
}
