package openapitest

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/getkin/kin-openapi/openapi3"
)

// An Example pairs a request example from the spec with the response example of the same name.
type Example struct {
	Name   string // such as "POST /oauth2/token invalid_grant"
	Client string // a client ID from x-clients, or "nobody"
	Ops    bool   // whether the request goes to the ops listener
	// Fault is true for an example of a 5xx response. Such a response depends on the
	// server's state, so the example has no request.
	Fault bool
	// Limited is true for an example of a 429, which has no request either.
	Limited bool

	// The request.
	Method string
	Target string // path and query
	Header http.Header
	Bearer string // if set, an access token to send instead of client credentials
	Body   string

	// The expected response.
	status int
	schema *openapi3.Schema // nil if there is no body
	want   any              // the expected body
}

// Examples returns all examples in doc.
func Examples(doc *openapi3.T) (all []Example, err error) {
	for _, path := range doc.Paths.Keys() {
		item := doc.Paths.Value(path)
		for method, operation := range item.Operations() {
			for name := range exampleNames(operation) {
				// An example can override the default client with x-client.
				ex := Example{
					Name: method + " " + path + " " + name, Client: "login", Ops: len(item.Servers) > 0,
					Method: method, Target: path, Header: http.Header{},
				}
				if err := ex.buildRequest(operation, name); err != nil {
					return nil, fmt.Errorf("%s: %w", ex.Name, err)
				}
				ex.findResponse(operation, name)
				all = append(all, ex)
			}
		}
	}
	return all, nil
}

// exampleNames returns the names of all examples in an operation's parameters, request body
// and responses.
func exampleNames(operation *openapi3.Operation) map[string]bool {
	names := map[string]bool{}
	add := func(content openapi3.Content) {
		for _, media := range content {
			for name := range media.Examples {
				names[name] = true
			}
		}
	}
	for _, p := range operation.Parameters {
		add(openapi3.Content{"": {Examples: p.Value.Examples}}) // a parameter has no content type
	}
	if operation.RequestBody != nil {
		add(operation.RequestBody.Value.Content)
	}
	for _, response := range operation.Responses.Map() {
		add(response.Value.Content)
	}
	return names
}

// value returns the value of the named example, or nil if it does not exist. It also
// applies the example's x-client, x-bearer and x-status extensions to ex. If the operation
// has several responses without a body, x-status selects the expected one.
func (ex *Example) value(examples openapi3.Examples, name string) any {
	example := examples[name]
	if example == nil {
		return nil
	}
	if client, ok := example.Value.Extensions["x-client"].(string); ok {
		ex.Client = client
	}
	if token, ok := example.Value.Extensions["x-bearer"].(string); ok {
		ex.Bearer = token
	}
	if status, ok := example.Value.Extensions["x-status"].(float64); ok {
		ex.status = int(status)
	}
	return example.Value.Value
}

// buildRequest assembles the request from the parameter and body examples that have the
// given name.
func (ex *Example) buildRequest(operation *openapi3.Operation, name string) error {
	query := url.Values{}
	for _, p := range operation.Parameters {
		value := ex.value(p.Value.Examples, name)
		if value == nil {
			continue
		}
		text := fmt.Sprint(value)
		switch p.Value.In {
		case openapi3.ParameterInPath:
			ex.Target = strings.ReplaceAll(ex.Target, "{"+p.Value.Name+"}", url.PathEscape(text))
		case openapi3.ParameterInQuery:
			query.Set(p.Value.Name, text)
		case openapi3.ParameterInHeader:
			ex.Header.Set(p.Value.Name, text)
		}
	}
	if len(query) > 0 {
		ex.Target += "?" + query.Encode()
	}
	if operation.RequestBody == nil {
		return nil
	}
	for contentType, media := range operation.RequestBody.Value.Content {
		ex.Header.Set("Content-Type", contentType)
		value := ex.value(media.Examples, name)
		if form, ok := value.(map[string]any); ok && contentType == "application/x-www-form-urlencoded" {
			ex.Body = encodeForm(form)
			continue
		}
		text, err := json.Marshal(value)
		if err != nil {
			return err
		}
		ex.Body = string(text)
	}
	return nil
}

func encodeForm(form map[string]any) string {
	values := url.Values{}
	for name, value := range form {
		list, isList := value.([]any)
		if !isList {
			list = []any{value}
		}
		for _, item := range list {
			values.Add(name, fmt.Sprint(item))
		}
	}
	return values.Encode()
}

// findResponse sets the expected response to the one that has an example with the given
// name. If no response has such an example, findResponse falls back to the response without
// a body, since that response cannot have examples.
func (ex *Example) findResponse(operation *openapi3.Operation, name string) {
	for status, response := range operation.Responses.Map() {
		if len(response.Value.Content) == 0 && ex.schema == nil && ex.status == 0 {
			ex.status, _ = strconv.Atoi(status)
		}
		for _, media := range response.Value.Content {
			if example := media.Examples[name]; example != nil {
				ex.status, _ = strconv.Atoi(status)
				ex.schema = media.Schema.Value
				ex.want = example.Value.Value
				ex.Fault = ex.status >= http.StatusInternalServerError
				ex.Limited = ex.status == http.StatusTooManyRequests
			}
		}
	}
}

// Compare returns an error if a response differs from the example. It skips values whose
// schema specifies a format, such as dates, because they vary between runs. [Check]
// validates those values.
func (ex *Example) Compare(status int, body []byte) error {
	if status != ex.status {
		return fmt.Errorf("status %d, want %d: %s", status, ex.status, body)
	}
	if ex.schema == nil {
		return nil
	}
	got := normalize(ex.schema, decode(body))
	want := normalize(ex.schema, ex.want)
	if !reflect.DeepEqual(got, want) {
		return fmt.Errorf("got  %v\nwant %v", got, want)
	}
	return nil
}

// decode parses body as JSON, falling back to a string.
func decode(body []byte) (value any) {
	if json.Unmarshal(body, &value) != nil {
		return string(body)
	}
	return value
}

// normalize replaces every value whose schema specifies a format with the name of that
// format.
func normalize(schema *openapi3.Schema, value any) any {
	if schema.Format != "" {
		return "<" + schema.Format + ">"
	}
	switch v := value.(type) {
	case map[string]any:
		members := maps.Clone(v)
		for name, member := range schema.Properties {
			if inner, ok := members[name]; ok {
				members[name] = normalize(member.Value, inner)
			}
		}
		value = members
	case []any:
		if schema.Items != nil {
			items := slices.Clone(v)
			for i := range items {
				items[i] = normalize(schema.Items.Value, items[i])
			}
			value = items
		}
	}
	for _, part := range slices.Concat(schema.AllOf, schema.AnyOf, schema.OneOf) {
		value = normalize(part.Value, value)
	}
	return value
}
