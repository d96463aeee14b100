package clients

import (
	"strings"
	"sync"
)

func withoutSpace(text string) string { return strings.Join(strings.Fields(text), "") }

// credentialText returns the text that [newCredentialSearcher] looks for to find a credential.
// The given source text has no comments, so anything that looks like a comment is part of a
// value, as in "deploy #1". In that case the whitespace is kept, because it marks where the
// apparent comment begins.
func credentialText(source string) string {
	if commentPattern.MatchString(source) {
		return source
	}
	return compact(source)
}

// newCredentialSearcher returns a function that reports whether a credential's text appears
// in a file outside comments. It builds its indexes on first use.
//
// In a malformed file, quoting does not reliably distinguish a # in a value from a comment. A
// credential that contains a # must therefore start outside comments and also appear in full.
func newCredentialSearcher(file, uncommented string) func(credential string) bool {
	outsideComments := sync.OnceValue(func() func(string) bool { return newSearcher(uncommented) })
	anywhere := sync.OnceValue(func() func(string) bool { return newSearcher(strings.ReplaceAll(file, "\x00", "")) })
	return func(credential string) bool {
		if !strings.Contains(credential, "#") {
			return outsideComments()(credential)
		}
		return outsideComments()(compact(credential)) && anywhere()(withoutSpace(credential))
	}
}
