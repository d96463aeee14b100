package httpapi

import (
	"encoding/base64"
	"encoding/pem"
	"net/url"
	"strings"

	"signet/clients"
	"signet/issuer"
)

// clientCertHeader carries the certificate that a caller presented to a gateway (RFC 9440).
// The certificate is only compared with the one that a token is bound to. It is never used
// to authenticate a client.
const clientCertHeader = "Client-Cert"

// forwardedThumbprint returns the thumbprint of the certificate that a gateway forwards
// with a certificate-bound token. It fails unless trusted is true, which means that the
// gateway has opted in to using the Client-Cert header.
//
// Opting in is required because a gateway that does not set the header itself passes on
// whatever its caller sent. Such a header would prove nothing, since certificates are
// public.
func forwardedThumbprint(c *call, trusted bool) (string, error) {
	c.Header().Set("Vary", "*") // disable caching, since gateways cache by token alone
	if !trusted {
		return "", issuer.Reject(issuer.InvalidToken,
			"the token is bound to a certificate, but this gateway does not check certificates; its operator must add &certificate=header to the gateway's /v1/verify URL and configure the gateway to set the Client-Cert header")
	}
	var der []byte
	if values := c.request.Header[clientCertHeader]; len(values) == 1 {
		der = parseClientCert(values[0])
	}
	if len(der) == 0 {
		return "", issuer.Reject(issuer.InvalidToken,
			"the token is bound to a certificate, but the gateway did not forward exactly one certificate; present the certificate in the TLS handshake, or have the operator check that the gateway sends Client-Cert in RFC 9440 format or as URL-encoded PEM")
	}
	return clients.Thumbprint(der), nil
}

// parseClientCert decodes a single certificate from a structured-field byte sequence (RFC
// 9440 section 2.1) or from URL-encoded PEM, which nginx sends. It returns nil for anything
// else.
func parseClientCert(value string) []byte {
	if encoded, ok := strings.CutPrefix(value, ":"); ok {
		encoded, closed := strings.CutSuffix(encoded, ":")
		der, err := base64.RawStdEncoding.DecodeString(strings.TrimRight(encoded, "=")) // RFC 8941 section 4.2.7
		if !closed || err != nil {
			return nil
		}
		return der
	}

	text, err := url.PathUnescape(value)
	if err != nil || !strings.HasPrefix(text, "-----BEGIN CERTIFICATE-----") || strings.Count(text, "-----BEGIN") != 1 {
		return nil
	}
	block, rest := pem.Decode([]byte(text))
	if block == nil || len(rest) > 0 {
		return nil
	}
	return block.Bytes
}
