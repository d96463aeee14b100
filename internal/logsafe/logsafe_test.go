package logsafe_test

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"
	"unicode"

	"pgregory.net/rapid"

	"signet/internal/logsafe"
	"signet/internal/strictjson"
)

var (
	clientSecret = "sgc_" + strings.Repeat("a-_", 14) + "Z"
	refreshToken = "sgr_" + strings.Repeat("B", 74)
)

func TestMaskSecrets(t *testing.T) {
	for text, want := range map[string]string{
		clientSecret:                      "sgc_...",
		refreshToken:                      "sgr_...",
		"Bearer%20" + refreshToken + "&x": "Bearer%20sgr_...&x",
		`iss is "sgr_AQAB`:                `iss is "sgr_...`,
		"sgc_...":                         "sgc_...",
		"msgr_bot":                        "msgr_bot",
	} {
		if got := logsafe.MaskSecrets(text); got != want {
			t.Errorf("MaskSecrets(%q) = %q, want %q", text, got, want)
		}
	}
}

func TestText(t *testing.T) {
	// A base64url SHA-256 hash that happens to start with sgr_ must not be masked.
	hash := "sgr_" + strings.Repeat("x", 39)
	for text, want := range map[string]string{
		clientSecret + " " + refreshToken: "sgc_... sgr_...",
		hash:                              hash,
		"\u009b2J\u202e\x7f":              `\u009b2J\u202e\u007f`,
		"a\u2066b\u061c\u200f":            `a\u2066b\u061c\u200f`,
		"Zoë \u200d 山田":                   "Zoë \u200d 山田",
	} {
		if got := logsafe.Text(text); got != want {
			t.Errorf("Text(%q) = %q, want %q", text, got, want)
		}
	}
}

func TestJSONSurvivesReencoding(t *testing.T) {
	piece := rapid.OneOf(rapid.String(), rapid.SampledFrom([]string{clientSecret, refreshToken, `\`, `"`, "\n", "\u009b", "\u202e"}))
	isUnsafe := func(r rune) bool { return unicode.IsControl(r) || unicode.Is(unicode.Bidi_Control, r) }

	rapid.Check(t, func(t *rapid.T) {
		text := strings.Join(rapid.SliceOf(piece).Draw(t, "pieces"), "")
		line := logsafe.JSON(strictjson.AppendString(nil, text))
		if bytes.ContainsFunc(line, isUnsafe) {
			t.Fatalf("%q has a control character", line)
		}
		if bytes.Contains(line, []byte(clientSecret)) {
			t.Fatalf("%q has the client secret", line)
		}
		if bytes.Contains(line, []byte(refreshToken)) {
			t.Fatalf("%q has the refresh token", line)
		}

		var decoded string
		if err := json.Unmarshal(line, &decoded); err != nil {
			t.Fatal(err)
		}

		if want := logsafe.Text(text); decoded != want {
			t.Errorf("decoded %q, want %q", decoded, want)
		}
		if reencoded := strictjson.AppendString(nil, decoded); !bytes.Equal(reencoded, line) {
			t.Errorf("re-encoded %s, want %s", reencoded, line)
		}
	})
}
