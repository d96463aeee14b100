package trace

import (
	"bytes"
	"testing"
)

func FuzzIndex(f *testing.F) {
	for _, line := range []string{``, `"`, `path":`, `"path":`, `"mount_path":"a","path":"b"`, `"mount_path":"a"`, `"""a`} {
		for _, text := range []string{``, `"`, `""`, `""a`, `"path":`, `path`} {
			f.Add([]byte(line), []byte(text))
		}
	}
	f.Fuzz(func(t *testing.T, line, text []byte) {
		if got, want := index(line, text), bytes.Index(line, text); got != want {
			t.Errorf("index(%q, %q) = %d, want %d", line, text, got, want)
		}
	})
}
