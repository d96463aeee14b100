// Package clients implements the client registry, which determines who may authenticate and
// which tokens they may request. Clients are defined in a YAML file, or in a directory of
// YAML files, and are reloaded when the files change. Everything is denied unless a
// client's entry allows it. An entry or file that is rejected as invalid never grants any
// access.
//
// Start at client.go. A [Client] is one entry, and its methods answer what that client may do.
// The [Registry] in registry.go holds the current clients. The package verifies no JWT; package
// clients/assertion does, with the issuers and rules that it finds here.
//
// # Who a caller is
//
//	a secret            [Registry.Authenticate], then secret.go and expiry.go
//	a certificate       [Registry.AuthenticateCertificate] in certificate.go
//	a workload's JWT    [Registry.MatchAssertions] in issuers.go, then claims.go
//	a user's token      [UserRule.Subject] in users.go
//
// A client that these find may still be disabled or rejected, which the caller must check.
//
// # What a client may have
//
//	grants, subjects, audiences    client.go
//	scopes                         [ScopePolicy] in scope.go
//	lifetimes, key rings, limits   [Defaults] in lifetimes.go, which adds signet.yaml's settings
//	claims                         ownclaims.go, workloadclaims.go
//
// # How files become clients
//
//  1. files.go polls the files, and loads one once it has stopped changing.
//  2. parse.go validates a file's entries. A setting with rules of its own has a file of its own,
//     such as audiences.go, certificaterules.go and wildcards.go.
//  3. resolve.go connects rules to their issuers, and rejects those that admit strangers.
//  4. merge.go combines all files, resolves conflicts, and publishes an
//     immutable snapshot. Requests read the snapshot without a lock.
//
// If a file has errors, rejected.go decides which of its entries stay active.
//
// # Advice and tools
//
// Files such as ambiguity.go, overlap.go and notes.go find settings that are valid but doubtful,
// and mismatch.go explains a rejection for the log. None of them decides access. Commands read
// policy through inspect.go, and check an edit with draft.go and document.go.
//
// # IDs and patterns
//
// A client ID consists of 1 to 128 characters from the set A-Z a-z 0-9 . _ ~ @ / and -.
// Colons are excluded because HTTP Basic credentials are split at the first colon, and many
// libraries skip the form encoding that RFC 6749 section 2.3.1 requires.
//
// In subject and scope patterns, and in `assertions` rules, * matches one or more characters
// other than : and /. A pattern must match the whole value and never matches a value that
// contains a *. To allow a scope that contains a literal *, list its exact name with each *
// escaped as \*.
package clients
