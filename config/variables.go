package config

import (
	"os"
	"regexp"
	"slices"
	"strings"

	"signet/internal/finding"
	"signet/internal/strictyaml"
)

// envSettings lists the settings that accept {env: NAME}. If the variable is unset, the
// setting takes a valid placeholder so that the rest of the file can be validated, and
// [Config.RequireVariables] prevents the setting from being used. The .invalid domain never
// resolves (RFC 6761 section 6.4).
var envSettings = []struct{ field, placeholder string }{
	{"issuer", "https://unset.invalid"},
	{"listen.address", "unset.invalid:0"},
	{"listen.mtls.address", "unset.invalid:0"},
	{"listen.mtls.url", "https://unset.invalid"},
	{"ops.address", "unset.invalid:0"},
	{"vault.address", "https://unset.invalid"},
	{"vault.namespace", "unset"},
	{"redis.addresses", "unset.invalid:6379"},
	// This placeholder appears only in the records of CLI commands, which must keep working
	// in an emergency.
	{"audit.replica", "unset"},
}

// identitySettings lists the settings that identify the deployment. Every command requires
// them.
var identitySettings = []string{"issuer", "vault.namespace"}

// variables records how a configuration file uses environment variables.
type variables struct {
	names      map[string]string // variable names, keyed by setting
	unset      []finding.Finding
	unexpanded []finding.Finding // settings that contain ${NAME}
}

// resolveVariables replaces each {env: NAME} in doc with the variable's value.
func resolveVariables(doc *strictyaml.Document) variables {
	v := variables{names: map[string]string{}}
	for _, s := range envSettings {
		keys := strings.Split(s.field, ".")
		m := doc.Root()
		for _, section := range keys[:len(keys)-1] {
			m = m.Map(section)
		}

		placeholder := s.placeholder
		if s.field == "vault.address" && m.Bool("insecure") {
			placeholder = "http://unset.invalid" // an https address would conflict with vault.insecure
		}
		resolve := func(at strictyaml.Position, name string) string { return v.lookup(at, name, placeholder) }
		for _, literal := range m.ResolveEnv(keys[len(keys)-1], resolve) {
			if name, problem := strictyaml.CheckUnexpanded(literal.Value); problem != "" {
				remedy := "use `{env: " + name + "}` as the whole value, or write the value directly in the file"
				v.unexpanded = append(v.unexpanded, literal.At.Finding(finding.Warn, problem, remedy))
			}
		}
	}
	return v
}

// lookup returns the variable's value, or placeholder if the variable is unset or empty.
func (v *variables) lookup(at strictyaml.Position, name, placeholder string) string {
	value, set := os.LookupEnv(name)
	if value = strings.TrimSpace(value); value != "" {
		v.names[at.Field] = name
		return value
	}
	state := " is not set"
	if set {
		state = " is empty"
	}
	remedy := "set the variable, or write the value directly in the file"
	if strings.HasPrefix(name, "$") {
		remedy = "write the name without $, as in `{env: " + strings.Trim(name, "${}") + "}`"
	}
	v.unset = append(v.unset, at.Finding(finding.Fail, "environment variable "+name+state, remedy))
	return placeholder
}

// quotedValue matches the output of [strictyaml.Quote] and the space that follows it.
var quotedValue = regexp.MustCompile(`"(?:[^"\\]|\\.)*" ?`)

// explain rewrites each violation whose value came from an environment variable, so that it
// names the variable instead of quoting the value. Any variable may hold a secret by mistake,
// such as a connection string. If a literal value contains ${NAME}, that is the likely cause,
// so explain reports it in place of the original problem.
func (v *variables) explain(violations []finding.Finding) []finding.Finding {
	for i := range violations {
		violation := &violations[i]
		if name, ok := v.names[violation.Where]; ok {
			violation.Problem = quotedValue.ReplaceAllString(violation.Problem, "") + " (from environment variable " + name + ")"
		}
		for _, u := range v.unexpanded {
			if u.Where == violation.Where {
				violation.Problem, violation.Remedy = u.Problem, u.Remedy
			}
		}
	}
	return violations
}

// RequireVariables returns a [*strictyaml.Error] if one of the given settings or sections
// refers to an unset or empty environment variable. Without arguments, it covers all settings.
func (c *Config) RequireVariables(sections ...string) error {
	return strictyaml.NewError(c.path, findingsIn(c.variables.unset, sections...))
}

// CheckUnexpanded returns a [*strictyaml.Error] if a setting that accepts {env: NAME}
// contains a literal ${NAME}. A replica only warns about such settings; see
// [Config.Warnings].
func (c *Config) CheckUnexpanded() error { return strictyaml.NewError(c.path, c.variables.unexpanded) }

// findingsIn returns the findings about the given settings or sections, or all if none is given.
func findingsIn(all []finding.Finding, sections ...string) (found []finding.Finding) {
	if len(sections) == 0 {
		return all
	}
	for _, f := range all {
		contains := func(section string) bool { return f.Where == section || strings.HasPrefix(f.Where, section+".") }
		if slices.ContainsFunc(sections, contains) {
			found = append(found, f)
		}
	}
	return found
}
