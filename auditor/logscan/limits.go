package logscan

import (
	"bytes"
	"fmt"

	"signet/internal/humanize"
)

const (
	// MaxLine is the maximum line length in bytes.
	MaxLine = 32 << 20
	// maxValues limits the JSON values in a record, and the records in a line, because a decoded
	// value can take many times the memory of its text. It is also Vault's default limit for the
	// JSON tokens of a request.
	maxValues = 500_000
	// maxFiles limits the files of one log, which take about 600 bytes each.
	maxFiles = 200_000
	// maxOverlap limits the files of one log that have lines for the same time, each of which needs
	// a [share]. A deployment has about one for each replica or Vault node.
	maxOverlap = 1000
)

// Values of [Line.Loss] for a line that exceeds a limit.
var (
	lossTooLong = fmt.Sprintf("skipped a line longer than %d MiB", MaxLine>>20)
	lossTooWide = "skipped an entry with more than " + humanize.Thousands(maxValues) + " JSON values"
	lossTooDeep = fmt.Sprintf("skipped a line whose JSON is nested too deeply to search in %d passes", maxPasses)
)

var errTooDeep = fmt.Errorf("the JSON export is nested too deeply to search in %d passes; export one entry per line", maxPasses)

// A budget is the number of bytes that a search may still scan. A search scans a value again for
// each level around it, so without a budget, its time would be quadratic in the text's length.
type budget int64

const (
	// maxPasses is how often a search may scan its text. A log store's export needs about ten
	// passes, and copyCost more for each level of quoting.
	maxPasses = 64
	// copyCost is the number of passes that count for an unquoted copy. It limits their memory.
	copyCost = 12
	// minBudget suffices for any nesting in about a kilobyte, so that a caller cannot make an audit
	// inconclusive with a short value that another program logs.
	minBudget = 1 << 20
)

// allow adds the budget for n bytes of text.
func (b *budget) allow(n int) { *b += maxPasses * budget(n) }

// spend deducts n bytes, and reports whether the budget covered them.
func (b *budget) spend(n int) bool {
	*b -= budget(n)
	return *b >= 0
}

// hasTooManyValues reports whether JSON text has more than maxValues values, not counting the
// objects and arrays around them.
func hasTooManyValues(text []byte) bool {
	if len(text) < maxValues || bytes.Count(text, []byte{','}) < maxValues {
		return false
	}

	commas, inString := 0, false
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '\\':
			i++
		case c == '"':
			inString = !inString
		case c == ',' && !inString:
			commas++
		}
	}
	return commas >= maxValues
}
