package openapitest

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/getkin/kin-openapi/openapi3"
	"github.com/getkin/kin-openapi/openapi3filter"
	"github.com/getkin/kin-openapi/routers"
)

// An Exchange is a request and its response.
type Exchange struct {
	Request *http.Request // the body is read through GetBody
	Ops     bool          // whether the request went to the ops listener
	Status  int
	Header  http.Header
	Body    []byte
}

// Check returns an error if e violates the OpenAPI spec. Every response must conform to the
// spec. A request must conform only if it received a 2xx response, because the server is
// expected to reject invalid requests. Under load, only a sample of the exchanges is
// checked; see [isSampled].
func Check(e Exchange) error {
	doc, err := Spec()
	if err != nil {
		return err
	}
	ep := findEndpoint(doc, e.Request, e.Ops)
	if !isSampled(exchangeKind{operation: ep.operation, status: e.Status}) {
		return nil
	}
	if err := checkExchange(doc, ep, e); err != nil {
		return fmt.Errorf("%s %s returned %d: %s", e.Request.Method, e.Request.URL.Path, e.Status, summarize(err))
	}
	return nil
}

func checkExchange(doc *openapi3.T, ep endpoint, e Exchange) error {
	spec := ep.responseSpec(doc, e.Request.Method, e.Status)
	if err := checkResponse(doc, spec, e); err != nil {
		return err
	}
	isSuccess := e.Status/100 == 2
	if ep.operation == nil || !isSuccess {
		return nil
	}
	return checkRequest(doc, ep, e.Request)
}

// schemaCache holds the schemas that kin-openapi has compiled as JSON Schema 2020-12.
//
// Not every schema is compiled that way. If a schema contains references but no keyword
// specific to 2020-12, kin-openapi validates it under the OpenAPI 3.0 rules, which reject
// null. See compileJSONSchema2020 in that library.
var schemaCache openapi3.JSONSchema2020Cache

func options() *openapi3filter.Options {
	return &openapi3filter.Options{
		SkipSettingDefaults:     true,
		AuthenticationFunc:      checkAuthScheme,
		SchemaValidationOptions: []openapi3.SchemaValidationOption{openapi3.WithJSONSchema2020Cache(&schemaCache)},
	}
}

// checkResponse validates a response against spec. Because kin-openapi skips validation for
// some methods and statuses, every response is passed to it as a 200 response to a GET
// request.
func checkResponse(doc *openapi3.T, spec *openapi3.Response, e Exchange) error {
	if spec == nil {
		return errors.New("undocumented status")
	}
	allowed := slices.Clone(httpHeaders)
	for name := range spec.Headers {
		allowed = append(allowed, http.CanonicalHeaderKey(name))
	}
	for name := range e.Header {
		// OpenAPI has no syntax for a family of headers, so the spec ends the name with a *.
		documented := slices.ContainsFunc(allowed, func(pattern string) bool {
			prefix, family := strings.CutSuffix(pattern, "*")
			return name == pattern || family && strings.HasPrefix(name, prefix)
		})
		if !documented {
			return fmt.Errorf("undocumented header %s", name)
		}
	}
	if len(spec.Content) == 0 && len(e.Body) > 0 {
		return errors.New("undocumented body")
	}
	operation := &openapi3.Operation{Responses: openapi3.NewResponses(openapi3.WithStatus(http.StatusOK, &openapi3.ResponseRef{Value: spec}))}
	options := options()
	options.ExcludeResponseBody = e.Request.Method == http.MethodHead
	return openapi3filter.ValidateResponse(context.Background(), &openapi3filter.ResponseValidationInput{
		RequestValidationInput: &openapi3filter.RequestValidationInput{
			Request: &http.Request{Method: http.MethodGet}, Route: &routers.Route{Spec: doc, Operation: operation},
		},
		Status: http.StatusOK, Header: e.Header, Body: io.NopCloser(bytes.NewReader(e.Body)), Options: options,
	})
}

// httpHeaders are generic HTTP headers that the spec omits.
var httpHeaders = []string{"Connection", "Content-Length", "Content-Type", "Date", "Vary"}

func checkRequest(doc *openapi3.T, ep endpoint, r *http.Request) error {
	r = r.Clone(context.Background())
	if r.GetBody != nil {
		body, err := r.GetBody()
		if err != nil {
			return err
		}
		text, err := io.ReadAll(body)
		if err != nil {
			return err
		}
		// Without GetBody, kin-openapi cannot go back to the original body.
		r.Body, r.GetBody = io.NopCloser(bytes.NewReader(blankBatchItems(text))), nil
	}
	return openapi3filter.ValidateRequest(context.Background(), &openapi3filter.RequestValidationInput{
		Request: r, PathParams: ep.parameters, Options: options(),
		Route: &routers.Route{Spec: doc, PathItem: ep.item, Operation: ep.operation},
	})
}

// blankBatchItems replaces each item of a batch request with an empty object, and returns
// any other body unchanged. A batch receives a 200 even if an item has a duplicate member,
// which kin-openapi refuses to decode when it is built with Go 1.27.
func blankBatchItems(body []byte) []byte {
	var batch map[string][]json.RawMessage
	if json.Unmarshal(body, &batch) != nil || len(batch) != 1 || len(batch["tokens"]) == 0 {
		return body
	}
	return []byte(`{"tokens":[{}` + strings.Repeat(",{}", len(batch["tokens"])-1) + "]}")
}

// checkAuthScheme verifies that the request uses the given security scheme, which is either
// an Authorization header scheme or a client certificate. kin-openapi calls this function
// for each scheme that the endpoint accepts.
func checkAuthScheme(_ context.Context, input *openapi3filter.AuthenticationInput) error {
	r := input.RequestValidationInput.Request
	if input.SecurityScheme.Type == "mutualTLS" {
		if r.TLS == nil || len(r.TLS.PeerCertificates) == 0 {
			return errors.New("the request has no client certificate")
		}
		return nil
	}
	scheme, _, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	if !strings.EqualFold(scheme, input.SecurityScheme.Scheme) {
		return errors.New("the request has no credentials")
	}
	return nil
}

func init() {
	// The spec describes HTML as a plain string.
	openapi3filter.RegisterBodyDecoder("text/html", openapi3filter.PlainBodyDecoder)
	openapi3filter.RegisterBodyDecoder("application/x-www-form-urlencoded", decodeForm)
}

// decodeForm decodes a form body, treating empty parameters as absent (RFC 6749 section 3.1).
func decodeForm(body io.Reader, header http.Header, schema *openapi3.SchemaRef, encoding openapi3filter.EncodingFn) (any, error) {
	text, err := io.ReadAll(body)
	if err != nil {
		return nil, err
	}
	form, err := url.ParseQuery(string(text))
	if err != nil {
		return nil, err
	}
	maps.DeleteFunc(form, func(_ string, values []string) bool { return strings.Join(values, "") == "" })
	return openapi3filter.UrlencodedBodyDecoder(strings.NewReader(form.Encode()), header, schema, encoding)
}
