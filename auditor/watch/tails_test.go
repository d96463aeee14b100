package watch

import (
	"bufio"
	"bytes"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/gzip"

	"signet/auditor/logscan"
	"signet/testutil"
	"signet/testutil/expect"
)

// A logDir holds the files of one log, and follows them.
type logDir struct {
	t     *testing.T
	dir   string
	now   time.Time
	tails []Tail
}

func (d *logDir) must(err error) {
	d.t.Helper()
	if err != nil {
		d.t.Fatal(err)
	}
}

func (d *logDir) path(name string) string { return filepath.Join(d.dir, name) }

func (d *logDir) write(name, text string) { testutil.WriteFile(d.t, d.path(name), text) }

func (d *logDir) append(text string) {
	d.write("log", string(testutil.ReadFile(d.t, d.path("log")))+text)
}

func (d *logDir) rename(from, to string) { d.must(os.Rename(d.path(from), d.path(to))) }

// compress replaces a file as gzip does.
func (d *logDir) compress(name string) {
	info, err := os.Stat(d.path(name))
	d.must(err)
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	_, err = w.Write(testutil.ReadFile(d.t, d.path(name)))
	d.must(err)
	d.must(w.Close())

	d.write(name+".gz", packed.String())
	d.must(os.Chtimes(d.path(name+".gz"), time.Time{}, info.ModTime()))
	d.must(os.Remove(d.path(name)))
}

// round follows the files, and returns the lines that have arrived since the previous round.
func (d *logDir) round() string {
	d.t.Helper()
	paths, err := filepath.Glob(d.path("*"))
	d.must(err)
	d.now = d.now.Add(30 * time.Second)
	d.tails, err = follow(d.tails, paths, d.tails == nil, d.now)
	d.must(err)

	var text strings.Builder
	source := arrivedSince(d.tails, d.now)
	for _, path := range source.Paths {
		d.must(logscan.Stream(d.t.Context(), source, path, func(r *bufio.Reader) error {
			_, err := io.Copy(&text, r)
			return err
		}))
	}
	return text.String()
}

func TestOnlyNewLinesAreRead(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		change func(*logDir)
		want   string
	}{
		"unchanged":       {func(*logDir) {}, ""},
		"appended":        {func(d *logDir) { d.append("c\n") }, "c\n"},
		"unfinished line": {func(d *logDir) { d.append("c\nd") }, "c\n"},
		"line finished later": {func(d *logDir) {
			d.append("c")
			d.round()
			d.append("d\n")
		}, "cd\n"},
		"another file": {func(d *logDir) { d.write("next", "c\n") }, "c\n"},
		"renamed": {func(d *logDir) {
			d.append("c\n")
			d.rename("log", "log.1")
			d.write("log", "d\ne\nf\n")
		}, "d\ne\nf\nc\n"},
		"copied and truncated": {func(d *logDir) {
			d.write("log.1", "a\nb\nc\n")
			d.write("log", "")
		}, "c\n"},
		"replaced by a longer copy": {func(d *logDir) {
			d.write("copy", "a\nb\nc\n")
			d.rename("copy", "log")
		}, "c\n"},
		"reused for longer text":     {func(d *logDir) { d.write("log", "c\nd\ne\n") }, "c\nd\ne\n"},
		"shortened":                  {func(d *logDir) { d.write("log", "a\n") }, "a\n"},
		"sent again to another file": {func(d *logDir) { d.write("next", "a\nc\nd\n") }, "a\nc\nd\n"},
		"compressed":                 {func(d *logDir) { d.compress("log") }, ""},
		"compressed with new lines": {func(d *logDir) {
			d.append("c\n")
			d.must(os.Chtimes(d.path("log"), time.Time{}, d.now))
			d.compress("log")
		}, "c\n"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := &logDir{t: t, dir: t.TempDir(), now: time.Now()}
			d.write("log", "a\nb\n")
			expect.Equal(t, "the first round's context", d.round(), "a\nb\n")

			c.change(d)

			expect.Equal(t, "new lines", d.round(), c.want)
			expect.Equal(t, "new lines of the next round", d.round(), "")
		})
	}
}

func TestFirstRoundReadsNoArchive(t *testing.T) {
	t.Parallel()
	d := &logDir{t: t, dir: t.TempDir(), now: time.Now()}
	d.write("packed", "a\n")
	d.compress("packed")
	d.write("old", "b\n")
	d.must(os.Chtimes(d.path("old"), time.Time{}, d.now.Add(-time.Hour)))
	line := strings.Repeat("c", 1<<20-1) + "\n"
	d.write("large", "first\n"+strings.Repeat(line, firstContext>>20))

	expect.Equal(t, "bytes read", len(d.round()), firstContext)

	d.rename("packed.gz", "packed.2.gz")
	expect.Equal(t, "new lines after a rotation", d.round(), "")
}

func TestMarksDoNotAccumulate(t *testing.T) {
	t.Parallel()
	d := &logDir{t: t, dir: t.TempDir(), now: time.Now()}
	d.write("log", "")
	for range 10 {
		d.append("a\n")
		d.now = d.now.Add(Reach / 2)
		d.round()
	}
	expect.Equal(t, "marks", len(d.tails[0].Marks), 4)
}
