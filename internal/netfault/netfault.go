// Package netfault names the cause of a failed connection in fixed phrases. Unlike the text
// of an error, a phrase cannot contain an address or a secret, so it is safe to show to
// unauthenticated readers.
package netfault

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"slices"
	"syscall"
)

// NotResponding is the phrase for a timeout.
const NotResponding = "is not responding"

// Describe returns a phrase that completes a sentence about a server, as in "Vault is
// refusing connections", or "" if err is not the error of a failed connection.
func Describe(err error) string {
	is := func(targets ...error) bool {
		return slices.ContainsFunc(targets, func(target error) bool { return errors.Is(err, target) })
	}
	invalid, isInvalid := errors.AsType[x509.CertificateInvalidError](err)
	op, isOp := errors.AsType[*net.OpError](err)
	netErr, isNet := errors.AsType[net.Error](err)

	switch {
	case errors.As(err, new(x509.UnknownAuthorityError)):
		return "has a certificate from an untrusted CA"
	case isInvalid && invalid.Reason == x509.Expired:
		return "has a certificate that has expired or is not yet valid"
	case errors.As(err, new(x509.HostnameError)):
		return "has a certificate for another host name"
	case errors.As(err, new(*tls.CertificateVerificationError)):
		return "has a certificate that cannot be verified"
	case isOp && op.Op == "remote error": // crypto/tls received an alert
		return "is rejecting the TLS handshake or Signet's client certificate"
	case is(http.ErrSchemeMismatch), errors.As(err, new(tls.RecordHeaderError)):
		return "does not use TLS on the configured port"
	case errors.As(err, new(*net.DNSError)): // the DNS server may itself refuse or time out
		return "has a host name that cannot be resolved"
	case is(syscall.ECONNREFUSED):
		return "is refusing connections"
	case is(syscall.EHOSTUNREACH, syscall.ENETUNREACH):
		return "is unreachable over the network"
	case is(syscall.ECONNRESET, syscall.EPIPE, io.EOF, io.ErrUnexpectedEOF):
		return "is closing connections"
	case is(context.DeadlineExceeded, os.ErrDeadlineExceeded), isNet && netErr.Timeout():
		return NotResponding
	}
	return ""
}
