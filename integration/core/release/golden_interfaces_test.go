package release_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"

	"signet/clients"
	"signet/config"
	"signet/integration/harness"
	"signet/internal/finding"
	"signet/internal/strictyaml"
	"signet/testutil/doctest"
)

// TestGoldenSettings compares the settings that the parsers of both files know, their
// documented defaults and the environment variables with the golden file. Package config checks
// that the documented defaults are the real ones.
func TestGoldenSettings(t *testing.T) {
	f := facts{}
	parseConfig := func(text string) []finding.Finding {
		_, err := config.Parse("signet.yaml", []byte(text))
		if invalid, ok := errors.AsType[*strictyaml.Error](err); ok {
			return invalid.Violations
		}
		return nil
	}

	parseClients := func(text string) []finding.Finding { return clients.ParseDocument("clients.yaml", text).Violations }
	f.addSettings("signet.yaml ", "{%s}", parseConfig)
	f.addSettings("clients.yaml ", "{%s}", parseClients)

	// These mappings reveal their keys only if another key is present.
	f.addSettings("signet.yaml vault.auth.", "{vault: {auth: {method: approle, %s}}}", parseConfig)
	f.addSettings("clients.yaml clients[].secrets[].", "{clients: [{secrets: [{hash: x, %s}]}]}", parseClients)
	f.addSettings("clients.yaml clients[].audiences[].", "{clients: [{audiences: [{audience: x, %s}]}]}", parseClients)
	page := doctest.Read(t, "docs/reference/signet-yaml.md")
	tables := page.Text + doctest.Read(t, "docs/reference/clients-yaml.md").Text

	for _, row := range regexp.MustCompile("(?m)^\\| `([\\w.\\[\\]]+)` \\|[^|\n]+\\| `([^`]+)`[ ,]").FindAllStringSubmatch(tables, -1) {
		for _, name := range []string{"signet.yaml " + row[1], "clients.yaml clients[]." + row[1]} {
			if len(f[name]) > 0 {
				f.add(name, "default "+row[2])
			}
		}
	}

	for _, row := range regexp.MustCompile("(?m)^\\| (`[^|]+)").FindAllStringSubmatch(page.Section(t, "Environment variables").Text, -1) {
		for _, name := range regexp.MustCompile(`[A-Z][A-Z_]+`).FindAllString(row[1], -1) {
			f.add("environment "+name, "variable")
		}
	}
	f.compare(t, "settings.txt")
}

// addSettings adds the keys of a mapping, and those below it. It learns them from the remedy for
// an unknown key. The template is a document with %s in place of the mapping's entries.
func (f facts) addSettings(prefix, template string, parse func(text string) []finding.Finding) {
	const unknown = "no_such_setting"
	for _, v := range parse(fmt.Sprintf(template, unknown+": 1")) {
		keys, ok := strings.CutPrefix(v.Remedy, "use one of ")
		if !ok || !strings.HasSuffix(v.Where, unknown) {
			continue
		}
		for key := range strings.SplitSeq(keys, ", ") {
			f.add(prefix+key, "setting")
			f.addSettings(prefix+key+".", fmt.Sprintf(template, key+": {%s}"), parse)
			f.addSettings(prefix+key+"[].", fmt.Sprintf(template, key+": [{%s}]"), parse)
		}
	}
}

// TestGoldenAlerts compares each alert and its severity, by which users route it, with the
// golden file.
func TestGoldenAlerts(t *testing.T) {
	f := facts{}
	for _, group := range list(parseYAML(t, doctest.Read(t, "deploy/prometheus/alerts.yaml").Text)["groups"]) {
		for _, rule := range list(at(group, "rules")) {
			f.add(fmt.Sprint(at(rule, "alert")), fmt.Sprint(at(rule, "labels", "severity")))
		}
	}
	f.compare(t, "alerts.txt")
}

// TestGoldenChart compares the values that the chart's schema allows, and their defaults, with
// the golden file.
func TestGoldenChart(t *testing.T) {
	f := facts{}
	var addSchema, addDefaults func(prefix string, v any)
	addSchema = func(prefix string, schema any) {
		for key, property := range mapping(at(schema, "properties")) {
			f.add(prefix+key, "value")
			addSchema(prefix+key+".", property)
		}
	}

	addDefaults = func(prefix string, values any) {
		for key, value := range mapping(values) {
			if len(mapping(value)) > 0 {
				addDefaults(prefix+key+".", value)
				continue
			}
			text, err := json.Marshal(value)
			if err != nil {
				t.Fatal(err)
			}
			f.add(prefix+key, "default "+string(text))
		}
	}

	addSchema("", parseYAML(t, doctest.Read(t, "deploy/chart/values.schema.json").Text))
	addDefaults("", parseYAML(t, doctest.Read(t, "deploy/chart/values.yaml").Text))
	f.compare(t, "chart.txt")
}

// compareRoutes compares the routes that a replica both describes and serves, with their
// parameters, statuses and error codes, with the golden file. The other tests check each response
// against that description.
func compareRoutes(t *testing.T, s *harness.Signet) {
	spec := parseYAML(t, string(s.Get(t, "/openapi.yaml").Want(t, http.StatusOK).Body))
	resolve := func(v any) any {
		if ref, ok := at(v, "$ref").(string); ok {
			return at(spec, strings.Split(ref, "/")[1:]...)
		}
		return v
	}

	f := facts{}
	addResponse := func(name, prefix string, response any) {
		for _, content := range mapping(at(resolve(response), "content")) {
			schema := at(content, "schema", "properties", "error")
			for _, code := range append(list(at(schema, "enum")), at(schema, "const")) {
				if code != nil {
					f.add(name, fmt.Sprint(prefix, code))
				}
			}
		}
	}

	for _, response := range mapping(at(spec, "components", "responses")) {
		addResponse("error codes", "", response) // some, such as not_found, belong to no route
	}

	for path, item := range mapping(spec["paths"]) {
		url := s.URL + path
		if at(item, "servers") != nil {
			url = s.OpsURL + path
		}

		for key, operation := range mapping(item) {
			method := strings.ToUpper(key)
			if at(operation, "responses") == nil || !isRouted(t, method, url) {
				continue
			}
			route := method + " " + path
			for status, response := range mapping(at(operation, "responses")) {
				f.add(route, status)
				addResponse(route, status+" ", response)
			}
			for _, parameter := range list(at(operation, "parameters")) {
				f.add(route, fmt.Sprint(at(resolve(parameter), "in"), " ", at(resolve(parameter), "name")))
			}
		}
	}

	f.compare(t, "routes.txt")
}

// isRouted reports whether a replica has a handler for the method and URL.
func isRouted(t *testing.T, method, url string) bool {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, url, http.NoBody)
	if err != nil {
		t.Fatal(err)
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	_ = resp.Body.Close()
	return !slices.Contains([]int{http.StatusNotFound, http.StatusMethodNotAllowed}, resp.StatusCode)
}

// at returns the value below the given keys of a decoded document, or nil if there is none.
func at(v any, keys ...string) any {
	for _, key := range keys {
		v = mapping(v)[key]
	}
	return v
}

func mapping(v any) map[string]any {
	m, _ := v.(map[string]any)
	return m
}

func list(v any) []any {
	items, _ := v.([]any)
	return items
}

func parseYAML(t *testing.T, text string) (doc map[string]any) {
	t.Helper()
	if err := yaml.Unmarshal([]byte(text), &doc); err != nil {
		t.Fatal(err)
	}
	return doc
}
