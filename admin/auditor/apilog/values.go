package apilog

import (
	"bytes"
	"slices"
)

// The spellings of a name. Each may end a longer one, such as jwt_jti, X-Jwt-Kid or tokenJti.
var (
	jtiNames = [][]byte{[]byte("jti"), []byte("Jti"), []byte("JTI")}
	kidNames = [][]byte{[]byte("kid"), []byte("Kid"), []byte("KID")}
)

const quotes = `"'\`

// valuesOf returns the values behind a name, as in jti=ID and "jti": "ID", also where JSON stands in a string or a cell. A
// longer name counts only if the name itself is missing: beside jti, dpop_jti is another's.
func valuesOf(text []byte, spellings [][]byte) [][]byte {
	var exact, ofLonger [][]byte
	for _, name := range spellings {
		for at := 0; ; at += len(name) {
			next := bytes.Index(text[at:], name)
			if next < 0 {
				break
			}
			at += next
			value, ok := valueAt(text[at+len(name):])
			switch {
			case !ok || !isName(text[:at], name):
			case at > 0 && isBase64URL[text[at-1]]:
				ofLonger = append(ofLonger, value)
			default:
				exact = append(exact, value)
			}
		}
	}
	if exact == nil {
		return ofLonger
	}
	return exact
}

// isName reports whether a name behind a text is one of the logger's. It may also be the end of a random value, or a parameter
// in a URL, which any caller can write.
func isName(before, name []byte) bool {
	if len(before) == 0 {
		return true
	}
	last := before[len(before)-1]
	if isCamelCase := name[0] < 'a' && name[1] >= 'a'; isCamelCase && isAlphanumeric(last) {
		return true
	}
	return !isAlphanumeric(last) && last != '?' && last != '&' && last != '/'
}

// valueAt returns the value in the text behind a name.
func valueAt(text []byte) (value []byte, ok bool) {
	text = bytes.TrimLeft(text, quotes+" ")
	if len(text) == 0 || text[0] != ':' && text[0] != '=' {
		return nil, false
	}
	isPair := text[0] == '=' // in `jti= status=200`, the value is empty
	text = bytes.TrimPrefix(text[1:], []byte{'>'})
	if !isPair {
		text = bytes.TrimLeft(text, " ")
	}
	text = bytes.TrimLeft(text, quotes+"[")
	if end := bytes.IndexAny(text, quotes+" \t\r\n,;&|)]}"); end >= 0 {
		text = text[:end]
	}
	return bytes.TrimSuffix(text, []byte{'.'}), true // the end of a sentence
}

func isAlphanumeric(c byte) bool {
	return c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= '0' && c <= '9'
}

// isBase64URL is a table, because every byte of a log is looked up in it.
var isBase64URL = func() (is [256]bool) {
	for c := range is {
		is[c] = isAlphanumeric(byte(c)) || c == '-' || c == '_'
	}
	return is
}()

// wordLen returns how many characters of base64url a text begins with.
func wordLen(text []byte) (n int) {
	for n < len(text) && isBase64URL[text[n]] {
		n++
	}
	return n
}

// table is a file of values with commas, semicolons or tabs between them, whose first line names the columns.
type table struct {
	separator byte
	jti, kid  int // the columns; -1 = there is none
}

// tableOf returns nil if the first line of a file names no column jti.
func tableOf(line []byte) *table {
	if bytes.ContainsAny(line, "={") {
		return nil
	}
	for _, separator := range []byte(",;\t") {
		t := &table{separator: separator}
		names := t.cells(line)
		t.jti, t.kid = columnOf(names, jtiNames), columnOf(names, kidNames)
		isOtherSeparator := len(names) == 1 && bytes.ContainsAny(line, ",;\t")
		if t.jti >= 0 && !isOtherSeparator {
			return t
		}
	}
	return nil
}

// columnOf returns the column of a name, or else one whose longer name ends with it; -1 = there is none.
func columnOf(names, spellings [][]byte) int {
	if exact := slices.IndexFunc(names, func(name []byte) bool { return bytes.EqualFold(name, spellings[0]) }); exact >= 0 {
		return exact
	}
	return slices.IndexFunc(names, func(name []byte) bool {
		return slices.ContainsFunc(spellings, func(spelling []byte) bool {
			before, endsWithIt := bytes.CutSuffix(name, spelling)
			return endsWithIt && isName(before, spelling)
		})
	})
}

// cells splits a row. A separator between quotes is none (RFC 4180 section 2).
func (t *table) cells(row []byte) (cells [][]byte) {
	const around = "\" \r\n"
	from, isQuoted := 0, false
	for i, c := range row {
		if c == '"' {
			isQuoted = !isQuoted
		}
		if c == t.separator && !isQuoted {
			cells = append(cells, bytes.Trim(row[from:i], around))
			from = i + 1
		}
	}
	return append(cells, bytes.Trim(row[from:], around))
}

// values returns the jti and the kid of a row, each in a list of one or none.
func (t *table) values(row []byte) (jtis, kids [][]byte) {
	cells := t.cells(row)
	if t.jti < len(cells) {
		jtis = cells[t.jti : t.jti+1]
	}
	if t.kid >= 0 && t.kid < len(cells) {
		kids = cells[t.kid : t.kid+1]
	}
	return jtis, kids
}
