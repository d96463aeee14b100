package httpapi

// MaxUnverifiedLogouts is the capacity of the queue of unverified logouts.
const MaxUnverifiedLogouts = maxUnverifiedLogouts

// The fuzz tests call these parsers of requests.
var (
	ParseItem = parseItem
	ParseList = parseList
)

// ParseForm calls parseForm, and returns the form as a plain map.
func ParseForm(body string) (map[string][]string, error) {
	form, err := parseForm(body)
	return form, err
}

// ParseBasic calls parseBasic, and returns only the id and the secret.
func ParseBasic(header string) (id, secret string, ok bool) {
	c, ok := parseBasic(header)
	return c.id, c.secret, ok
}

// Describable calls describable.
func Describable(text string) string { return describable(text) }

// ListLimiter gives the tests access to listLimiter.
type ListLimiter = listLimiter

// Enter calls enter.
func (l *listLimiter) Enter(client string) (leave func(), err error) { return l.enter(client) }
