package strictyaml_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"signet/internal/finding"
	"signet/internal/strictyaml"
)

type settings struct {
	name, mode string
	list       []strictyaml.StringItem
	on         bool
	n          int
	d          time.Duration
	at         time.Time
	sub        string
	items      []string
}

func wantSettings(t *testing.T, name string, got, want settings) {
	t.Helper()
	if diff := cmp.Diff(got, want, cmp.AllowUnexported(settings{})); diff != "" {
		t.Errorf("%s (-got +want):\n%s", name, diff)
	}
}

func read(text string) (settings, error) {
	doc := strictyaml.Parse([]byte(text))
	var s settings
	if doc.Parsed() {
		root := doc.Root()
		s = settings{
			name: root.Required("name", "orders"),
			mode: root.Choice("mode", "fast", "slow"),
			list: root.Strings("list"),
			on:   root.Bool("on"),
			n:    root.Int("n", strictyaml.IntRange{Default: 7, Min: 1, Max: 10}),
			d:    root.Duration("d", strictyaml.DurationRange{Default: time.Minute, Min: time.Second, Max: time.Hour}),
			at:   root.Time("at"),
			sub:  root.Map("sub").String("key", "none"),
		}
		for _, m := range root.Maps("items") {
			s.items = append(s.items, m.Required("id", "x"))
		}
	}
	return s, doc.Err("dir/settings.yaml")
}

func violations(t testing.TB, err error) []finding.Finding {
	t.Helper()
	if err == nil {
		return nil
	}
	verr, ok := errors.AsType[*strictyaml.Error](err)
	if !ok {
		t.Fatalf("%v is not a *strictyaml.Error", err)
	}
	return verr.Violations
}

// A wantViolation is an expected violation. Test tables use unkeyed literals, so the field
// order matters.
type wantViolation struct {
	line    int
	field   string
	problem string // expected substring of Problem
	remedy  string // expected substring of Remedy
}

func checkViolations(t *testing.T, err error, wants ...wantViolation) {
	t.Helper()
	got := violations(t, err)
	for i, w := range wants {
		if i >= len(got) {
			t.Errorf("missing violation: %+v", w)
			continue
		}
		g := got[i]
		if g.Line != w.line || g.Where != w.field || !strings.Contains(g.Problem, w.problem) || !strings.Contains(g.Remedy, w.remedy) {
			t.Errorf("violation %d:\n got %+v\nwant %+v", i, g, w)
		}
	}
	for _, g := range got[min(len(wants), len(got)):] {
		t.Errorf("unexpected violation: %+v", g)
	}
}
