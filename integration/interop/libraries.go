//go:build libraries

package interop

import (
	// These imports keep the dependencies of the programs that the tests build in go.mod.
	// Only the linter compiles this file.
	_ "github.com/MicahParks/keyfunc/v3"
	_ "github.com/lestrrat-go/httprc/v3"
	_ "github.com/lestrrat-go/jwx/v3/jwk"
	_ "github.com/lestrrat-go/jwx/v3/jwt"
	_ "github.com/oapi-codegen/runtime"
	_ "go.yaml.in/yaml/v3"
	_ "google.golang.org/grpc/health"
)
