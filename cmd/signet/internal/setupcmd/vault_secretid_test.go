package setupcmd

import (
	"strings"
	"testing"
)

// TestReadVaultToken: the token may come alone, or in the output of vault write -wrap-ttl.
func TestReadVaultToken(t *testing.T) {
	const token = "hvs.CAESIJx-0a1b2c3d4e5f6g7h8i9j0k_lmnopqrstuvwx"
	for text, want := range map[string]string{
		token + "\n": token,
		"Key                 Value\n---                 -----\nwrapping_token:     " + token + "\nwrapping_accessor:  x\n": token,
		"{\n  \"wrap_info\": {\n    \"token\": \"" + token + ".nsid1\",\n":                                                 token + ".nsid1",
		"s.abcdefghijklmnopqrstuvwx":      "s.abcdefghijklmnopqrstuvwx",
		"a token of another kind\nsecond": "a token of another kind",
		"":                                "",
	} {
		got, err := readVaultToken(t.Context(), strings.NewReader(text))
		if err != nil || got != want {
			t.Errorf("%q: %q, want %q, %v", text, got, want, err)
		}
	}
}
