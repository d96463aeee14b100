package tlsutil_test

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"math/big"
	"slices"
	"strings"
	"testing"
	"time"

	"signet/internal/tlsutil"
	"signet/testutil"
)

func TestLoadPairSortsChain(t *testing.T) {
	t.Parallel()
	root := issue(t, template{name: "root", isCA: true}, nil)
	intermediate := issue(t, template{name: "intermediate", isCA: true}, root)
	leaf := issue(t, template{name: "leaf"}, intermediate)
	renewedLeaf := issue(t, template{name: "renewed leaf", key: leaf.key, notAfter: 2 * time.Hour}, intermediate)
	futureLeaf := issue(t, template{name: "future leaf", key: leaf.key, notBefore: time.Hour, notAfter: 3 * time.Hour}, intermediate)
	rootWithLeafKey := issue(t, template{name: "root with the leaf's key", key: leaf.key, isCA: true, notAfter: 5 * time.Hour}, nil)
	unrelatedCA := issue(t, template{name: "other", isCA: true}, nil)
	unparsableCert := &testCertificate{certificate: &x509.Certificate{Raw: []byte("x")}}
	negativeSerial := bytes.Replace(intermediate.certificate.Raw, []byte("\x02\x02\x01\x01"), []byte("\x02\x02\x01\xff"), 1)
	unusableCert := &testCertificate{certificate: &x509.Certificate{Raw: negativeSerial}}

	for _, c := range []struct {
		name       string
		file, want []*testCertificate
	}{
		{"in order", []*testCertificate{leaf, intermediate, root}, []*testCertificate{leaf, intermediate, root}},
		{"reversed", []*testCertificate{root, intermediate, leaf}, []*testCertificate{leaf, intermediate, root}},
		{"leaf in the middle", []*testCertificate{intermediate, leaf, root}, []*testCertificate{leaf, intermediate, root}},
		{"leaf only", []*testCertificate{leaf}, []*testCertificate{leaf}},
		{"unrelated CA", []*testCertificate{unrelatedCA, leaf, intermediate}, []*testCertificate{leaf, intermediate, unrelatedCA}},
		{"corrupt certificate", []*testCertificate{leaf, unparsableCert, intermediate}, []*testCertificate{leaf, intermediate}},
		{"intermediate that Go cannot parse", []*testCertificate{unusableCert, leaf}, []*testCertificate{leaf, unusableCert}},
		{"duplicate", []*testCertificate{leaf, leaf, intermediate}, []*testCertificate{leaf, intermediate}},
		{"renewed with the same key", []*testCertificate{leaf, intermediate, renewedLeaf}, []*testCertificate{renewedLeaf, intermediate, leaf}},
		{"renewal not yet valid", []*testCertificate{leaf, futureLeaf, intermediate}, []*testCertificate{leaf, intermediate, futureLeaf}},
		{"CA with the same key", []*testCertificate{leaf, rootWithLeafKey}, []*testCertificate{leaf, rootWithLeafKey}},
		{"CA only", []*testCertificate{rootWithLeafKey}, []*testCertificate{rootWithLeafKey}},
	} {
		var file strings.Builder
		for _, i := range c.file {
			file.WriteString(encode("CERTIFICATE", i.certificate.Raw))
		}
		pair, err := tlsutil.LoadPair(testutil.TempFile(t, "cert.pem", file.String()), testutil.TempFile(t, "key.pem", leaf.keyPEM(t)))
		if err != nil {
			t.Errorf("%s: %v", c.name, err)
			continue
		}

		var want [][]byte
		for _, i := range c.want {
			want = append(want, i.certificate.Raw)
		}

		if !slices.EqualFunc(pair.Certificate, want, slices.Equal) {
			t.Errorf("%s: got chain %v, want %v", c.name, commonNames(pair.Certificate), commonNames(want))
		}
		if !pair.Leaf.Equal(c.want[0].certificate) {
			t.Errorf("%s: wrong leaf %s", c.name, pair.Leaf.Subject.CommonName)
		}
	}
}

func TestLoadPairErrors(t *testing.T) {
	t.Parallel()
	leaf := issue(t, template{name: "leaf"}, nil)
	const legacyKey = `-----BEGIN EC PRIVATE KEY-----
Proc-Type: 4,ENCRYPTED
DEK-Info: AES-128-CBC,00112233445566778899AABBCCDDEEFF

eA==
-----END EC PRIVATE KEY-----
`
	parameters := encode("EC PARAMETERS", []byte("x"))
	for _, c := range []struct{ name, key, want string }{
		{"encrypted PKCS #8", encode("ENCRYPTED PRIVATE KEY", []byte("x")), "has a passphrase"},
		{"legacy encryption", parameters + legacyKey, "has a passphrase"},
		{"mismatched key", issue(t, template{name: "other"}, nil).keyPEM(t), "private key does not match"},
		{"no key", parameters, "failed to find"},
		{"PKCS#12", pkcs12Start, "must be PEM"},
		{"DER", "\x30\x81\x87\x02\x01\x00\x30\x13", "must be PEM"},
	} {
		cert := testutil.TempFile(t, "cert.pem", encode("CERTIFICATE", leaf.certificate.Raw))
		_, err := tlsutil.LoadPair(cert, testutil.TempFile(t, "key.pem", c.key))
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %q", c.name, err, c.want)
		}
	}
	twoKeys := leaf.keyPEM(t) + legacyKey // the first key is used
	cert := testutil.TempFile(t, "cert.pem", encode("CERTIFICATE", leaf.certificate.Raw))
	if _, err := tlsutil.LoadPair(cert, testutil.TempFile(t, "key.pem", twoKeys)); err != nil {
		t.Errorf("valid key followed by an encrypted one: %v", err)
	}
}

// A template describes a test certificate. notBefore and notAfter are offsets from now and
// default to -1h and 1h.
type template struct {
	name                string
	key                 *ecdsa.PrivateKey // generated if nil
	isCA                bool
	notBefore, notAfter time.Duration
}

type testCertificate struct {
	certificate *x509.Certificate
	key         *ecdsa.PrivateKey
}

// issue creates a certificate that is signed by parent, or self-signed if parent is nil.
func issue(t *testing.T, c template, parent *testCertificate) *testCertificate {
	t.Helper()
	if c.key == nil {
		key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
		if err != nil {
			t.Fatal(err)
		}
		c.key = key
	}

	if c.notBefore == 0 {
		c.notBefore = -time.Hour
	}
	if c.notAfter == 0 {
		c.notAfter = time.Hour
	}
	certificate := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: c.name}, IsCA: c.isCA, BasicConstraintsValid: true,
		NotBefore: time.Now().Add(c.notBefore), NotAfter: time.Now().Add(c.notAfter),
	}
	signer := &testCertificate{certificate: certificate, key: c.key}
	if parent != nil {
		signer = parent
	}
	der, err := x509.CreateCertificate(rand.Reader, certificate, signer.certificate, c.key.Public(), signer.key)
	if err != nil {
		t.Fatal(err)
	}
	certificate, err = x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	return &testCertificate{certificate: certificate, key: c.key}
}

func (i *testCertificate) keyPEM(t *testing.T) string {
	t.Helper()
	der, err := x509.MarshalPKCS8PrivateKey(i.key)
	if err != nil {
		t.Fatal(err)
	}
	return encode("PRIVATE KEY", der)
}

func encode(blockType string, der []byte) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: blockType, Bytes: der}))
}

func commonNames(chain [][]byte) []string {
	var names []string
	for _, der := range chain {
		name := "unparsable"
		if certificate, err := x509.ParseCertificate(der); err == nil {
			name = certificate.Subject.CommonName
		}
		names = append(names, name)
	}
	return names
}
