package tlsutil_test

import (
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
	"signet/testutil/filetest"
)

func TestLoadPairSorts(t *testing.T) {
	t.Parallel()
	root := issue(t, template{name: "root", isCA: true}, nil)
	middle := issue(t, template{name: "middle", isCA: true}, root)
	leaf := issue(t, template{name: "leaf"}, middle)
	longer := issue(t, template{name: "longer", key: leaf.key, lasts: 2 * time.Hour}, middle)
	early := issue(t, template{name: "early", key: leaf.key, begins: time.Hour, lasts: 3 * time.Hour}, middle)
	rootOfSameKey := issue(t, template{name: "root of the same key", key: leaf.key, isCA: true, lasts: 5 * time.Hour}, nil)
	other := issue(t, template{name: "other", isCA: true}, nil)
	unreadable := &issued{certificate: &x509.Certificate{Raw: []byte("x")}}
	for _, c := range []struct {
		what       string
		file, want []*issued
	}{
		{"in order", []*issued{leaf, middle, root}, []*issued{leaf, middle, root}},
		{"turned", []*issued{root, middle, leaf}, []*issued{leaf, middle, root}},
		{"the leaf in the middle", []*issued{middle, leaf, root}, []*issued{leaf, middle, root}},
		{"without its authority", []*issued{leaf}, []*issued{leaf}},
		{"an authority that signed none", []*issued{other, leaf, middle}, []*issued{leaf, middle, other}},
		{"one that Go cannot read", []*issued{leaf, unreadable, middle}, []*issued{leaf, middle, unreadable}},
		{"twice", []*issued{leaf, leaf, middle}, []*issued{leaf, middle}},
		{"renewed with the same key", []*issued{leaf, middle, longer}, []*issued{longer, middle, leaf}},
		{"the renewed one is not valid yet", []*issued{leaf, early, middle}, []*issued{leaf, middle, early}},
		{"the authority has the same key", []*issued{leaf, rootOfSameKey}, []*issued{leaf, rootOfSameKey}},
		{"an authority by itself", []*issued{rootOfSameKey}, []*issued{rootOfSameKey}},
	} {
		var file strings.Builder
		for _, i := range c.file {
			file.WriteString(encode("CERTIFICATE", i.certificate.Raw))
		}
		pair, err := tlsutil.LoadPair(filetest.New(t, "cert.pem", file.String()), filetest.New(t, "key.pem", leaf.keyPEM(t)))
		if err != nil {
			t.Errorf("%s: %v", c.what, err)
			continue
		}
		var want [][]byte
		for _, i := range c.want {
			want = append(want, i.certificate.Raw)
		}
		if !slices.EqualFunc(pair.Certificate, want, slices.Equal) {
			t.Errorf("%s: the chain is %v, want %v", c.what, names(pair.Certificate), names(want))
		}
		if !pair.Leaf.Equal(c.want[0].certificate) {
			t.Errorf("%s: the leaf is %s", c.what, pair.Leaf.Subject.CommonName)
		}
	}
}

func TestLoadPairRefuses(t *testing.T) {
	t.Parallel()
	leaf := issue(t, template{name: "leaf"}, nil)
	const older = `-----BEGIN EC PRIVATE KEY-----
Proc-Type: 4,ENCRYPTED
DEK-Info: AES-128-CBC,00112233445566778899AABBCCDDEEFF

eA==
-----END EC PRIVATE KEY-----
`
	parameters := encode("EC PARAMETERS", []byte("x"))
	for _, c := range []struct{ what, key, want string }{
		{"PKCS #8", encode("ENCRYPTED PRIVATE KEY", []byte("x")), "has a passphrase"},
		{"the older form", parameters + older, "has a passphrase"},
		{"another's", issue(t, template{name: "other"}, nil).keyPEM(t), "private key does not match"},
		{"no key", parameters, "failed to find"},
	} {
		cert := filetest.New(t, "cert.pem", encode("CERTIFICATE", leaf.certificate.Raw))
		_, err := tlsutil.LoadPair(cert, filetest.New(t, "key.pem", c.key))
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v, want %q", c.what, err, c.want)
		}
	}
	withAnother := leaf.keyPEM(t) + older // the first one is used
	cert := filetest.New(t, "cert.pem", encode("CERTIFICATE", leaf.certificate.Raw))
	if _, err := tlsutil.LoadPair(cert, filetest.New(t, "key.pem", withAnother)); err != nil {
		t.Errorf("a key with a passphrase after the one that is used: %v", err)
	}
}

// The certificate begins and ends after these times; 0 = an hour ago, and in an hour.
type template struct {
	name          string
	key           *ecdsa.PrivateKey // nil = a new one
	isCA          bool
	begins, lasts time.Duration
}

type issued struct {
	certificate *x509.Certificate
	key         *ecdsa.PrivateKey
}

// authority = nil means that the certificate signs itself.
func issue(t *testing.T, c template, authority *issued) *issued {
	t.Helper()
	if c.key == nil {
		key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
		if err != nil {
			t.Fatal(err)
		}
		c.key = key
	}
	if c.begins == 0 {
		c.begins = -time.Hour
	}
	if c.lasts == 0 {
		c.lasts = time.Hour
	}
	certificate := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: c.name}, IsCA: c.isCA, BasicConstraintsValid: true,
		NotBefore: time.Now().Add(c.begins), NotAfter: time.Now().Add(c.lasts),
	}
	signer := &issued{certificate: certificate, key: c.key}
	if authority != nil {
		signer = authority
	}
	der, err := x509.CreateCertificate(rand.Reader, certificate, signer.certificate, c.key.Public(), signer.key)
	if err != nil {
		t.Fatal(err)
	}
	certificate, err = x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	return &issued{certificate: certificate, key: c.key}
}

func (i *issued) keyPEM(t *testing.T) string {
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

func names(chain [][]byte) []string {
	var all []string
	for _, der := range chain {
		name := "unreadable"
		if certificate, err := x509.ParseCertificate(der); err == nil {
			name = certificate.Subject.CommonName
		}
		all = append(all, name)
	}
	return all
}
