package tokencmd

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"signet/cmd/signet/internal/cli"
	"signet/internal/tlsutil"
	"signet/internal/wait"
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

func (r *tokenRequest) loadCertificate() (tls.Certificate, error) {
	return tlsutil.LoadPair(r.certFile, cmp.Or(r.keyFile, r.certFile))
}

// certificateCheckInterval is how often --out looks for a renewed certificate.
const certificateCheckInterval = time.Second

// awaitRenewal waits for the given delay, or until the --cert file has changed, because a
// token that is bound to the previous certificate does not work with the new one. It returns
// false as soon as ctx is done.
func (r *tokenRequest) awaitRenewal(ctx context.Context, delay time.Duration) bool {
	if r.certFile == "" {
		return wait.Sleep(ctx, delay)
	}
	start := time.Now()
	for remaining := delay; remaining > 0; remaining = delay - wait.Elapsed(start, time.Now()) {
		if !wait.Sleep(ctx, min(remaining, certificateCheckInterval)) {
			return false
		}
		// Loading fails while only one of the certificate and the key has been replaced.
		pair, err := r.loadCertificate()
		if err == nil && !slices.EqualFunc(pair.Certificate, r.certificate.Certificate, bytes.Equal) {
			break
		}
	}
	return true
}

// trustAdvice explains how to trust the CA of one of Signet's listeners.
func (r *tokenRequest) trustAdvice() string {
	const advice = "pass the PEM file of its CA with --ca-cert"
	if r.certFile == "" {
		return advice
	}
	return advice + "; that file replaces the system roots, so if the issuer and the mutual TLS listener have different CAs, put both in the file"
}

// presentCertificate configures the HTTP client to authenticate with r.certificate. The
// client must have been created by [tlsutil.NewClient].
func (r *tokenRequest) presentCertificate(client *http.Client) error {
	transport, ok := client.Transport.(*http.Transport)
	if !ok {
		return errors.New("the HTTP client does not support certificates")
	}
	transport.TLSClientConfig.Certificates = []tls.Certificate{r.certificate}
	return nil
}

// mutualTLSBase returns the base URL of Signet's mutual TLS listener, which it reads from
// the authorization server metadata (RFC 8705 section 5).
func (r *tokenRequest) mutualTLSBase(ctx context.Context, client *http.Client) (string, error) {
	address := r.base() + "/.well-known/openid-configuration"
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return "", err
	}

	status, body, err := r.send(client, req)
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
		return "", fmt.Errorf("%s returned %d without valid metadata: %s must be Signet's own URL", address, status, r.baseFlag())
	}

	base, ok := strings.CutSuffix(metadata.Aliases.Token, tokenPath)
	if !ok || !strings.HasPrefix(base, "https://") || !isIssuerURL(base) {
		return "", fmt.Errorf("%s has no https token endpoint in mtls_endpoint_aliases: --cert requires listen.mtls in Signet's configuration", address)
	}
	return base, nil
}
