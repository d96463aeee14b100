// Package interop tests Signet against third-party software: JWT and OAuth libraries,
// gateways, a browser, go-spiffe and a generated OpenAPI client. Most tests run the manual's
// examples for that software. Package clouds adds the cloud SDKs.
//
// The packages form a separate module so that Signet does not depend on these libraries.
package interop
