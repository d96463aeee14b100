package vaultinit

import (
	"strings"
	"unicode/utf8"
)

// scriptWidth is the length to which lines of a script are broken. The script is sent to another team by
// mail or in a ticket, and many programs for mail break longer lines at about 76 characters. That would
// change the script.
const scriptWidth = 72

// unixLines is the beginning of a script. It stops the script with a clear message if Windows has saved
// the file with a carriage return at the end of each line. Otherwise each command would fail by itself,
// with a misleading message.
//
// In such a file the line "CR=" assigns the carriage return to CR, so CR is not empty. The "#" at the end
// of the second line begins a comment. Otherwise the shell would take the carriage return there for a part
// of the command.
const unixLines = `CR=
[ -z "$CR" ] || { echo "Save this with Unix line ends." >&2; exit 1; } #`

// script breaks long comments and commands into several lines, which mean the same to a shell. The text
// must have no quotes, and no more than one blank between words.
func script(text string) string {
	var all []string
	for line := range strings.SplitSeq(text, "\n") {
		if rest, isComment := strings.CutPrefix(line, "# "); isComment {
			all = append(all, "# "+strings.Join(wrap(rest, scriptWidth-len("# ")), "\n# "))
		} else {
			// A line in the middle of a command begins with two blanks and ends with a blank and a backslash.
			all = append(all, strings.Join(wrap(line, scriptWidth-len("   \\")), " \\\n  "))
		}
	}
	return strings.Join(all, "\n")
}

// wrap breaks a text at blanks into lines of that width. A longer word gets a line of its own.
func wrap(text string, width int) []string {
	lines := []string{""}
	for i, word := range strings.Split(text, " ") {
		last := &lines[len(lines)-1]
		switch {
		case i == 0:
			*last = word
		case len(*last)+1+len(word) <= width:
			*last += " " + word
		default:
			lines = append(lines, word)
		}
	}
	return lines
}

// hereDocument returns a command with a here-document, so that the command reads the text unchanged from
// stdin. Long lines are broken with a backslash at the end, and the shell joins them again. The shell does
// so only if the delimiter EOF has no quotes. It then also expands "$" and "`", so these are escaped
// (https://pubs.opengroup.org/onlinepubs/9799919799/utilities/V3_chap02.html#tag_19_07_04).
func hereDocument(command, text string) string {
	var b strings.Builder
	b.WriteString(command + " <<EOF\n")
	escaped := strings.NewReplacer(`\`, `\\`, "$", `\$`, "`", "\\`").Replace(text)
	for line := range strings.SplitSeq(escaped, "\n") {
		for len(line) > scriptWidth {
			end := breakAt(line)
			b.WriteString(line[:end] + "\\\n")
			line = line[end:]
		}
		b.WriteString(line + "\n")
	}
	b.WriteString("EOF")
	return b.String()
}

// breakAt returns the position at which a long line can be broken. That is after a blank if there is one.
// It is never within a character, nor between a backslash and the character that the backslash escapes.
func breakAt(line string) int {
	const longest = scriptWidth - len(`\`) // hereDocument adds the backslash
	afterBlank := strings.LastIndexByte(line[:longest], ' ') + 1
	isIndentation := strings.TrimSpace(line[:afterBlank]) == ""
	if !isIndentation {
		return afterBlank
	}
	end := longest
	for !utf8.RuneStart(line[end]) {
		end--
	}
	backslashes := end - len(strings.TrimRight(line[:end], `\`))
	return end - backslashes%2 // an odd number means that the last one escapes the next character
}
