package redistest

import (
	"testing"

	"signet/testutil/filetest"
	"signet/testutil/pemtest"
)

// PEMFiles contains the paths of three PEM files: a certificate authority, a certificate and its key.
type PEMFiles struct{ CA, Cert, Key string }

// Certificates writes the files of a certificate for redis.test and 127.0.0.1, which servers and
// clients can use. The certificate is self-signed, so CA and Cert are the same file.
func Certificates(t testing.TB) PEMFiles {
	t.Helper()
	cert, key := pemtest.Pair(t, "redis.test")
	certFile := filetest.New(t, "cert.pem", cert)
	return PEMFiles{CA: certFile, Cert: certFile, Key: filetest.New(t, "key.pem", key)}
}
