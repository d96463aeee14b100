package strictyaml_test

import (
	"testing"

	"signet/internal/strictyaml"
)

func TestJSONKeepsValuesAsWritten(t *testing.T) {
	t.Parallel()
	for value, want := range map[string]string{
		"[0, -17, 12.5, -0.25]":      "[0,-17,12.5,-0.25]",
		"0.0000001":                  "0.0000001",
		"18446744073709551615":       "18446744073709551615",
		"18446744073709551616":       `"18446744073709551616"`,
		`["1.10", '010', 1.2.3]`:     `["1.10","010","1.2.3"]`,
		"[1e3, 089, 12:30, no]":      `["1e3","089","12:30","no"]`,
		"2026-01-31":                 `"2026-01-31"`,
		"!!timestamp 2026-01-31":     `"2026-01-31"`,
		"[true, null, [], {}]":       "[true,null,[],{}]",
		"{1.10: a, 200: b, true: c}": `{"1.10":"a","200":"b","true":"c"}`,
		"|\n  a,":                    `"a,\n"`,
		`["a,", "“a”", O’Brien]`:     `["a,","“a”","O’Brien"]`,
	} {
		doc := strictyaml.Parse([]byte("v: " + value + "\n"))
		if got := doc.Root().JSON(); got != `{"v":`+want+"}" {
			t.Errorf("%s: got %s, want v to be %s", value, got, want)
		}
		checkViolations(t, doc.Err(""))
	}
}

func TestJSONRejectsValuesThatWouldChange(t *testing.T) {
	t.Parallel()
	for value, want := range map[string]wantViolation{
		"1.10":                   {1, "v", "YAML reads 1.10 as 1.1", "quote the value, or write 1.1 if"},
		"2.0":                    {1, "v", "2.0 as 2", "quote"},
		".5":                     {1, "v", ".5 as 0.5", "quote"},
		"1.0e3":                  {1, "v", "1.0e3 as 1000", "quote"},
		"0.12345678901234567890": {1, "v", "as 0.12345678901234568", "quote"},
		"0123":                   {1, "v", "0123 as 83", "quote"},
		"0x10":                   {1, "v", "0x10 as 16", "quote"},
		"1_000":                  {1, "v", "1_000 as 1000", "quote"},
		"+4930123":               {1, "v", "+4930123 as 4930123", "quote"},
		"\n- 1\n- a: 1.10":       {3, "v[1].a", "1.10 as 1.1", "quote"},
		"&a 1.10":                {1, "v", "1.10 as 1.1", "quote"},
		"!!str 1.10":             {1, "v", "got a tag", "use only"},
		".inf":                   {1, "v", "cannot be represented as JSON", "finite numbers"},
		"{a: 1, a: 2}":           {1, "v.a", "duplicate key", "merge"},
		"{1: a, '1': b}":         {1, "v.1", "duplicate key", "merge"},
		"{name: Acme, Inc}":      {1, "v.Inc", "has no value", "set a value"},
		"3,":                     {1, "v", "ends in a comma", "remove the comma"},
		"[“a”]":                  {1, "v[0]", "curly quotes", "straight quotes"},
		"{“a”: b}":               {1, `v."“a”"`, "curly quotes", "straight quotes"},
	} {
		t.Run(value, func(t *testing.T) {
			t.Parallel()
			doc := strictyaml.Parse([]byte("v: " + value + "\n"))
			doc.Root().JSON()
			checkViolations(t, doc.Err(""), want)
		})
	}
}
