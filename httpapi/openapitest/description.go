// Package openapitest checks HTTP requests and answers against docs/openapi.yaml,
// for tests.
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

// Spec returns docs/openapi.yaml, which it reads once.
var Spec = sync.OnceValues(func() (*openapi3.T, error) {
	doc, err := openapi3.NewLoader().LoadFromData(docs.OpenAPI)
	if err != nil {
		return nil, fmt.Errorf("reading docs/openapi.yaml: %w", err)
	}
	if err := doc.Validate(context.Background()); err != nil {
		return nil, fmt.Errorf("docs/openapi.yaml: %w", err)
	}
	// The function Check demands that a request which was answered 2xx fits the description. But a
	// list of requests for tokens is answered 200 even if some of its items are malformed. So the
	// description of the items is removed.
	doc.Components.Schemas["TokenRequests"].Value.Properties["tokens"].Value.Items = nil
	return doc, nil
})

// endpoint is the part of the description that belongs to the path and method of a request.
type endpoint struct {
	item       *openapi3.PathItem  // nil = the path is not described
	operation  *openapi3.Operation // nil = the path has no such method
	parameters map[string]string   // values of the path's parameters, by name
}

// find returns the endpoint of a request. ops means that the request was sent to the ops listener.
// find ignores the host of the request, because the servers in the description are only examples.
func find(doc *openapi3.T, r *http.Request, ops bool) endpoint {
	requested := cmp.Or(r.URL.RawPath, r.URL.Path) // the path that the server's router compares
	dir, last := path.Split(requested)
	item := doc.Paths.Value(requested)
	if item == nil { // the last part of the path may be a parameter, and no other part is one
		item = doc.Paths.Find(dir + "{any}") // Find ignores the parameter's name
	}
	if item == nil {
		return endpoint{}
	}
	isOpsPath := len(item.Servers) > 0 // only these paths have servers of their own
	if isOpsPath != ops {
		return endpoint{}
	}
	found := endpoint{item: item, operation: item.GetOperation(r.Method), parameters: map[string]string{}}
	if item.Get != nil {
		// x-any-method marks an endpoint that answers every method as it answers GET.
		anyMethod := item.Extensions["x-any-method"] == true
		// By default, an endpoint needs credentials. The description of a public one overrides that with
		// "security: []". Public endpoints also answer HEAD.
		isPublic := item.Get.Security != nil && len(*item.Get.Security) == 0
		isPublicHead := isPublic && r.Method == http.MethodHead
		if anyMethod || isPublicHead {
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

// describedAnswer returns the description of the answer with this status, or nil if the status is not
// described. If the description has no operation for the request, the answer is one of those that are
// the same for all paths.
func (e endpoint) describedAnswer(doc *openapi3.T, method string, status int) *openapi3.Response {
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
