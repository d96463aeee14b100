package openapitest

import (
	"errors"
	"strings"

	"github.com/getkin/kin-openapi/openapi3"
)

// summarize reduces a kin-openapi error to the location of the problem and the reason. The
// original message is much longer, because it includes the entire schema and value.
func summarize(err error) string {
	e := deepestError(err)
	if e == nil {
		return err.Error()
	}
	part, _, _ := strings.Cut(err.Error(), " doesn't match schema") // such as "response body"
	part, _, _ = strings.Cut(part, " has an error")
	reason := e.Reason
	if _, withoutPointer, found := strings.Cut(reason, "': "); found { // the JSON pointer is added below
		reason = withoutPointer
	}
	if pointer := strings.Join(e.JSONPointer(), "/"); pointer != "" {
		part += ": " + pointer
	}
	return part + ": " + reason
}

// deepestError returns the schema error in err that refers to the most deeply nested value.
// When a value matches none of the alternatives of a oneOf, this picks the error from the
// alternative that came closest to matching.
func deepestError(err error) (found *openapi3.SchemaError) {
	switch e := err.(type) { //nolint:errorlint // errors.As would stop at the first alternative
	case openapi3.MultiError:
		for _, alternative := range e {
			if a := deepestError(alternative); a != nil && (found == nil || len(a.JSONPointer()) > len(found.JSONPointer())) {
				found = a
			}
		}
		return found
	case *openapi3.SchemaError:
		if e.Origin == nil {
			return e
		}
	}
	if inner := errors.Unwrap(err); inner != nil {
		return deepestError(inner)
	}
	return nil
}
