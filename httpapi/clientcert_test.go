package httpapi

import (
	"bytes"
	"encoding/base64"
	"encoding/pem"
	"net/url"
	"testing"
)

// Both encodings of the Client-Cert header must round-trip. A gateway might append its own
// value to a header that the caller sent, instead of overwriting the header. The joined
// value must not yield a certificate.
func FuzzParseClientCert(f *testing.F) {
	f.Add([]byte("certificate"), ":YQ==:")
	f.Add([]byte{0xfb, 0xff}, "-----BEGIN%20CERTIFICATE-----%0AYQ==%0A-----END%20CERTIFICATE-----%0A")
	f.Fuzz(func(t *testing.T, der []byte, callerValue string) {
		parseClientCert(callerValue) // must not panic
		for _, value := range []string{
			":" + base64.StdEncoding.EncodeToString(der) + ":",
			url.PathEscape(string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))),
		} {
			if got := parseClientCert(value); !bytes.Equal(got, der) {
				t.Errorf("%q: got %x, want %x", value, got, der)
			}
			if got := parseClientCert(callerValue + ", " + value); len(got) > 0 {
				t.Errorf("%q joined with %q: got %x, want nothing", callerValue, value, got)
			}
		}
	})
}

func TestParseClientCertRejects(t *testing.T) {
	t.Parallel()
	const begin, end = "-----BEGIN CERTIFICATE-----\n", "-----END CERTIFICATE-----\n"
	const block = begin + "YQ==\n" + end
	for name, value := range map[string]string{
		"unclosed sequence":   ":YQ==",
		"invalid base64":      ":YWJj!:",
		"text before":         "text\n" + block,
		"text after":          block + "text",
		"damaged first block": begin + "!\n" + end + block,
		"truncated block":     begin,
	} {
		if got := parseClientCert(value); got != nil {
			t.Errorf("%s: got %q, want nil", name, got)
		}
	}
}
