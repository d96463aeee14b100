package config

import (
	"slices"

	"signet/internal/strictyaml"
)

// LoadOpsAddress returns ops.address from the configuration file at path. It ignores the
// other sections, so that an invalid edit elsewhere in the file does not make a running
// replica fail its health check.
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
