// Package openapitest validates HTTP requests and responses against docs/openapi.yaml.
package openapitest

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"path"
	"sync"

	"github.com/getkin/kin-openapi/openapi3"

	"signet/docs"
)

// Spec returns the parsed docs/openapi.yaml.
var Spec = sync.OnceValues(func() (*openapi3.T, error) {
	doc, err := openapi3.NewLoader().LoadFromData(docs.OpenAPI)
	if err != nil {
		return nil, fmt.Errorf("reading docs/openapi.yaml: %w", err)
	}
	if err := doc.Validate(context.Background()); err != nil {
		return nil, fmt.Errorf("docs/openapi.yaml: %w", err)
	}
	// [Check] requires every request that received a 2xx response to conform to the spec. A
	// batch request receives a 200 even if some of its items are malformed, so the items
	// must be left unconstrained.
	doc.Components.Schemas["TokenRequests"].Value.Properties["tokens"].Value.Items = nil
	return doc, nil
})

// An endpoint is the part of the spec that matches a request.
type endpoint struct {
	item       *openapi3.PathItem  // nil if the path is undocumented
	operation  *openapi3.Operation // nil if the method is undocumented
	parameters map[string]string   // path parameters by name
}

// findEndpoint returns the endpoint that matches r on the ops listener or, if ops is false,
// on the public listener. It ignores the host, because the servers listed in the spec are
// only examples.
func findEndpoint(doc *openapi3.T, r *http.Request, ops bool) endpoint {
	requestPath := cmp.Or(r.URL.RawPath, r.URL.Path) // the path that the server's router matches on
	dir, last := path.Split(requestPath)
	item := doc.Paths.Value(requestPath)
	if item == nil { // only the last segment can be a parameter
		item = doc.Paths.Find(dir + "{any}") // Find ignores the parameter's name
	}
	if item == nil {
		return endpoint{}
	}
	isOpsPath := len(item.Servers) > 0 // only ops paths have their own servers list
	if isOpsPath != ops {
		return endpoint{}
	}
	found := endpoint{item: item, operation: item.GetOperation(r.Method), parameters: map[string]string{}}
	if item.Get != nil {
		// x-any-method marks an endpoint that treats every method as GET.
		anyMethod := item.Extensions["x-any-method"] == true
		// Unauthenticated endpoints have "security: []" and also support HEAD.
		unauthenticated := item.Get.Security != nil && len(*item.Get.Security) == 0
		unauthenticatedHead := unauthenticated && r.Method == http.MethodHead
		if anyMethod || unauthenticatedHead {
			found.operation = item.Get
		}
	}
	if found.operation == nil {
		return found
	}
	for _, p := range found.operation.Parameters {
		if p.Value.In == openapi3.ParameterInPath {
			found.parameters[p.Value.Name], _ = url.PathUnescape(last)
		}
	}
	return found
}

// responseSpec returns the documented response for status, or nil if there is none. If the
// request does not match an operation, the response is looked up among those that all paths
// share.
func (e endpoint) responseSpec(doc *openapi3.T, method string, status int) *openapi3.Response {
	var ref *openapi3.ResponseRef
	switch {
	case e.operation != nil:
		ref = e.operation.Responses.Status(status)
	case e.item == nil && status == http.StatusNotFound:
		ref = doc.Components.Responses["NotFound"]
	case e.item != nil && method == http.MethodOptions && status == http.StatusNoContent:
		ref = doc.Components.Responses["Options"]
	case e.item != nil && status == http.StatusMethodNotAllowed:
		ref = doc.Components.Responses["OtherMethod"]
	}
	if ref == nil {
		return nil
	}
	return ref.Value
}
