// Package netfault names the cause of a failed connection in fixed phrases. Unlike the text
// of an error, a phrase cannot contain an address or a secret, so it is safe to show to
// unauthenticated readers.
package netfault

import "strings"

// NotResponding is the phrase for a timeout.
const NotResponding = "is not responding"

// faults maps the messages of packages net, crypto/tls and crypto/x509 to phrases. The first
// match wins.
var faults = []struct {
	phrase   string
	messages []string
}{
	{"has a certificate from an untrusted CA", []string{"certificate signed by unknown authority"}},
	{"has a certificate that has expired or is not yet valid", []string{"certificate has expired or is not yet valid"}},
	{"has a certificate for another host name", []string{"certificate is valid for", "certificate is not valid for any names", "cannot validate certificate for"}},
	{"has a certificate that cannot be verified", []string{"failed to verify certificate"}},
	{"is rejecting the TLS handshake or Signet's client certificate", []string{"remote error: tls:"}},
	{"does not use TLS on the configured port", []string{"HTTP response to HTTPS client", "does not look like a TLS handshake"}},
	{"has a host name that cannot be resolved", []string{"no such host", ": lookup "}}, // the DNS server may itself refuse or time out
	{"is refusing connections", []string{"connection refused"}},
	{"is unreachable over the network", []string{"no route to host", "network is unreachable"}},
	{"is closing connections", []string{"connection reset", "broken pipe", "EOF"}},
	{NotResponding, []string{"timeout", "timed out", "deadline exceeded"}},
}

// Describe returns a phrase that completes a sentence about a server, as in "Vault is
// refusing connections", or "" if message does not describe a failed connection. It takes
// the text of the error, because client libraries do not always preserve the error's type.
func Describe(message string) string {
	for _, f := range faults {
		for _, m := range f.messages {
			if strings.Contains(message, m) {
				return f.phrase
			}
		}
	}
	return ""
}
