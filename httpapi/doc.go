// Package httpapi implements Signet's HTTP endpoints: OAuth, the /v1 API, the JWKS and
// discovery documents, and the ops listener's health checks and metrics. It parses requests
// strictly, authenticates the client, calls package issuer, and turns the result into a response.
// Authorization is left to the clients and issuer packages. This package has no client for Vault
// or Redis, and package server opens the listeners.
//
// # How a request is served
//
// Start at [Server.Public] in server.go, which lists the routes, and follow Server.token in
// oauth.go. An authenticated request takes these steps:
//
//  1. Server.serve wraps the request in a call, which holds its state (call.go).
//  2. The handler reads the body, within limits of size and time (form.go, bodies.go). Only
//     /v1/tokens authenticates before it reads the body.
//  3. Server.authenticate finds the one credential, checks it, and rejects a disabled client
//     (authenticate.go). A certificate counts only if there is no other credential (mtls.go).
//     If the client's tokens are bound, dpop.go checks the proof.
//  4. The handler calls the [TokenService], and writes the result or returns an error.
//  5. toErrorResponse chooses an error's status (respond.go), and the request is logged and
//     counted (observe.go, cause.go).
//
// # Endpoints
//
//	/oauth2/token, revoke, introspect   oauth.go; exchange.go for a user's token
//	/oauth2/logout                      logout.go, which also retries logouts that failed
//	/v1/tokens, /v1/jwts/{name}         issue.go; batch.go for several tokens
//	/v1/sessions                        sessions.go
//	/v1/verify                          verify.go, verifyclaims.go, clientcert.go
//	the JWKS, discovery, OpenAPI        documents.go
//	the ops listener                    [Server.Ops], then probes.go
//
// # Dependencies
//
// server.go declares the interfaces, and server/service.go supplies the implementations:
// [TokenService] from package issuer, and [Assertions] from package clients/assertion. Only
// router.go knows the routing library.
package httpapi
