package clientcmd

import (
	"bytes"
	"encoding/json"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"

	"signet/clients"
	"signet/cmd/signet/internal/clitest"
	"signet/testutil"
	"signet/testutil/doctest"
	"signet/testutil/expect"
)

// The tests in this file run `signet client test` on the rules that ruleExamples lists.

func TestManualRulesPassTheirTests(t *testing.T) {
	t.Parallel()
	for name, e := range ruleExamples(t) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			code, out := e.test(t, e.clients)

			var result struct {
				Warnings        []string
				UntestedClients []any `json:"untested_clients"`
			}
			if err := json.Unmarshal([]byte(out), &result); err != nil || code != clitest.ExitOK {
				t.Fatalf("got exit code %d for\n%s\n%s", code, e.clients, out)
			}
			expect.Equal(t, "warnings", result.Warnings, []string{})
			expect.Equal(t, "untested clients", result.UntestedClients, []any{})
		})
	}
}

func TestReadmeRuleTestRunsAsPrinted(t *testing.T) {
	readme := doctest.Read(t, "README.md")
	dir := clitest.NewDir(t, map[string]string{"clients.yaml": readme.BlockWith(t, "assertions:")})
	if err := os.Mkdir(filepath.Join(dir, "tests"), 0o700); err != nil {
		t.Fatal(err)
	}
	testutil.WriteIn(t, dir, "tests/deploy.yaml", readme.BlockWith(t, "# tests/deploy.yaml"))
	command, want, _ := strings.Cut(readme.BlockWith(t, "$ signet client test"), "\n...\n")
	t.Chdir(dir)

	out, _ := signet.Run(t, clitest.ExitOK, strings.Fields(strings.TrimPrefix(command, "$ signet "))...)

	clitest.WantContains(t, out, want)
}

// TestManualRulesNeedEachSetting deletes each value from each rule in turn. It does not rely on
// the command's own search for untested conditions, which also omits a rule's `audience` and the
// `subject` of a `users` rule.
func TestManualRulesNeedEachSetting(t *testing.T) {
	t.Parallel()
	for name, e := range ruleExamples(t) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var file map[string][]map[string]any
			if err := yaml.Unmarshal([]byte(e.clients), &file); err != nil {
				t.Fatal(err)
			}
			run := func(t *testing.T) (code int, out string) {
				text, err := json.Marshal(file)
				if err != nil {
					t.Fatal(err)
				}
				return e.test(t, string(text))
			}
			if code, out := run(t); code != clitest.ExitOK {
				t.Fatalf("got exit code %d before any deletion:\n%s", code, out)
			}

			for _, rule := range rulesIn(file["clients"]) {
				withoutEachValue(rule, func(key string) {
					if key == "issuer" || !strings.Contains(e.printed, key) {
						return
					}
					// The README's only stranger for the event is one that the rule's ref keeps out too.
					if key == "event_name" && e.file == "README.md" {
						return
					}
					t.Run("without "+key, func(t *testing.T) {
						if code, _ := run(t); code == clitest.ExitOK {
							t.Errorf("the tests pass with the rule %v", rule)
						}
					})
				})
			}
		})
	}
}

func rulesIn(entries []map[string]any) (rules []map[string]any) {
	for _, entry := range entries {
		for _, setting := range []string{"assertions", "users"} {
			list, _ := entry[setting].([]any)
			for _, item := range list {
				rule, _ := item.(map[string]any)
				rules = append(rules, rule)
			}
		}
	}
	return rules
}

// withoutEachValue calls f once for each value in m, at any depth, while that value is deleted.
// It also deletes the mappings that become empty, because they would make a rule invalid.
func withoutEachValue(m map[string]any, f func(key string)) {
	for _, key := range slices.Sorted(maps.Keys(m)) {
		value := m[key]
		if nested, ok := value.(map[string]any); ok {
			withoutEachValue(nested, func(nestedKey string) {
				if len(nested) == 0 {
					delete(m, key)
				}
				f(nestedKey)
				m[key] = value
			})
			continue
		}

		delete(m, key)
		f(key)
		m[key] = value
	}
}

var (
	// ruleText matches a list of rules, a single rule, or the flag that takes a rule. Unlike
	// other settings named issuer, a rule's is not a URL.
	ruleText = regexp.MustCompile(`(?m)\b(assertions|users)"?:\s*[-\[#]|(\{|- )issuer: [a-z][\w-]*([,}]|$)|--assertion[ =]\S`)
	// ruleSettings matches a code span with settings to add to a rule.
	ruleSettings = regexp.MustCompile(`^(claims: \{|subject: |scope_claim: )`)
	codeSpan     = regexp.MustCompile("`([^`\n]+)`")
)

// mentionedRules lists the code spans that name a feature, and are not for copying.
var mentionedRules = []string{"users: [{issuer: okta}]", "--assertion RULE"}

// printedRules returns the parts of a file that have rules, as in ruleExample.printed.
func printedRules(page doctest.Page) (found []string) {
	if path.Ext(page.Name) != ".md" {
		if ruleText.MatchString(page.Text) {
			return []string{page.Text}
		}
		return nil
	}

	for _, block := range page.Blocks() {
		if ruleText.MatchString(block) {
			found = append(found, block)
		}
	}
	for _, span := range codeSpans(page) {
		if (ruleText.MatchString(span) || ruleSettings.MatchString(span)) && !slices.Contains(mentionedRules, span) {
			found = append(found, span)
		}
	}
	return found
}

func codeSpans(page doctest.Page) (spans []string) {
	for _, m := range codeSpan.FindAllStringSubmatch(page.Prose(), -1) {
		spans = append(spans, m[1])
	}
	return spans
}

func TestEveryManualRuleHasATest(t *testing.T) {
	t.Parallel()
	printed, tests := map[string][]string{}, []string{}
	for _, e := range ruleExamples(t) {
		printed[e.file] = append(printed[e.file], e.printed)
		tests = append(tests, e.tests...)
	}

	for _, name := range filesUnder(t, "README.md", "SECURITY.md", "docs", "deploy") {
		for _, text := range printedRules(doctest.Read(t, name)) {
			if !slices.Contains(printed[name], text) {
				t.Errorf("%s has a rule without a test; write one in %s, and add both to ruleExamples:\n%s", name, otherTests, text)
			}
		}
	}
	for _, name := range filesUnder(t, shippedTests, otherTests) {
		if !slices.Contains(tests, name) {
			t.Errorf("no example in ruleExamples uses the test %s", name)
		}
	}
}

// filesUnder returns the given files of the repository, and those in the given directories,
// except for Go tests.
func filesUnder(t *testing.T, roots ...string) (names []string) {
	t.Helper()
	for _, root := range roots {
		err := fs.WalkDir(os.DirFS(testutil.Root()), path.Clean(root), func(name string, entry fs.DirEntry, err error) error {
			switch {
			case err != nil:
				return err
			case entry.IsDir() && testutil.IsGeneratedOrHidden(name):
				return fs.SkipDir
			case entry.Type().IsRegular() && !testutil.IsGeneratedOrHidden(name) && !strings.HasSuffix(name, "_test.go"):
				names = append(names, name)
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return names
}

// A reader finds a shipped test through a link on a page that prints its rule.
func TestShippedRuleTestsAreLinked(t *testing.T) {
	t.Parallel()
	examples := slices.Collect(maps.Values(ruleExamples(t)))
	for _, name := range filesUnder(t, shippedTests) {
		linked := slices.ContainsFunc(examples, func(e ruleExample) bool {
			return slices.Contains(e.tests, name) && strings.Contains(doctest.Read(t, e.file).Text, strings.TrimPrefix(name, "docs/")+")")
		})
		if !linked {
			t.Errorf("no page with a rule that %s tests links to that file", name)
		}
	}
}

// test runs the example's tests against a clients file, and returns the output as JSON.
func (e ruleExample) test(t *testing.T, clientsFile string) (code int, out string) {
	t.Helper()
	dir := t.TempDir()
	_, hash := clients.NewSecret()
	testutil.WriteIn(t, dir, "example.yaml", strings.ReplaceAll(clientsFile, "sha256:...", hash))
	if e.issuers != "" {
		testutil.WriteIn(t, dir, "issuers.yaml", e.issuers)
	}

	args := []string{"client", "test", "--issuer", doctest.ExampleIssuer, "--clients", dir, "-o", "json"}
	for _, name := range e.tests {
		args = append(args, filepath.Join(testutil.Root(), name))
	}
	for _, block := range e.printedTests {
		args = append(args, testutil.TempFile(t, "test.yaml", block))
	}

	var output bytes.Buffer
	code = signet.Exec(t.Context(), args, &output, &output)
	return code, output.String()
}
