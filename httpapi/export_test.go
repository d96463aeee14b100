package httpapi

// MaxUnverifiedLogouts is the capacity of the queue of unverified logouts.
const MaxUnverifiedLogouts = maxUnverifiedLogouts

// Parsers exported for the fuzz tests.
var (
	ParseItem = parseItem
	ParseList = parseList
)

// ParseForm wraps parseForm.
func ParseForm(body string) (map[string][]string, error) {
	form, err := parseForm(body)
	return form, err
}

// ParseBasic wraps parseBasic.
func ParseBasic(header string) (id, secret string, ok bool) {
	c, ok := parseBasic(header)
	return c.id, c.secret, ok
}

// SanitizeDescription wraps sanitizeDescription.
func Describable(text string) string { return describable(text) }

// BatchLimiter exports batchLimiter.
type ListLimiter = listLimiter

// Acquire wraps acquire.
func (l *listLimiter) Enter(client string) (leave func(), err error) { return l.enter(client) }
