package clients

import (
	"strings"
	"sync"
)

func withoutSpace(text string) string { return strings.Join(strings.Fields(text), "") }

// credentialText returns the string to search for when checking whether a credential is
// still in a clients file; see [newCredentialSearcher]. The source argument is the
// credential's YAML text without comments. The result normally omits whitespace. If a value
// contains what looks like a comment, as in "deploy #1", the whitespace is kept because it
// marks where the apparent comment begins.
func credentialText(source string) string {
	if commentPattern.MatchString(source) {
		return source
	}
	return compact(source)
}

// newCredentialSearcher returns a function that reports whether a credential's text appears
// in a file, not counting comments. That function builds its indexes on first use.
//
// In a malformed file, quotes do not reliably show whether a # is part of a value or starts
// a comment. A credential that contains a # therefore matches only if the part before the #
// appears outside comments and the full text appears somewhere in the file.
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
