package config

import (
	"slices"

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
	v := resolveVariables(doc)
	ops := address(doc.Root().Map("ops"), DefaultOpsAddress)
	violations := slices.Concat(v.explain(doc.Violations()), v.unset)
	return ops, strictyaml.NewError(path, findingsIn(violations, "ops"))
}
