package tokencmd

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"signet/cmd/signet/internal/cli"
	"signet/internal/tlsutil"
)

func (r *tokenRequest) validateCertificate() error {
	switch {
	case r.certFile == "" && r.keyFile != "":
		return cli.Usagef("--key requires --cert")
	case r.certFile == "":
	case r.secretFile != "" || r.assertionFlagSet:
		return cli.Usagef("--cert cannot be combined with --client-secret-file or --assertion-file")
	case r.client == "" && r.jwt == "":
		return cli.Usagef("--cert requires --client")
	}
	return nil
}

// presentCertificate configures the HTTP client to authenticate with the current contents
// of the --cert and --key files. The client must have been created by [tlsutil.NewClient].
func (r *tokenRequest) presentCertificate(client *http.Client) error {
	pair, err := tlsutil.LoadPair(r.certFile, cmp.Or(r.keyFile, r.certFile))
	if err != nil {
		return fmt.Errorf("loading --cert and --key: %w", err)
	}
	transport, ok := client.Transport.(*http.Transport)
	if !ok {
		return errors.New("the HTTP client does not support certificates")
	}
	transport.TLSClientConfig.Certificates = []tls.Certificate{pair}
	return nil
}

// mutualTLSBase returns the base URL of Signet's mutual TLS listener, which it reads from
// the authorization server metadata (RFC 8705 section 5).
func (r *tokenRequest) mutualTLSBase(ctx context.Context, client *http.Client) (string, error) {
	address := strings.TrimRight(r.issuer, "/") + "/.well-known/openid-configuration"
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return "", err
	}
	status, body, err := send(client, req)
	if err != nil {
		return "", err
	}
	if isTransient(status) {
		return "", fmt.Errorf("%w: %s returned %d", errUnavailable, address, status)
	}
	var metadata struct {
		Aliases struct {
			Token string `json:"token_endpoint"`
		} `json:"mtls_endpoint_aliases"`
	}
	if status != http.StatusOK || json.Unmarshal(body, &metadata) != nil {
		return "", fmt.Errorf("%s returned %d without valid metadata: --issuer must be Signet's own URL", address, status)
	}
	base, ok := strings.CutSuffix(metadata.Aliases.Token, tokenPath)
	if !ok || !strings.HasPrefix(base, "https://") || !isIssuerURL(base) {
		return "", fmt.Errorf("%s has no https token endpoint in mtls_endpoint_aliases: --cert requires listen.mtls in Signet's configuration", address)
	}
	return base, nil
}
