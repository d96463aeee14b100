package redistest

import (
	"testing"

	"signet/testutil"
	"signet/testutil/pemtest"
)

// PEMFiles holds the paths of a CA certificate, a certificate and its key.
type PEMFiles struct{ CA, Cert, Key string }

// Certificates writes a certificate and its key to temporary files. The certificate can be
// used by both clients and servers, and is valid for redis.test and 127.0.0.1. It is
// self-signed, so CA and Cert are the same file.
func Certificates(t testing.TB) PEMFiles {
	t.Helper()
	cert, key := pemtest.Pair(t, "redis.test")
	certFile := testutil.TempFile(t, "cert.pem", cert)
	return PEMFiles{CA: certFile, Cert: certFile, Key: testutil.TempFile(t, "key.pem", key)}
}
