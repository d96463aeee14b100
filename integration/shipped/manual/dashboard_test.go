package manual

import (
	"encoding/json"
	"fmt"
	"os/exec"
	"strconv"
	"strings"
	"testing"
	"time"

	"signet/integration/harness"
	"signet/testutil"
	"signet/testutil/doctest"
)

type dashboardPanel struct {
	Type, Title string
	Targets     []struct {
		Expr    string
		Instant bool
	}
	FieldConfig struct {
		Defaults struct {
			Mappings []struct {
				Options map[string]struct{ Color string }
			}
			Thresholds struct {
				Steps []struct {
					Color string
					Value *float64
				}
			}
		}
	}
}

// color applies the panel's mappings and thresholds to a value, which is "" for no data.
func (p *dashboardPanel) color(value string) string {
	for _, mapping := range p.FieldConfig.Defaults.Mappings {
		if option, ok := mapping.Options[value]; ok {
			return option.Color
		}
	}
	color := "green" // Grafana's default base threshold, which also colors "No data"
	number, err := strconv.ParseFloat(value, 64)
	for _, step := range p.FieldConfig.Defaults.Thresholds.Steps {
		if step.Value == nil || (err == nil && number >= *step.Value) {
			color = step.Color
		}
	}
	return color
}

// lastValue runs the panel's query, and returns the last value of its first series, or "".
func (p *dashboardPanel) lastValue(t *testing.T, promtool, url string) (string, error) {
	t.Helper()
	args := []string{"query", "-o", "json", "range"}
	if p.Targets[0].Instant {
		args[3] = "instant"
	}
	query := strings.NewReplacer("$job", "signet", "$namespace", "production", "$__rate_interval", "1m").Replace(p.Targets[0].Expr)
	out, err := exec.CommandContext(t.Context(), promtool, append(args, url, query)...).Output()
	if err != nil {
		return "", err
	}
	var series []struct {
		Value  [2]any
		Values [][2]any
	}
	if err := json.Unmarshal(out, &series); err != nil || len(series) == 0 {
		return "", err
	}
	if values := series[0].Values; len(values) > 0 {
		return fmt.Sprint(values[len(values)-1][1]), nil
	}
	return fmt.Sprint(series[0].Value[1]), nil
}

// TestDashboardIsNotGreenWithoutReplicas queries a real Prometheus for each panel that shows a
// current value. The keeper outlives the replica, as it can in its own pod.
func TestDashboardIsNotGreenWithoutReplicas(t *testing.T) {
	t.Parallel()
	prometheus, promtool := harness.NeedProgram(t, "prometheus", "prometheus"), harness.NeedProgram(t, "prometheus", "promtool")
	var dashboard struct{ Panels []dashboardPanel }
	if err := json.Unmarshal([]byte(doctest.Read(t, "deploy/grafana/signet.json").Text), &dashboard); err != nil {
		t.Fatal(err)
	}
	stack := harness.New(t, &harness.Options{Replicas: 2, Keeper: true})
	stack.Signet(1).Stop(t)
	harness.StartChild(t, "keeper", stack.Binary, "keeper", "--config", stack.Config(1))
	config := testutil.TempFile(t, "prometheus.yml", doctest.Read(t, "docs/deploy/production.md").BlockWith(t, "scrape_configs",
		"rule_files: [alerts.yaml]", "", "15s", "2s",
		"signet-0.example.com:9090", strings.TrimPrefix(stack.Signet(0).OpsURL, "http://"),
		"signet-1.example.com:9090", strings.TrimPrefix(stack.Signet(1).OpsURL, "http://")))
	address := harness.FreeAddr(t)
	harness.StartChild(t, "prometheus", prometheus, "--config.file", config, "--storage.tsdb.path", t.TempDir(), "--web.listen-address", address)

	wantNoPanel := func(color string) {
		for _, p := range dashboard.Panels {
			if p.Type == "timeseries" {
				continue
			}
			harness.Eventually(t, time.Minute, p.Title+" is not "+color, func() bool {
				value, err := p.lastValue(t, promtool, "http://"+address)
				return err == nil && p.color(value) != color
			})
		}
	}
	wantNoPanel("red")
	stack.Signet(0).Kill()
	wantNoPanel("green")
}
