// Package docs embeds the machine-readable parts of the documentation.
package docs

import _ "embed"

// OpenAPI is the OpenAPI description of Signet's HTTP API. Signet also serves this document.
//
//go:embed openapi.yaml
var OpenAPI []byte

// AuditRecord is the JSON Schema for issuance records. Tests validate records against it.
//
//go:embed audit-record.v1.schema.json
var AuditRecord []byte
