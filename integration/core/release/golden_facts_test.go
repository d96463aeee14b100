package release_test

import (
	"encoding/csv"
	"encoding/json"
	"errors"
	"flag"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "add what the code under test offers to the golden files")

// facts maps names to values. It holds either the contents of a golden file or the observed
// behavior to compare with that file. A name can have several values. For example, a JSON
// member can have a different value on each line of a log.
type facts map[string][]string

func (f facts) add(name string, values ...string) { f[name] = append(f[name], values...) }

// addJSON adds every member of the JSON document in text, using name as a prefix.
func (f facts) addJSON(t *testing.T, name, text string) {
	t.Helper()
	var document any
	if err := json.Unmarshal([]byte(text), &document); err != nil {
		t.Fatalf("%v in %q", err, text)
	}
	f.addValue(name, document)
}

// addValue recursively adds a decoded JSON value. It adds array elements under the name of
// the array and decodes strings that contain a JSON object. It skips nulls, as well as
// array elements that are human-readable text, because they do not appear in every run.
func (f facts) addValue(name string, v any) {
	switch v := v.(type) {
	case map[string]any:
		for member, value := range v {
			f.addValue(strings.TrimPrefix(name+"."+memberPlaceholder(member), "."), value)
		}
	case []any:
		f.add(name, "list")
		for _, item := range v {
			if text, ok := item.(string); !ok || textPlaceholder(text) != prose {
				f.addValue(name, item)
			}
		}
	case string:
		var inner map[string]any
		if json.Unmarshal([]byte(v), &inner) == nil {
			f.addValue(name, inner)
			return
		}
		if slices.Contains([]string{"host", "rules.signet", "days.rules.signet", "start.build"}, name) { // these vary by machine or binary
			f.add(name, prose)
			return
		}
		f.add(name, textPlaceholder(v))
	case float64:
		f.add(name, numberPlaceholder(name, v))
	case bool:
		f.add(name, strconv.FormatBool(v))
	}
}

// addCSV adds each cell under its column's name.
func (f facts) addCSV(t *testing.T, text string) {
	t.Helper()
	rows, err := csv.NewReader(strings.NewReader(text)).ReadAll()
	if err != nil || len(rows) < 2 {
		t.Fatalf("%d rows: %v", len(rows), err)
	}
	f.add("columns", strings.Join(rows[0], ","))
	for _, row := range rows[1:] {
		for i, cell := range row {
			f.add(rows[0][i], textPlaceholder(cell))
		}
	}
}

// separator separates a name's values in a golden file.
const separator = " | "

// line formats name and its distinct values as one line of a golden file.
func (f facts) line(name string) string {
	values := slices.Sorted(slices.Values(f[name]))
	return name + " = " + strings.Join(slices.Compact(values), separator)
}

func readGolden(t *testing.T, file string) facts {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("testdata", file))
	if *update && errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		t.Fatalf("%v; generate it with go test ./integration/core/release -run Golden -update", err)
	}
	f := facts{}
	for line := range strings.Lines(string(text)) {
		name, values, _ := strings.Cut(strings.TrimSuffix(line, "\n"), " = ")
		f.add(name, strings.Split(values, separator)...)
	}
	return f
}

func (f facts) writeGolden(t *testing.T, file string) {
	t.Helper()
	var text strings.Builder
	for _, name := range slices.Sorted(maps.Keys(f)) {
		text.WriteString(f.line(name) + "\n")
	}
	if err := os.WriteFile(filepath.Join("testdata", file), []byte(text.String()), 0o644); err != nil {
		t.Fatal(err)
	}
}

// compare asserts that f is a superset of the facts in the golden file. With -update, it then
// records the additions. It leaves a file with an untrue line alone, so no fact is ever removed.
func (f facts) compare(t *testing.T, file string) {
	t.Helper()
	golden := readGolden(t, file)
	untrue := f.untrue(golden)
	for _, name := range untrue {
		got := "(missing)"
		if len(f[name]) > 0 {
			got = f.line(name)
		}
		reportIncompatible(t, file, golden.line(name), got)
	}
	if *update && len(untrue) == 0 {
		f.writeGolden(t, file)
	}
}

// untrue returns the names in golden that have a value which f lacks.
func (f facts) untrue(golden facts) (names []string) {
	for _, name := range slices.Sorted(maps.Keys(golden)) {
		if slices.ContainsFunc(golden[name], func(value string) bool { return !slices.Contains(f[name], value) }) {
			names = append(names, name)
		}
	}
	return names
}

func TestOnlyAdditionsAreCompatible(t *testing.T) {
	golden := facts{"--out": {"-o", "value"}}
	for name, c := range map[string]struct {
		now  facts
		want []string
	}{
		"unchanged":     {facts{"--out": {"value", "-o"}}, nil},
		"added":         {facts{"--out": {"-o", "value", "default 1"}, "--in": {"value"}}, nil},
		"renamed":       {facts{"--output": {"-o", "value"}}, []string{"--out"}},
		"value removed": {facts{"--out": {"value"}}, []string{"--out"}},
	} {
		t.Run(name, func(t *testing.T) {
			if got := c.now.untrue(golden); !slices.Equal(got, c.want) {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}

func reportIncompatible(t *testing.T, file, want, got string) {
	t.Helper()
	t.Errorf("incompatible with the release (testdata/%s):\nwant %s\ngot  %s", file, want, got)
}
