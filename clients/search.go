package clients

import (
	"strings"
	"sync"

	"signet/internal/strictyaml"
)

func withoutSpace(text string) string { return strings.Join(strings.Fields(text), "") }

// credentialText returns the string to search for when checking whether a credential is
// still in a clients file; see [newCredentialSearcher]. The source argument is the
// credential's YAML text without comments. The result normally omits whitespace. If a value
// contains what looks like a comment, as in "deploy #1", the whitespace is kept because it
// marks where the apparent comment begins.
//
// The source, and so the result, is empty for a credential that is written with a YAML alias.
// Such a credential has no fallback, because its value can change while its text stays the
// same.
func credentialText(source string) string {
	if commentStart(source) >= 0 {
		return source
	}
	return compact(source)
}

// itemTexts returns the [credentialText] of each item in the list under key.
func itemTexts(m *strictyaml.Map, key string) []string {
	texts := m.ItemSources(key)
	for n, source := range texts {
		texts[n] = credentialText(source)
	}
	return texts
}

// secretTexts is like [itemTexts] for the secrets of c, which was read from m. It returns the
// bare hashes, because a hash identifies its secret however it is quoted.
func secretTexts(m *strictyaml.Map, c *Client) []string {
	texts := m.ItemSources("secrets")
	for n, sum := range c.secrets.all() {
		if texts[n] != "" {
			texts[n] = formatHash(sum)
		}
	}
	return texts
}

// newCredentialSearcher returns a function that reports whether a credential's text appears
// in a file or an entry, not counting comments. It never finds the empty text. The function
// builds its indexes on first use.
//
// In a malformed file, quotes do not reliably show whether a # is part of a value or starts
// a comment. A credential that contains a # therefore matches only if the part before the #
// appears outside comments and the full text appears somewhere in the file.
func newCredentialSearcher(file, uncommented string) func(credential string) bool {
	outsideComments := sync.OnceValue(func() func(string) bool { return newSearcher(uncommented) })
	anywhere := sync.OnceValue(func() func(string) bool { return newSearcher(file) })
	return func(credential string) bool {
		if credential == "" {
			return false
		}
		if !strings.Contains(credential, "#") {
			return outsideComments()(credential)
		}
		return outsideComments()(compact(credential)) && anywhere()(withoutSpace(credential))
	}
}
