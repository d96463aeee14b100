package tlsutil

import (
	"encoding/pem"
	"regexp"
	"slices"
	"strings"

	"signet/internal/textfile"
)

// A block is a PEM block, or what remains of one.
type block struct {
	label    string     // such as "CERTIFICATE"
	line     int        // the line of the first marker
	decoded  *pem.Block // nil if the block is truncated or is not valid base64
	orphan   bool       // an END marker without a BEGIN marker
	prefixed bool       // text such as DISABLED, or an open block comment, precedes the BEGIN marker
}

var markerPattern = regexp.MustCompile(`-----(BEGIN|END) ([A-Z0-9 ]+)-----`)

// commentPattern matches a line that starts with a comment sign other than #. These signs
// mean nothing later on a line, because // is valid base64.
var commentPattern = regexp.MustCompile(`^(//|;|/\*|<!--)`)

// indentation holds the characters that do not count as text at the start of a line. U+FFFD
// matches the bytes of a UTF-16 byte order mark, which are not valid UTF-8.
const indentation = " \t\u00a0\ufeff\ufffd"

var lineEndings = strings.NewReplacer("\r\n", "\n", "\r", "\n")

// decodeText returns the text of a PEM file, with Unix line endings.
func decodeText(data []byte) string {
	text, _ := textfile.Decode(data) // PEM is ASCII, and the text around it may be in any encoding
	return lineEndings.Replace(string(text))
}

// findBlocks returns the PEM blocks in text. Unlike encoding/pem, it finds markers anywhere
// on a line, and it returns damaged blocks too. A marker that follows a # on its line is a
// comment, and so are the markers on a line that matches commentPattern.
func findBlocks(text string) (blocks []block) {
	var (
		number, offset int
		closer         string // what ends the block comment that is open, if any
		bodyStart      = -1   // the offset in text of the last block's body, while that block is open
	)

	for line := range strings.Lines(text) {
		number++
		lineStart := offset
		offset += len(line)
		inComment := closer != ""
		closer = commentCloser(closer, line)
		line, _, _ = strings.Cut(line, "#")
		if !strings.Contains(line, "-----") {
			continue
		}

		markers := markerPattern.FindAllStringSubmatchIndex(line, -1)
		for i, m := range markers {
			begin, label := line[m[2]:m[3]] == "BEGIN", line[m[4]:m[5]]
			prefix := ""
			if i == 0 && (begin || bodyStart < 0) { // otherwise, the text is the end of a body
				prefix = strings.TrimLeft(line[:m[0]], indentation)
			}
			if commentPattern.MatchString(prefix) {
				break
			}
			if i > 0 && bodyStart < 0 { // the text since the previous END marker
				prefix = strings.Trim(bodyNormalizer.Replace(line[markers[i-1][1]:m[0]]), indentation+"\n")
			}

			if begin {
				prefixed := strings.Trim(prefix, ` [,"'`) != "" // more than the punctuation of a list
				blocks = append(blocks, block{label: label, line: number, prefixed: prefixed || inComment})
				bodyStart = lineStart + m[1]
				continue
			}
			if bodyStart >= 0 && blocks[len(blocks)-1].label == label {
				blocks[len(blocks)-1].decoded = decodeBody(label, text[bodyStart:lineStart+m[0]])
			} else {
				blocks = append(blocks, block{label: label, line: number, orphan: true})
			}
			bodyStart = -1
		}
	}
	return blocks
}

// commentCloser returns the text that ends the block comment that is open after line, or "".
// The closer argument is the result for the previous line.
func commentCloser(closer, line string) string {
	line = strings.TrimLeft(line, indentation)
	switch {
	case commentPattern.MatchString(line) && strings.Contains(line, "-----END"):
		return "" // each line has its own comment sign
	case strings.HasPrefix(line, "/*"):
		closer = "*/"
	case strings.HasPrefix(line, "<!--"):
		closer = "-->"
	}
	if strings.Contains(line, closer) {
		return ""
	}
	return closer
}

const beginMarker = "-----BEGIN CERTIFICATE-----"

// allCommentedOut reports whether text has certificates, but none of them is among its blocks.
func allCommentedOut(text string, blocks []block) bool {
	active := func(b block) bool { return b.label == "CERTIFICATE" && !b.orphan }
	return !slices.ContainsFunc(blocks, active) && strings.Contains(text, beginMarker)
}

// endsInBeginMarker reports whether text ends in an incomplete BEGIN marker, which findBlocks
// ignores.
func endsInBeginMarker(text string) bool {
	for n := len("-----B"); n < len(beginMarker); n++ {
		if strings.HasSuffix(text, beginMarker[:n]) {
			return true
		}
	}
	return false
}

// bodyNormalizer undoes the escaping of line breaks in JSON, and the no-break spaces that
// indent text copied from a web page. Neither can be mistaken for base64.
var bodyNormalizer = strings.NewReplacer(`\n`, "\n", `\r`, "", "\u00a0", "")

// decodeBody decodes the text between two markers. It returns nil if the text is invalid.
func decodeBody(label, body string) *pem.Block {
	body = strings.TrimSpace(bodyNormalizer.Replace(body))
	if strings.Contains(body, "\n-----") { // encoding/pem would take it for a marker
		return nil
	}
	decoded, _ := pem.Decode([]byte("-----BEGIN " + label + "-----\n" + body + "\n-----END " + label + "-----\n"))
	return decoded
}
