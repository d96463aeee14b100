package page

import (
	"slices"
	"strings"
	"unicode"

	"signet/internal/htmlpage"
)

// maxSmallPrint is the [width] of three printed lines under an answer, less what line breaks waste.
const maxSmallPrint = 235

// limitSmallPrint keeps the first page short. If an answer's details exceed three lines, the last
// ones are left out, and the answer's section gives them all.
func limitSmallPrint(p *htmlpage.Page) {
	for i := range p.Answers {
		a := &p.Answers[i]
		if width(a.Details) <= maxSmallPrint {
			continue
		}
		section := &p.Sections[slices.IndexFunc(p.Sections, func(s htmlpage.Section) bool { return s.ID == a.SectionID })]
		section.Notes = append(section.Notes, a.Question+" "+a.Text+". "+strings.Join(a.Details, " "))
		for n := len(a.Details) - 1; width(a.Details) > maxSmallPrint; n-- {
			a.Details = append(a.Details[:n], "The section says more.")
		}
	}
}

// width estimates the width of the sentences, in lowercase letters.
func width(sentences []string) (n int) {
	for _, r := range strings.Join(sentences, " ") {
		n++
		if unicode.IsUpper(r) || r > unicode.MaxLatin1 {
			n++
		}
	}
	return n
}
