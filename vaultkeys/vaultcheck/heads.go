package vaultcheck

import (
	"context"

	"signet/vaultkeys/transit"
)

// Heads says whether Vault is configured to log heads (docs/deploy/vault.md#make-vault-log-heads).
type Heads string

// The values of Heads.
const (
	HeadsLogged    Heads = "logged"
	HeadsNotLogged Heads = "not_logged" // the header is omitted or hashed
	HeadsUnknown   Heads = "unknown"
)

// auditedHeaders lists the headers that Vault logs, including its defaults, in lowercase.
// Reading it requires sudo in the root namespace, which none of Signet's policies grants.
const auditedHeaders = "sys/config/auditing/request-headers"

// ReadHeads reads Vault's setting with the operator's connection, which may be nil. The server's
// version is no substitute, because an administrator can change the default.
func ReadHeads(ctx context.Context, operator transit.ReadWriter) Heads {
	if operator == nil {
		return HeadsUnknown
	}
	var data struct {
		Headers map[string]struct {
			HMAC bool `json:"hmac"`
		} `json:"headers"`
	}
	if _, err := operator.Read(ctx, auditedHeaders, &data); err != nil || data.Headers == nil {
		return HeadsUnknown
	}
	if header, listed := data.Headers["x-correlation-id"]; !listed || header.HMAC {
		return HeadsNotLogged
	}
	return HeadsLogged
}

// Explain describes h and says what to do next.
func (h Heads) Explain() (detail, advice string) {
	const reconcile = "`signet audit reconcile` counts the heads that reach the log"
	switch h {
	case HeadsLogged:
		return "Vault is configured to log heads (X-Correlation-Id) unhashed", reconcile
	case HeadsNotLogged:
		return "Vault does not log heads (X-Correlation-Id) unhashed, so the audit cannot prove that the issuance records are unedited",
			"run `vault write " + auditedHeaders + "/X-Correlation-Id hmac=false` in the root namespace (docs/deploy/vault.md#make-vault-log-heads)"
	case HeadsUnknown:
	}
	return "cannot tell whether Vault logs heads (X-Correlation-Id), because that requires a token with sudo in the root namespace", reconcile
}
