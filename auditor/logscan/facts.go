package logscan

import (
	"fmt"
	"time"
)

// Facts returns what tells a finding from the others of its kind, whatever its text says: a code for
// its cause, and the values that make it a new finding if they change. Times count to the second.
//
// Stored results hold a hash of it, so changing a code or its values reopens accepted days.
func Facts(code string, values ...any) string {
	for _, value := range values {
		if t, ok := value.(time.Time); ok {
			value = t.Unix()
		}
		code += fmt.Sprintf(" %q", fmt.Sprint(value))
	}
	return code
}
