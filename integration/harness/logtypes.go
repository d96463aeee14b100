package harness

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
)

// checkFieldTypes fails the test if a log field appears with more than one JSON type. This
// matters because Elasticsearch sets a field's type when it first sees the field, and
// rejects later lines that use a different type.
func checkFieldTypes(t testing.TB, log string) {
	t.Helper()
	types := map[string]string{} // by field name
	for line := range strings.Lines(log) {
		var fields map[string]any
		// For speed, skip the "request" lines, which dominate long logs and all have the
		// same fields.
		if strings.Contains(line, `"msg":"request"`) {
			continue
		}
		if json.Unmarshal([]byte(line), &fields) != nil {
			continue // unstructured output, such as a panic
		}
		for name, value := range fields {
			valueType := fmt.Sprintf("%T", value)
			if prevType, ok := types[name]; ok && prevType != valueType {
				t.Errorf("log field %s is a %s here but was a %s earlier: %s", name, valueType, prevType, line)
			}
			types[name] = valueType
		}
	}
}
