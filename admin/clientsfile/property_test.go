package clientsfile_test

import (
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"signet/admin/clientsfile"
	"signet/clients"
)

// A sampleFile is a valid clients file in a random style. Every comment in it is unique.
type sampleFile struct {
	text    string
	entries []sampleEntry
}

type sampleEntry struct {
	id   string
	text string // up to the end of its last value
	// lines is the text of the entry's complete lines, or text if it shares a line.
	lines   string
	anchors bool // whether the entry defines an anchor
}

// A sampler builds a sampleFile.
type sampler struct {
	*rapid.T

	serial  int
	anchors map[string]bool
}

func (s *sampler) oneOf(options ...string) string {
	return rapid.SampledFrom(options).Draw(s.T, "style")
}

func (s *sampler) chance() bool { return rapid.Bool().Draw(s.T, "chance") }

// comment returns nothing, or a comment that could be mistaken for YAML.
func (s *sampler) comment() string {
	s.serial++
	return s.oneOf("", "", fmt.Sprintf(" #%d# é", s.serial), fmt.Sprintf(" #%d# - id: c0, ]} '\"", s.serial))
}

// anchored returns value, value with an anchor, or an alias for an earlier value.
func (s *sampler) anchored(name, value string) string {
	switch s.oneOf("value", "value", "anchor", "alias") {
	case "anchor":
		s.anchors[name] = true
		return "&" + name + " " + value
	case "alias":
		if s.anchors[name] {
			return "*" + name + " "
		}
	}
	return value
}

// secrets returns the value of `secrets`. The indentation is that of the key.
func (s *sampler) secrets(indent string, inBraces bool) string {
	style := s.oneOf("one line", "brackets", "block")
	block := style == "block" && !inBraces
	var b strings.Builder
	count := rapid.IntRange(1, 3).Draw(s.T, "secrets")

	for i := range count {
		s.serial++
		item := fmt.Sprintf(s.oneOf("%s", `"%s"`, "'%s'"), clients.Hash(fmt.Sprint(s.serial)))

		if s.chance() {
			item = `"` + strings.Trim(item, `"'`) + `"`
			expires := s.anchored("e", s.oneOf("2027-01-01", "2027-01-12", `"2027-06-01T08:00:00+02:00"`, "! '2027-06-01 08:00:00+00:00'", "!!timestamp '2027-01-02 08:00 UTC'"))
			if block && s.chance() {
				item = "hash: " + item + s.comment() + "\n" + indent + "  expires: " + expires
			} else {
				item = "{hash: " + item + ", expires: " + expires + "}"
			}
		}

		comma := ","
		if i == count-1 {
			comma = s.oneOf("", ",")
		}

		switch {
		case block:
			b.WriteString(s.comment() + "\n" + indent + "- " + item)
		case style == "one line":
			b.WriteString(item + comma + " ")
		default:
			b.WriteString(s.comment() + "\n" + indent + "  " + item + comma)
		}
	}

	switch {
	case block:
		return b.String()
	case style == "one line":
		return " [" + b.String() + "]"
	}

	return " [" + b.String() + s.comment() + "\n" + indent + " ]"
}

// entry returns a mapping whose keys have the given indentation.
func (s *sampler) entry(id, indent string, inBraces bool) string {
	var b strings.Builder
	oneLine := inBraces && s.chance()

	for i, key := range rapid.Permutation([]string{"id", "secrets", "scopes", "ring"}).Draw(s.T, "keys") {
		if i > 0 && inBraces {
			b.WriteString(", ")
		}
		if i > 0 && !oneLine {
			b.WriteString(s.comment() + "\n" + indent)
		}
		b.WriteString(key + ":")

		switch {
		case key == "id":
			b.WriteString(" " + s.oneOf(id, `"`+id+`"`))
		case key == "secrets":
			b.WriteString(s.secrets(indent, inBraces))
		case key == "scopes":
			b.WriteString(" " + s.anchored("s", "["+id+":read, \"\\u0061#\"]"))
		case !inBraces && i < 3 && s.chance():
			b.WriteString(" >-\n" + indent + "  ring-" + id + "\n" + indent + "dpop: true")
		default:
			b.WriteString(" " + s.anchored("r", "ring-"+id))
		}
	}

	if inBraces {
		return "{" + b.String() + "}"
	}
	return b.String()
}

func sampleFiles(t *rapid.T) sampleFile {
	s := &sampler{T: t, anchors: map[string]bool{}}
	style, indent := s.oneOf("block", "block", "brackets", "one line"), s.oneOf("", "  ", "    ")
	const issuers = "issuers: [{name: ci, issuer: \"https://ci\"}]\n"
	before := s.oneOf("", issuers)
	f := sampleFile{text: s.oneOf("", "\ufeff", "---\n") + before + "clients:"}
	if style != "block" {
		f.text += " ["
		indent += " "
	}
	count := rapid.IntRange(1, 4).Draw(t, "entries")
	if style != "one line" {
		f.text += s.comment() + "\n"
	}

	for i := range count {
		e := sampleEntry{id: fmt.Sprint("c", i)}
		e.text = s.entry(e.id, indent+"  ", style != "block" || s.chance())
		e.anchors = strings.Contains(e.text, "&")
		comma := ","
		if i == count-1 {
			comma = s.oneOf("", ",")
		}

		switch style {
		case "block":
			e.lines = indent + "- " + e.text + s.comment() + "\n"
		case "brackets":
			e.lines = indent + e.text + comma + s.comment() + "\n"
		default:
			e.lines = e.text + comma
		}

		f.text += e.lines
		if style != "one line" && s.chance() {
			f.text += s.comment() + "\n"
		}
		f.entries = append(f.entries, e)
	}

	if style != "block" {
		f.text += " ]" + s.comment() + "\n"
	}
	if before == "" {
		f.text += s.oneOf("", issuers)
	}

	if s.chance() {
		crlf := strings.NewReplacer("\n", "\r\n").Replace
		f.text = crlf(f.text)
		for i, e := range f.entries {
			f.entries[i].text, f.entries[i].lines = crlf(e.text), crlf(e.lines)
		}
	}

	return f
}

var sampleComment = regexp.MustCompile(`#\d+#[^\r\n]*`)

// checkOthers fails the test unless edited is valid, has the given comments and the line
// endings of f, and has the text and the settings of every client of f except one.
func (f sampleFile) checkOthers(t *rapid.T, edited, except string, comments []string) *clients.Document {
	before, after := clients.ParseDocument("clients.yaml", f.text), clients.ParseDocument("clients.yaml", edited)
	if len(after.Violations) > 0 {
		t.Fatalf("%v\n%s\nbecame\n%s", after.Violations, f.text, edited)
	}
	if got := sampleComment.FindAllString(edited, -1); !slices.Equal(got, comments) {
		t.Fatalf("got comments %q, want %q\n%s\nbecame\n%s", got, comments, f.text, edited)
	}
	if n := strings.Count(edited, "\r\n"); strings.Contains(f.text, "\r") && n != strings.Count(edited, "\n") || n != strings.Count(edited, "\r") {
		t.Fatalf("mixed line endings in %q", edited)
	}

	for _, e := range f.entries {
		if e.id == except {
			continue
		}
		was, _ := before.Client(e.id)

		is, _ := after.Client(e.id)
		if is == nil || !strings.Contains(edited, e.text) {
			t.Fatalf("the entry of client %s is missing or edited:\n%s\nbecame\n%s", e.id, f.text, edited)
		}
		if !reflect.DeepEqual(was, is) {
			t.Fatalf("client %s changed (-was +is):\n%s\n%s\nbecame\n%s", e.id, cmp.Diff(was, is, allFields), f.text, edited)
		}
	}

	return after
}

// Only an entry that defines an anchor may be impossible to remove.
func TestRemoveLeavesOtherEntries(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		f := sampleFiles(t)
		for _, e := range f.entries {
			edited, _, err := clientsfile.Remove(nil, "clients.yaml", f.text, e.id)
			if err != nil && e.anchors {
				continue
			}
			if err != nil {
				t.Fatalf("removing %s: %v\n%s", e.id, err, f.text)
			}
			withoutLines := strings.Replace(f.text, e.lines, "", 1)
			if f.checkOthers(t, edited, e.id, sampleComment.FindAllString(withoutLines, -1)).Defines(e.id) {
				t.Fatalf("client %s is still in\n%s", e.id, edited)
			}
			if blockItem := strings.HasPrefix(strings.TrimSpace(e.lines), "-"); blockItem && len(f.entries) > 1 && edited != withoutLines {
				t.Fatalf("got\n%s\nwant\n%s", edited, withoutLines)
			}
		}
	})
}

func TestExpiryLeavesOtherEntries(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		f := sampleFiles(t)
		rotation := expiringOld
		rotation.New.Expires = rapid.SampledFrom([]time.Time{{}, today.AddDate(0, 3, 0)}).Draw(t, "expires")

		for _, e := range f.entries {
			edited, before, _, err := rotation.Apply(nil, "clients.yaml", f.text, e.id)
			if err != nil && e.anchors {
				continue
			}
			if err != nil {
				t.Fatalf("rotating %s: %v\n%s", e.id, err, f.text)
			}

			var want []clients.Secret
			for _, old := range before {
				if old.Expires.IsZero() || old.Expires.After(rotation.OldExpire) {
					old.Expires = rotation.OldExpire
				}
				if old.Expires.After(today) {
					want = append(want, old)
				}
			}

			client, _ := f.checkOthers(t, edited, e.id, sampleComment.FindAllString(f.text, -1)).Client(e.id)
			if want = append(want, rotation.New); !clientsfile.SameSecrets(client.Secrets(), want) {
				t.Fatalf("got %v, want %v\n%s", client.Secrets(), want, edited)
			}
		}
	})
}

// allFields lets a diff include the unexported fields of a client.
var allFields = cmp.Exporter(func(reflect.Type) bool { return true })
