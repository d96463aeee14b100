package acceptfile

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"signet/auditor/reconcile"
	"signet/testutil/expect"
)

func TestParse(t *testing.T) {
	want := map[string]reconcile.Acceptance{"jti:a": {By: "Ann", Reason: "a drill"}, "b": {By: "Ann"}}
	for name, text := range map[string]string{
		"plain text":        "\ufeff# accepted by Ann\n\n  jti:a  # a drill\nb",
		"commas":            "# accepted by Ann,\r\njti:a,a drill\r\nb,\r\n",
		"semicolons":        "# accepted by Ann;;\r\njti:a;a drill;\r\nb;;\r\n",
		"tabs":              "# accepted by Ann\t\njti:a\ta drill\nb\t\n",
		"quotes":            "\"# accepted by Ann\",\"\"\r\n\"jti:a\",\"a drill\"\r\n\"b\",\"\"\r\n",
		"quotes and tabs":   "\"# accepted by Ann\"\n\"jti:a\"\t\"a drill\"\n\"b\"\n",
		"one quoted column": "# accepted by Ann\n\"jti:a, a drill\"\nb\n",
		"carriage returns":  "# accepted by Ann\rjti:a, a drill\rb\r",
		"joined files":      "# accepted by Bob\n\ufeff## accepted by Ann\njti:a, a drill\nb\n",
		"pasted spaces":     "#\u00a0accepted  by Ann\njti:a,\u00a0a drill\nb\n",
		"line break":        "# accepted by Ann\njti:a;\"a\r\ndrill\"\nb\n",
	} {
		if got := Parse(text); !maps.Equal(byID(got), want) || len(got.Problems) > 0 {
			t.Errorf("%s: got %+v, want %q", name, got, want)
		}
	}
}

func TestParseKindAndDay(t *testing.T) {
	dated := reconcile.Scope{ID: "a", Kind: reconcile.Restore, Date: "2026-11-15"}
	for line, want := range map[string]reconcile.Acceptances{
		"a, a drill, restore@2026-11-15":      {dated: {Reason: "a drill"}},
		"a;a drill;restore@2026-11-15;":       {dated: {Reason: "a drill"}},
		"a\ta drill\trestore@2026-11-15":      {dated: {Reason: "a drill"}},
		`"a","one, two","restore@2026-11-15"`: {dated: {Reason: "one, two"}},
		"a, restore@2026-11-15":               {dated: {}},
		"a, x, restore on 2026-11-15":         {{ID: "a"}: {Reason: "x, restore on 2026-11-15"}},
		"a, x\na, y, restore@2026-11-15":      {{ID: "a"}: {Reason: "x"}, dated: {Reason: "y"}},
	} {
		t.Run(line, func(t *testing.T) { expect.Equal(t, "acceptances", Parse(line).Accepted, want) })
	}
}

func TestMistypedScopeAcceptsNothing(t *testing.T) {
	for line, mistyped := range map[string]bool{
		"a, x, undeclared_signature@2026-1-5":        true,
		"a, x, undeclared_signature @ 2026-01-05":    true,
		"a, x undeclared_signature@2026-01-05":       true,
		"a, undeclared_signature@2026-01-05, x":      true,
		"a, x, undeclared_signature@":                true,
		"a, x, Restore@2026-01-05":                   true,
		"a, x, undeclared-signature@5.1.2026":        true,
		"a, x, restore@DATE":                         true,
		"a, x, KIND@DATE":                            true,
		"a, x, ann@example.com":                      false,
		"a, x, backup@example.com":                   false,
		"a, x, backup@163.com":                       false,
		"a, x, root@10.0.0.1":                        false,
		"a, deployed @ 2026-01-05":                   false,
		"a, like restore@noon, restore@2026-01-05":   false,
		"a, restore@2026-1-5, restore@2026-01-05":    false,
		"backup:es, restore@2026-1-05":               false,
		"day:2026-01-05:ABCDEFGH, restore@2026-1-05": false,
		"# ID, REASON, KIND@DATE":                    false,
	} {
		t.Run(line, func(t *testing.T) {
			got := Parse(line)
			expect.Equal(t, "reported", len(got.Problems) > 0, mistyped)
			expect.Equal(t, "ignored", len(got.Accepted) == 0, mistyped || line[0] == '#')
		})
	}
}

func TestParseKeepsPunctuation(t *testing.T) {
	got := byID(Parse("a, the 5\" disk; see #7\n\"jti:b;#c\";\"said \"\"yes\"\"\"\nd,\"unclosed\ne\n"))
	want := map[string]reconcile.Acceptance{
		"a": {Reason: `the 5" disk; see #7`}, "jti:b;#c": {Reason: `said "yes"`}, "d": {Reason: `"unclosed`}, "e": {},
	}
	if !maps.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func lineNumbers(problems []LineProblem) (lines []int) {
	for _, p := range problems {
		lines = append(lines, p.Line)
	}
	return lines
}

func TestAppendedApprovalIsNotCreditedToPreviousApprover(t *testing.T) {
	for _, last := range []string{"a, planned", "a", "a,", `"a","planned"`, "# a comment", "# accepted by Eve", "a, planned "} {
		t.Run(last, func(t *testing.T) {
			got := Parse("# accepted by Ann\n" + last + "# Accepted by Bob\nb, a drill\n# accepted by Cy\nc, a drill\n")
			expect.Equal(t, "acceptance of b", byID(got)["b"], reconcile.Acceptance{Reason: "a drill"})
			expect.Equal(t, "approver of c", byID(got)["c"].By, "Cy")
			expect.Equal(t, "lines with problems", lineNumbers(got.Problems), []int{2})
		})
	}
}

func TestApproverWithoutNumberSign(t *testing.T) {
	got := Parse("# accepted by Ann\naccepted by Bob\nb, a drill\n")
	if byID(got)["b"].By != "" || !slices.Equal(lineNumbers(got.Problems), []int{2}) {
		t.Errorf("got %+v, want no approver for b, and a note on line 2", got)
	}
}

func TestLinesWithSeveralIDsAreNamed(t *testing.T) {
	ids := strings.NewReplacer("ONE", "0f3c2a9e-0000-4000-8000-000000000001", "TWO", "day:2026-03-01:ABCDEFGH")
	for line, want := range map[string][]int{
		"ONE TWO, a drill":     {4},
		"ONE, TWO, a drill":    {4},
		"ONE;TWO":              {4},
		"  IDs: ONE":           {4},
		"ONE a drill":          {4},
		"ONE, the same as TWO": nil,
		"# ONE TWO":            nil,
		"Request ID,Reason":    nil,
	} {
		t.Run(line, func(t *testing.T) {
			got := Parse("a,\"two\r\nlines\"\r\n\r\n" + ids.Replace(line))
			if !slices.Equal(lineNumbers(got.Problems), want) {
				t.Errorf("got %v, want lines %v", got.Problems, want)
			}
		})
	}
}

func TestBadlyQuotedLineIsNamed(t *testing.T) {
	const id = "0f3c2a9e-0000-4000-8000-000000000001"
	for line, want := range map[string][]int{
		`"ID","a drill"`:   nil,
		`"ID","a drill" `:  {2},
		`  "ID","a drill"`: {2},
		`"ID", "a drill"`:  {2},
		`"ID"," " `:        {2},
		`"ID", "", ""`:     {2},
	} {
		t.Run(line, func(t *testing.T) {
			got := Parse("# accepted by Ann\n" + strings.Replace(line, "ID", id, 1) + "\n")
			_, accepted := byID(got)[id]
			if accepted != (want == nil) || !slices.Equal(lineNumbers(got.Problems), want) {
				t.Errorf("got %+v, want the lines %v to be noted instead of accepted", got, want)
			}
		})
	}
}

func TestRequireNames(t *testing.T) {
	l := Parse("ID,Reason\njti:a, no name\n# accepted by Ann\njti:b\njti:c, a drill\n")
	ignored := lineNumbers(l.RequireNames())
	expect.Equal(t, "ignored lines", ignored, []int{2, 4})
	if len(byID(l)) != 1 {
		t.Fatalf("got %d IDs, want 1: %+v", len(byID(l)), byID(l))
	}
	expect.Equal(t, "approver of jti:c", byID(l)["jti:c"].By, "Ann")
}

func TestQuotedInstructionKeepsApprover(t *testing.T) {
	for line, want := range map[string]string{
		`# first add "# accepted by NAME"`:                  "Ann",
		"# first add `# accepted by NAME`":                  "Ann",
		`# first add "# accepted by NAME"# accepted by Bob`: "",
		`a, "# accepted by Bob"`:                            "",
	} {
		t.Run(line, func(t *testing.T) {
			if got := byID(Parse("# accepted by Ann\n" + line + "\nb, a drill\n"))["b"].By; got != want {
				t.Errorf("got the approver %q, want %q", got, want)
			}
		})
	}
}

func FuzzParse(f *testing.F) {
	f.Add("# accepted by Ann\n\"a\";\"b\nc\"\nd # e")
	f.Fuzz(func(t *testing.T, text string) {
		for id := range byID(Parse(text)) {
			// An empty ID would accept every finding that does not have an ID.
			if strings.TrimSpace(id) == "" || strings.HasPrefix(id, "#") {
				t.Errorf("got invalid ID %q", id)
			}
		}
	})
}
