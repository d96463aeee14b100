package config

import (
	"slices"
	"strings"

	"signet/internal/finding"
	"signet/internal/strictyaml"
)

// LoadOpsAddress returns ops.address from the configuration file at path. It ignores the
// other sections, so that a bad edit does not fail the health check of a running replica.
func LoadOpsAddress(path string) (string, error) {
	data, err := readFile(path)
	if err != nil {
		return "", err
	}
	doc := strictyaml.Parse(data)
	if !doc.Parsed() {
		return "", doc.Err(path)
	}
	ops := address(doc.Root().Map("ops"), DefaultOpsAddress)
	violations := slices.DeleteFunc(doc.Violations(), func(v finding.Finding) bool { return !within(v.Where, "ops") })
	return ops, strictyaml.NewError(path, violations)
}

// within reports whether field is section or one of its settings.
func within(field, section string) bool {
	return field == section || strings.HasPrefix(field, section+".")
}
