package tlsutil

import "bytes"

// A format is a way to store certificates or keys that Signet does not read.
type format struct {
	name    string
	command string // converts the file OLD to the PEM file NEW
}

func (f format) advice() string { return f.name + "; convert it with `" + f.command + "`" }

var (
	formatDER       = format{"a DER certificate", "openssl x509 -inform DER -in OLD -out NEW"}
	formatDERKey    = format{"a DER private key", "openssl pkey -inform DER -in OLD -out NEW"}
	formatPKCS7     = format{"a PKCS#7 bundle", "openssl pkcs7 -print_certs -inform DER -in OLD -out NEW"}
	formatPKCS7PEM  = format{"a PKCS#7 bundle", "openssl pkcs7 -print_certs -in OLD -out NEW"}
	formatPKCS12    = format{"a PKCS#12 archive", "openssl pkcs12 -nokeys -in OLD -out NEW"}
	formatPKCS12Key = format{"a PKCS#12 archive", "openssl pkcs12 -nocerts -nodes -in OLD -out NEW"}
	formatOpenSSL   = format{"a certificate in OpenSSL's own format", "openssl x509 -in OLD -out NEW"}
	formatSPIFFE    = format{
		"a SPIFFE JSON bundle",
		`jq -r '.keys[] | select(.use == "x509-svid") | "-----BEGIN CERTIFICATE-----", .x5c[0], "-----END CERTIFICATE-----"' OLD > NEW`,
	}
)

// formatsByLabel holds the kinds of PEM block that contain certificates in another format.
var formatsByLabel = map[string]format{
	"PKCS7":               formatPKCS7PEM,
	"TRUSTED CERTIFICATE": formatOpenSSL,
	"X509 CERTIFICATE":    formatOpenSSL,
}

// detectFormat recognizes data that is not PEM. It looks only at the start of ASN.1 data,
// because encoding/asn1 rejects the indefinite lengths that some PKCS#12 writers use.
func detectFormat(data []byte) (format, bool) {
	const (
		sequence      = 0x30
		signedDataOID = "\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x07\x02"
	)

	if bytes.Contains(data, []byte(`"x509-svid"`)) {
		return formatSPIFFE, true
	}
	if len(data) < 2 || data[0] != sequence {
		return format{}, false
	}

	headerLength := 2
	if data[1] > 0x80 { // the long form, in which further bytes hold the length
		headerLength += int(data[1] - 0x80)
	}
	first := data[min(headerLength, len(data)):] // the first element of the sequence
	switch {
	case bytes.HasPrefix(first, []byte(signedDataOID)):
		return formatPKCS7, true
	case bytes.HasPrefix(first, []byte("\x02\x01\x03")): // version 3
		return formatPKCS12, true
	case bytes.HasPrefix(first, []byte("\x02\x01")):
		return formatDERKey, true
	case headerLength > 2 && bytes.HasPrefix(first, []byte{sequence}):
		return formatDER, true
	}
	return format{}, false
}

// containsDER reports whether a binary X.509 v3 certificate appears anywhere in data. It
// looks for the version field and the tag of the serial number that follows.
func containsDER(data []byte) bool { return bytes.Contains(data, []byte("\xa0\x03\x02\x01\x02\x02")) }
