package clients

import (
	"cmp"
	"crypto/sha256"
	"regexp"
	"strings"

	"signet/internal/finding"
	"signet/internal/regularfile"
	"signet/internal/strictyaml"
)

// salvage returns the partial contents of a file that is no YAML: its entries without the lines that cannot be read.
// They tell which credentials were removed, and which callers must not hear that theirs are wrong. If the cause is
// in an entry, salvage writes the entry's name into it.
func salvage(path string, data []byte, cfg Config, cause *finding.Finding) *fileContents {
	s := salvager{budget: 4 * strictyaml.MaxSize}
	if len(data) <= strictyaml.MaxSize { // else data is only the beginning of the file
		s.readFile(string(data))
	}
	contents, _ := parse(path, []byte(strings.Join(s.kept, "\n")), cfg)
	if contents == nil {
		contents = newContents()
	}
	contents.isPartial = true
	for _, begins := range s.torn {
		i := contents.itemAt(begins)
		if i == nil {
			continue
		}
		i.isTorn = true
		if i.begins == begins && contents.itemAt(cause.Line) == i {
			cause.Where = MaskSecrets(i.field)
		}
	}
	return contents
}

// salvager makes valid YAML of a file whose lists have their items in lines of their own.
type salvager struct {
	kept   []string // has a line for each line of the file, which is empty if that cannot be read
	torn   []int    // the first line of each entry that has lost some
	budget int      // how many bytes may still be parsed: it bounds the time and memory that a file of nonsense takes
}

// parseCost is what each call of the parser takes of the budget, beside its text.
const parseCost = 256

var (
	listHeading = regexp.MustCompile(`^\x{feff}?\s?["']?(clients|issuers)["']?\s*:?\s*(#.*)?$`)
	listItem    = regexp.MustCompile(`^ *-( +|$)`)
	commentLine = regexp.MustCompile(`(?m)^[ \t]*(#.*)?\r?$`)
)

func (s *salvager) readFile(text string) {
	lines := strings.Split(commentLine.ReplaceAllString(text, ""), "\n")
	for len(s.kept) < len(lines) && s.budget > 0 {
		rest := lines[len(s.kept):]
		if heading := listHeading.FindStringSubmatch(rest[0]); heading != nil {
			s.kept = append(s.kept, heading[1]+":")
		} else if listItem.MatchString(rest[0]) {
			s.readEntry(rest)
		} else {
			s.kept = append(s.kept, "")
		}
	}
}

// readEntry keeps the entry with which lines begin: as a whole, or else setting by setting.
func (s *salvager) readEntry(lines []string) {
	first := len(s.kept)
	mark := listItem.FindString(lines[0])
	entry := leading(lines, func(line string) bool {
		isNextItem := listItem.MatchString(line) && indentOf(line) < indentOf(mark)+2
		return !isNextItem && !listHeading.MatchString(line)
	})
	column := len(mark)
	entry[0] = strings.Repeat(" ", column) + entry[0][column:]
	if !s.keep(entry, column) {
		s.torn = append(s.torn, first+1)
		s.readSettings(entry, column)
		s.kept[first] = cmp.Or(strings.TrimSpace(s.kept[first]), "unreadable: 1") // the entry must begin in the same line
	}
	s.kept[first] = "- " + strings.TrimPrefix(s.kept[first], "  ")
}

// readSettings ends before an item that is no part of a setting: that is another entry, with a wrong indent.
func (s *salvager) readSettings(lines []string, column int) {
	for n := 0; n < len(lines) && (n == 0 || !listItem.MatchString(lines[n])); {
		own := indentOf(lines[n])
		setting := leading(lines[n:], func(line string) bool {
			depth := indentOf(line)
			return line == "" || depth > max(own, column) || depth >= own && strings.IndexAny(line[depth:], "-]}") == 0
		})
		switch {
		case !opensBlock.MatchString(lines[n]) && s.keep(setting[:1], own):
			setting = setting[:1]
		case !s.keep(setting, own):
			s.kept = append(s.kept, make([]string, len(setting))...)
		}
		n += len(setting)
	}
}

// opensBlock matches a key whose value is in the next lines.
var opensBlock = regexp.MustCompile(`:\s*([|>&]\S*)?\s*(#.*)?$`)

// keep keeps lines if they are a mapping whose keys begin at the column.
func (s *salvager) keep(lines []string, column int) bool {
	var moved []string
	for _, line := range lines {
		if line != "" && indentOf(line) < column {
			return false
		}
		moved = append(moved, "  "+line[min(column, len(line)):])
	}
	if strings.HasPrefix(moved[0], "  \t") { // the parser accepts a tab before the first key, but before no other
		return false
	}
	text := strings.Join(moved, "\n")
	s.budget -= len(text) + parseCost
	if s.budget < 0 || !strictyaml.Parse([]byte(text)).Parsed() {
		return false
	}
	s.kept = append(s.kept, moved...)
	return true
}

// leading returns the first line, and those after it as long as they belong to it.
func leading(lines []string, belongs func(line string) bool) []string {
	end := 1
	for end < len(lines) && belongs(lines[end]) {
		end++
	}
	return lines[:end]
}

func indentOf(line string) int { return len(line) - len(strings.TrimLeft(line, " ")) }

// hashOrComment matches comments too, so that a hash within a comment is no match by itself.
var hashOrComment = regexp.MustCompile(`(?m)(^|\s)#.*|` + hashPrefix + `[\w-]{43}`)

// hashesIn returns the hashes of secrets that stand in a text, which need not be YAML.
func hashesIn(data []byte) map[[sha256.Size]byte]bool {
	hashes := map[[sha256.Size]byte]bool{}
	for _, match := range hashOrComment.FindAllString(withoutZeros(data), -1) {
		if sum, isHash := parseHash(match); isHash {
			hashes[sum] = true
		}
	}
	return hashes
}

// withoutZeros makes UTF-16 readable, which has a zero beside each character of ASCII.
func withoutZeros(data []byte) string { return strings.ReplaceAll(string(data), "\x00", "") }

var (
	idSetting  = regexp.MustCompile(`\bid["']?\s*:\s*["']?([\w.~@/-]+)`)
	keyInText  = regexp.MustCompile(`(?m)(^|\s)#.*|(-----BEGIN [^#]*?-----END [A-Z ]+-----)|\bfile["']?\s*:\s*["']?([^\s"',}]+)`)
	lineIndent = regexp.MustCompile(`(?m)^[ \t]+`)
)

// keysIn returns the public keys in the text of a file with a violation, as hashesIn does for secrets: those in PEM and
// those of key files, outside of comments. Each is an issuer whose iss is the id above it, as in a client's own assertions.
func keysIn(path string, data []byte) (issuers []Issuer) {
	text := withoutZeros(data)
	ids := idSetting.FindAllStringSubmatchIndex(text, -1)
	for n, id := range ids {
		entry := text[id[1]:]
		if n+1 < len(ids) {
			entry = text[id[1]:ids[n+1][0]]
		}
		for _, match := range keyInText.FindAllStringSubmatch(entry, -1) {
			source := KeySource{Set: lineIndent.ReplaceAllString(match[2], ""), File: regularfile.Resolve(path, match[3])}
			if len(source.credentials()) > 0 {
				issuers = append(issuers, Issuer{URL: text[id[2]:id[3]], Keys: source})
			}
		}
	}
	return issuers
}
