package docs_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"signet/testutil"
)

// TestMetricsReference checks that metrics.md lists exactly the metrics that the code
// declares, with the right types and labels. It parses the source code instead of scraping
// a server, because a scrape omits metrics that have no series yet.
func TestMetricsReference(t *testing.T) {
	t.Parallel()
	declared := declaredMetrics(t)
	row := regexp.MustCompile("(?m)^\\| `(signet_\\w+)` \\| (\\w+) \\|([^|]*)\\| \\S")
	for _, m := range row.FindAllStringSubmatch(string(testutil.ReadFile(t, "metrics.md")), -1) {
		name, got := m[1], formatMetric(m[2], regexp.MustCompile(`\w+`).FindAllString(m[3], -1))
		if want, ok := declared[name]; !ok {
			t.Errorf("metrics.md lists %s twice, or the code does not declare it", name)
		} else if got != want {
			t.Errorf("%s: metrics.md has %q, want %q", name, got, want)
		}
		delete(declared, name)
	}
	for name, want := range declared {
		t.Errorf("metrics.md does not list %s (%s)", name, want)
	}
}

// TestRunbooks checks that operations.md has a runbook for each alert, in the section for
// the alert's severity. It also checks that every runbook belongs to an existing alert.
func TestRunbooks(t *testing.T) {
	t.Parallel()
	alerts := string(testutil.ReadFile(t, "../deploy/prometheus/alerts.yaml"))
	want := map[string][]string{}
	for _, m := range regexp.MustCompile(`(?s)- alert: (\w+).*?labels: \{severity: (\w+)\}`).FindAllStringSubmatch(alerts, -1) {
		want[m[2]] = append(want[m[2]], m[1])
	}
	for severity, title := range map[string]string{"page": "Paging alerts", "ticket": "Non-paging alerts"} {
		_, section, _ := strings.Cut(string(testutil.ReadFile(t, "operations.md")), "\n## "+title+"\n")
		section, _, _ = strings.Cut(section, "\n## ")
		var got []string
		for _, m := range heading.FindAllStringSubmatch(section, -1) {
			got = append(got, m[1])
		}
		slices.Sort(got)
		slices.Sort(want[severity])
		if len(got) == 0 || !slices.Equal(got, want[severity]) {
			t.Errorf("%s: got runbooks %q, want %q", title, got, want[severity])
		}
	}
}

// formatMetric formats a metric's type and labels for comparison.
func formatMetric(kind string, labels []string) string {
	return kind + " {" + strings.Join(slices.Sorted(slices.Values(labels)), ", ") + "}"
}

// declaredMetrics returns the type and labels of each metric that is declared outside of
// tests, keyed by the metric's name. The values are formatted by formatMetric.
func declaredMetrics(t *testing.T) map[string]string {
	t.Helper()
	metrics := map[string]string{}
	err := fs.WalkDir(tree, ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && shouldSkip(name):
			return fs.SkipDir
		case path.Ext(name) != ".go" || strings.HasSuffix(name, "_test.go"):
			return nil
		}
		text := string(testutil.ReadFile(t, "../"+name))
		if !strings.Contains(text, "client_golang/prometheus") {
			return nil
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, text, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		for _, m := range metricsIn(file) {
			if path.Dir(name) == "vaultkeys/vaultapi" {
				// The server package adds this label by wrapping vaultapi's registerer.
				m.labels = append(m.labels, "login")
			}
			metrics[m.name] = formatMetric(m.kind, m.labels)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return metrics
}

type metric struct {
	name, kind string
	labels     []string
}

// metricsIn returns the metrics that a file declares. A metric may be declared directly, or
// through a local helper such as counter(suffix, help, labels...) that adds a prefix to the
// name.
func metricsIn(file *ast.File) (metrics []metric) {
	variables := map[string]ast.Expr{} // the first definition of each name
	var calls []*ast.CallExpr
	for node := range ast.Preorder(file) {
		switch n := node.(type) {
		case *ast.AssignStmt:
			if id, ok := n.Lhs[0].(*ast.Ident); ok && n.Tok == token.DEFINE && variables[id.Name] == nil {
				variables[id.Name] = n.Rhs[0]
			}
		case *ast.CallExpr:
			calls = append(calls, n)
		}
	}
	for _, call := range calls {
		if m, ok := parseMetric(call, variables); ok && !strings.HasSuffix(m.name, "_") {
			metrics = append(metrics, m)
		}
		id, ok := call.Fun.(*ast.Ident)
		if !ok {
			continue
		}
		helper, ok := variables[id.Name].(*ast.FuncLit)
		if !ok {
			continue
		}
		for node := range ast.Preorder(helper) {
			if m, ok := parseMetric(node, variables); ok {
				m.name += stringsIn(call.Args[0])[0]
				m.labels = append(m.labels, stringsIn(call.Args[2:]...)...)
				metrics = append(metrics, m)
			}
		}
	}
	return metrics
}

// parseMetric returns the metric that node declares, if any. It recognizes calls to
// prometheus.NewDesc, and calls to constructors whose first argument is an options struct
// such as prometheus.CounterOpts.
func parseMetric(node ast.Node, variables map[string]ast.Expr) (m metric, ok bool) {
	call, ok := node.(*ast.CallExpr)
	if !ok || len(call.Args) == 0 {
		return m, false
	}
	if selectorName(call.Fun) == "NewDesc" { // Signet's collectors export only gauges
		return metric{name: stringsIn(call.Args[0])[0], kind: "gauge", labels: stringsIn(call.Args[2])}, true
	}
	firstArg := call.Args[0]
	if id, ok := firstArg.(*ast.Ident); ok {
		firstArg = variables[id.Name]
	}
	options, ok := firstArg.(*ast.CompositeLit)
	if !ok {
		return m, false
	}
	kind, isOptions := strings.CutSuffix(selectorName(options.Type), "Opts")
	if !isOptions {
		return m, false
	}
	m = metric{kind: strings.ToLower(kind), labels: stringsIn(call.Args[1:]...)}
	for node := range ast.Preorder(options) {
		if field, ok := node.(*ast.KeyValueExpr); ok {
			m.labels = append(m.labels, stringsIn(field.Key)...) // the keys of ConstLabels
			if id, ok := field.Key.(*ast.Ident); ok && id.Name == "Name" {
				m.name = stringsIn(field.Value)[0]
			}
		}
	}
	return m, m.name != ""
}

// selectorName returns "Name" if expr has the form x.Name, and "" otherwise.
func selectorName(expr ast.Expr) string {
	if s, ok := expr.(*ast.SelectorExpr); ok {
		return s.Sel.Name
	}
	return ""
}

// stringsIn returns the string literals in exprs, except those in function literals.
func stringsIn(exprs ...ast.Expr) (values []string) {
	for _, expr := range exprs {
		ast.Inspect(expr, func(node ast.Node) bool {
			if literal, ok := node.(*ast.BasicLit); ok && literal.Kind == token.STRING {
				value, _ := strconv.Unquote(literal.Value) // the parser has validated it
				values = append(values, value)
			}
			_, isFunc := node.(*ast.FuncLit)
			return !isFunc
		})
	}
	return values
}
