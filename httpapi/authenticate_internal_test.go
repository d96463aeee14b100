package httpapi

import "testing"

// An ID with an empty secret names a client that authenticates with its certificate.
func TestBasicNeedsColon(t *testing.T) {
	t.Parallel()
	for header, want := range map[string]string{"Basic YXBwOg==": "app", "Basic YXBw": ""} {
		if creds, ok := parseBasic(header); ok || creds.id != want {
			t.Errorf("parseBasic(%q) = ID %q, %t, want %q, false", header, creds.id, ok, want)
		}
	}
}
