// Package main hosts the code from docs/verifying.md, which a test adds. The blank imports keep
// that code's dependencies in go.mod.
package main

import (
	_ "github.com/MicahParks/keyfunc/v3"
	_ "github.com/coreos/go-oidc/v3/oidc"
	_ "github.com/lestrrat-go/httprc/v3"
	_ "github.com/lestrrat-go/jwx/v3/jwk"
	_ "github.com/lestrrat-go/jwx/v3/jwt"
	_ "google.golang.org/grpc/health"
)
