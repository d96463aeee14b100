package jws_test

import (
	"encoding/base64"
	"fmt"
	"strings"
	"testing"

	"signet/internal/jws"
)

func TestParseNamesItsLimits(t *testing.T) {
	t.Parallel()
	nested := func(levels int) string {
		return base64.RawURLEncoding.EncodeToString([]byte(strings.Repeat(`{"a":`, levels) + "1" + strings.Repeat("}", levels)))
	}
	for name, test := range map[string]struct{ token, want string }{
		"at the limit": {nested(16) + "." + nested(16) + ".AA", "<nil>"},
		"deep header":  {nested(17) + ".e30.AA", "more than 16 levels"},
		"deep claims":  {"e30." + nested(17) + ".AA", "more than 16 levels"},
		"long":         {"e30.e30." + strings.Repeat("A", jws.MaxSize), "longer than 16 KiB"},
	} {
		if _, err := jws.Parse(test.token); !strings.Contains(fmt.Sprint(err), test.want) {
			t.Errorf("%s: got %v, want %q", name, err, test.want)
		}
	}
}

// A reader stops one byte past the limit, and what it has read may still be valid.
func TestParseKeysNamesItsSizeLimit(t *testing.T) {
	t.Parallel()
	const key = `{"kty":"OKP","crv":"Ed25519","x":"11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"}`
	for size, want := range map[int]string{1 << 20: "<nil>", 1<<20 + 1: "is larger than 1 MiB"} {
		if _, err := jws.ParseKeys([]byte(key + strings.Repeat(" ", size-len(key)))); fmt.Sprint(err) != want {
			t.Errorf("%d bytes: got %v, want %q", size, err, want)
		}
	}
}
