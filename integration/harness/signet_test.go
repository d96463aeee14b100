package harness

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestMetric(t *testing.T) {
	t.Parallel()
	ops := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, `# TYPE plain gauge
plain 1
plain_total 2
labeled{kind="a"} 4
labeled{kind="b} c"} 8
labeled_total{kind="a"} 16
`)
	}))
	defer ops.Close()

	for name, c := range map[string]struct {
		metric, label string
		want          float64
	}{
		"without labels":     {"plain", "", 1},
		"a label it lacks":   {"plain", `kind="a"`, 0},
		"every series":       {"labeled", "", 12},
		"one series":         {"labeled", `kind="a"`, 4},
		"a space in a label": {"labeled", `kind="b} c"`, 8},
		"unknown":            {"label", "", 0},
	} {
		t.Run(name, func(t *testing.T) {
			if got := (&Signet{OpsURL: ops.URL}).Metric(t, c.metric, c.label); got != c.want {
				t.Errorf("got %v, want %v", got, c.want)
			}
		})
	}
}
