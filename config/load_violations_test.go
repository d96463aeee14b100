package config_test

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"signet/config"
	"signet/internal/finding"
	"signet/internal/strictyaml"
	"signet/testutil"
)

// TestViolations checks that each invalid configuration yields exactly the expected violations.
func TestViolations(t *testing.T) {
	for _, c := range readBadConfigs(t) {
		t.Run(c.name, func(t *testing.T) {
			_, err := config.Parse("signet.yaml", []byte(c.text))
			var verr *strictyaml.Error
			if !errors.As(err, &verr) {
				t.Fatalf("got error %v, want *strictyaml.Error for:\n%s", err, c.text)
			}
			if len(verr.Violations) != len(c.want) {
				t.Errorf("got %d violations, want %d:\n%v", len(verr.Violations), len(c.want), err)
			}
			for _, w := range c.want {
				if !slices.ContainsFunc(verr.Violations, func(v finding.Finding) bool { return matches(v, w) }) {
					t.Errorf("line %d lacks the violation %+v; got:\n%v\nfor:\n%s", w.Line, w, err, c.text)
				}
			}
			if strings.Contains(err.Error(), "s3cret") { // every secret in the cases contains this string
				t.Errorf("error leaks a secret: %v", err)
			}
		})
	}
}

// The unknown key "met" is equally similar to several known settings. The test parses the
// file repeatedly to expose any dependence on map iteration order.
func TestSuggestionIsDeterministic(t *testing.T) {
	for range 50 {
		_, err := config.Parse("signet.yaml", []byte("vault: {auth: {method: token_file, token_file: x, met: y}}"))
		if err == nil || !strings.Contains(err.Error(), "did you mean cert?") {
			t.Fatalf("got %v, want the remedy to suggest cert", err)
		}
	}
}

// matches reports whether v has the same line and field as want, and whether its problem
// and remedy contain the substrings given in want.
func matches(v, want finding.Finding) bool {
	sameLocation := v.Line == want.Line && v.Where == want.Where
	return sameLocation && strings.Contains(v.Problem, want.Problem) && strings.Contains(v.Remedy, want.Remedy)
}

// A badConfig is the text of an invalid signet.yaml, with the violations that it must yield.
type badConfig struct {
	name, text string
	want       []finding.Finding
}

// readBadConfigs returns the cases in testdata/bad.txt, which describes its own format, and
// two that are awkward to write there.
func readBadConfigs(t testing.TB) []badConfig {
	t.Helper()
	all := []badConfig{
		{"empty", "", []finding.Finding{{Problem: "the file is empty", Remedy: "add the settings"}}},
		{"control_character", completed("# \x01\n"), []finding.Finding{{Line: 8, Problem: "control characters", Remedy: "UTF-8"}}},
	}
	_, cases, _ := strings.Cut(string(testutil.ReadFile(t, "testdata/bad.txt")), "\n-- ")

	for text := range strings.SplitSeq(cases, "\n-- ") {
		name, body, _ := strings.Cut(text, " --\n")
		c := badConfig{name: name, text: validSections(body)}
		lineNumber := 1

		for line := range strings.Lines(body) {
			expectation, ok := strings.CutPrefix(line, "#!")
			if !ok {
				c.text += line
				lineNumber = strings.Count(c.text, "\n")
				continue
			}

			parts := strings.Split(expectation, "|")
			if len(parts) != 3 {
				t.Fatalf("%s: bad expectation %q", name, line)
			}

			c.want = append(c.want, finding.Finding{
				Line: lineNumber, Where: strings.TrimSpace(parts[0]), Problem: strings.TrimSpace(parts[1]), Remedy: strings.TrimSpace(parts[2]),
			})
		}

		all = append(all, c)
	}

	return all
}

// validSections returns the required sections that fragment neither defines nor removes.
func validSections(fragment string) (text string) {
	for _, section := range []string{
		"issuer: https://tokens.example.com\n",
		"vault:\n  address: https://vault.example.com:8200\n  auth: {method: approle, role_id: {file: role_id}, secret_id: {file: secret_id}}\n",
		"rings:\n  - {name: signet-es256, algorithm: ES256}\n",
		"redis: {tls: {}}\n",
	} {
		key, _, _ := strings.Cut(section, ":")
		if !strings.Contains("\n"+fragment, "\n"+key+":") && !strings.Contains(fragment, "# no "+key+"\n") {
			text += section
		}
	}
	return text
}

func completed(fragment string) string { return validSections(fragment) + fragment }

func TestErrorText(t *testing.T) {
	_, err := config.Load(testutil.TempFile(t, "signet.yaml", completed("rings: [{name: a, retire_margin: 22s}]\n")))
	const want = "signet.yaml:6: rings[0].retire_margin: 22s is so short that a key version could be retired before its last token expires: the minimum is " +
		"2 * clock_skew (5s) + refresh_interval (10s) + the request deadline (3s) = 23s; set retire_margin to 23s or more"
	if err == nil || err.Error() != want {
		t.Errorf("got  %v\nwant %s", err, want)
	}
}

func TestMissingFile(t *testing.T) {
	if _, err := config.Load(filepath.Join(t.TempDir(), "none.yaml")); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("got error %v, want os.ErrNotExist", err)
	}
}
