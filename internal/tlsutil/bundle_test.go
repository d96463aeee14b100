package tlsutil_test

import (
	"crypto/x509"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"

	"signet/internal/tlsutil"
	"signet/testutil"
	"signet/testutil/pemtest"
)

// utf16 encodes text as Windows PowerShell writes it.
func utf16(text string) string { return testutil.UTF16(strings.ReplaceAll(text, "\n", "\r\n")) }

func prefixLines(prefix, text string) string {
	return prefix + strings.NewReplacer("\n", "\n"+prefix, "\r", "\r"+prefix).Replace(text) + "\n"
}

func TestParseBundle(t *testing.T) {
	t.Parallel()
	first, second := pemtest.NewCA(t), pemtest.NewCA(t)
	a, b := first.PEM(), second.PEM()
	bare := strings.TrimSpace // as Vault returns certificates
	asJSON, err := json.Marshal([]string{bare(a), bare(b)})
	if err != nil {
		t.Fatal(err)
	}
	afterA := fmt.Sprintf("ca.pem: line %d: ", strings.Count(a, "\n")+1)
	for name, c := range map[string]struct {
		text    string
		count   int // 1 for the first CA only, 2 for both
		warning string
		damaged bool
	}{
		"plain":                  {text: a + b, count: 2},
		"joined markers":         {text: bare(a) + bare(b), count: 2},
		"byte order marks":       {text: "\ufeff" + a + "\ufeff" + b, count: 2},
		"CRLF":                   {text: strings.ReplaceAll(a+b, "\n", "\r\n"), count: 2},
		"CR":                     {text: strings.ReplaceAll("# CAs\n"+a+b, "\n", "\r"), count: 2},
		"appended UTF-16":        {text: bare(a) + utf16(b), count: 2},
		"appended without mark":  {text: a + utf16(b)[2:], count: 2},
		"appended to UTF-16":     {text: utf16(a) + b, count: 2},
		"Latin-1 comment":        {text: a + "# Z\xfcrich\n" + b, count: 2},
		"ca_chain in a template": {text: fmt.Sprint([]string{bare(a), bare(b)}), count: 2},
		"ca_chain as JSON":       {text: string(asJSON), count: 2},
		"indented":               {text: a + prefixLines(" \t\u00a0", b), count: 2},
		"on one line":            {text: strings.ReplaceAll(a+b, "\n", " "), count: 2},
		"text and a key":         {text: "subject=CN = a\n" + a + first.KeyPEM(t) + "# b\n" + b, count: 2},
		"comment after a marker": {text: bare(a) + "# b\n" + b, count: 2},

		"commented out":            {text: a + prefixLines("# ", b), count: 1},
		"commented out in UTF-16":  {text: utf16(a + prefixLines("#", b)), count: 1},
		"BEGIN commented out":      {text: bare(a) + "#" + b, count: 1, warning: "has no BEGIN marker"},
		"END commented out":        {text: a + strings.Replace(b, "-----END", "#-----END", 1), count: 1, warning: "truncated", damaged: true},
		"negative serial number":   {text: a + pemtest.Unusable(t) + b, count: 2, warning: afterA + `the certificate of "CN=root" cannot be used: x509: negative serial number`},
		"truncated at the end":     {text: a + b[:len(b)/2], count: 1, warning: afterA + "the certificate is truncated", damaged: true},
		"truncated in the middle":  {text: a + a[:len(a)/2] + b, count: 2, warning: afterA + "the certificate is truncated", damaged: true},
		"truncated in a marker":    {text: a + b[:15], count: 1, warning: "may be truncated"},
		"bytes missing":            {text: a + encode("CERTIFICATE", second.Chain[0].Raw[:99]), count: 1, warning: "truncated", damaged: true},
		"appended DER":             {text: a + string(second.Chain[0].Raw), count: 1, warning: "must be PEM"},
		"appended PKCS#7":          {text: a + encode("PKCS7", []byte("x")), count: 1, warning: "must be PEM"},
		"words before BEGIN":       {text: a + "DISABLED " + b, count: 2, warning: afterA + "the certificate is trusted"},
		"unknown comment sign":     {text: a + "% " + b, count: 2, warning: afterA + "the certificate is trusted"},
		"comment sign after END":   {text: strings.TrimSpace(a) + "// " + b, count: 2, warning: "is trusted"},
		"comment sign after words": {text: a + "old // " + b, count: 2, warning: "is trusted"},
		"within a C comment":       {text: a + "/* old\n" + b + "*/\n", count: 2, warning: "is trusted"},
		"within an XML comment":    {text: a + " <!--\n" + b + "-->\n", count: 2, warning: "is trusted"},
		"after closed comments":    {text: "/* a */\n" + a + "<!--\nb\n-->\n" + b, count: 2},
		"words before a key":       {text: a + "key " + first.KeyPEM(t), count: 1},
		"many problems":            {text: a + strings.Repeat(b[:40], 1000), count: 1, warning: "990 more blocks", damaged: true},
	} {
		bundle, err := tlsutil.ParseBundle("ca.pem", []byte(c.text))
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		if want := slices.Concat(first.Chain, second.Chain)[:c.count]; !slices.EqualFunc(bundle.Certificates, want, (*x509.Certificate).Equal) {
			t.Errorf("%s: got %d certificates, want the first %d", name, len(bundle.Certificates), c.count)
		}
		if got := strings.Join(bundle.Warnings, "\n"); (got == "") != (c.warning == "") || !strings.Contains(got, c.warning) {
			t.Errorf("%s: got warnings %q, want %q", name, got, c.warning)
		}
		if (bundle.Damage != nil) != c.damaged {
			t.Errorf("%s: got damage %v, want damaged = %t", name, bundle.Damage, c.damaged)
		}
	}
}

func TestCommentSignsDisableCertificates(t *testing.T) {
	t.Parallel()
	current := pemtest.NewCA(t)
	a, old := current.PEM(), strings.TrimSpace(pemtest.NewCA(t).PEM())
	for _, sign := range []string{"#", "//", ";", "/*", "<!--"} {
		for name, text := range map[string]string{
			"BEGIN line":              a + sign + old,
			"with words":              a + " \t" + sign + " retired " + old,
			"every line":              prefixLines(sign, old+old) + a,
			"one line":                a + sign + strings.ReplaceAll(old+old, "\n", " "),
			"byte order mark":         "\ufeff" + sign + old + "\n" + a,
			"UTF-16":                  utf16(sign + old + "\n" + a),
			"after a truncated block": a + a[:50] + "\n" + sign + old,
		} {
			bundle, err := tlsutil.ParseBundle("ca.pem", []byte(text))
			if err != nil || !slices.EqualFunc(bundle.Certificates, current.Chain, (*x509.Certificate).Equal) {
				t.Errorf("%s, %s: got %+v, %v; want only the current CA", sign, name, bundle, err)
			} else if name == "every line" && len(bundle.Warnings) > 0 {
				t.Errorf("%s, %s: got warnings %q", sign, name, bundle.Warnings)
			}
		}
	}
}

func TestSlashesInBase64AreNotAComment(t *testing.T) {
	t.Parallel()
	der := slices.Clone(pemtest.NewCA(t).Chain[0].Raw)
	copy(der[len(der)-6:], "\xff\xff\xff\xff\xff\xff") // in the signature, which parsing does not verify
	oneLine := strings.Repeat(strings.ReplaceAll(encode("CERTIFICATE", der), "\n", ""), 2)
	for _, text := range []string{oneLine, strings.Replace(oneLine, "//", "\n//", 1)} {
		bundle, err := tlsutil.ParseBundle("ca.pem", []byte(text))
		if err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		if len(bundle.Certificates) != 2 {
			t.Errorf("got %d certificates, want 2, from %s", len(bundle.Certificates), text)
		}
		if len(bundle.Warnings) > 0 {
			t.Errorf("got warnings %v, want none, from %s", bundle.Warnings, text)
		}
	}
}

// A check that opened a named pipe would release its writer before the real load.
func TestReadBundleLeavesPipeUnopened(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "ca.pem")
	if err := syscall.Mkfifo(path, 0o600); err != nil {
		t.Fatal(err)
	}
	written := make(chan error, 1)
	go func() { written <- os.WriteFile(path, []byte("contents"), 0o600) }()
	for range 1000 {
		if _, err := tlsutil.ReadBundle(path); err == nil || len(written) > 0 {
			t.Fatalf("got error %v and %d finished writers, want an error and none", err, len(written))
		}
		runtime.Gosched()
	}
	if got := string(testutil.ReadFile(t, path)); got != "contents" {
		t.Errorf("got %q from the pipe, want its contents", got)
	}
}

// pkcs12Start holds the first bytes of an archive that OpenSSL wrote.
const pkcs12Start = "\x30\x82\x04\x1a\x02\x01\x03\x30\x82"

func TestParseBundleRejectsOtherFormats(t *testing.T) {
	t.Parallel()
	der := pemtest.NewCA(t).Chain[0].Raw
	for text, want := range map[string]string{
		string(der):                        "no certificate in ca.pem: the file must be PEM",
		pkcs12Start:                        "must be PEM",
		encode("PKCS7", []byte("x")):       "must be PEM",
		encode("TRUSTED CERTIFICATE", der): "must be PEM",
		encode("CERTIFICATE", []byte("x")): "is not a single X.509",
		pemtest.Unusable(t):                "negative serial number",
	} {
		if _, err := tlsutil.ParseBundle("ca.pem", []byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.30q: got %v, want %q", text, err, want)
		}
	}
}

// Vault omits the final newline of each field, so a file with several fields has joined
// markers. A root that Go cannot parse is not sent, because Go peers would fail the handshake.
func TestLoadPairFromOneFile(t *testing.T) {
	t.Parallel()
	leaf := pemtest.NewCA(t).Intermediate(t).Issue(t, "a")
	path := testutil.TempFile(t, "both.pem", strings.ReplaceAll(leaf.PEM()+pemtest.Unusable(t)+leaf.KeyPEM(t), "-----\n-----", "----------"))
	pair, err := tlsutil.LoadPair(path, path)
	if err != nil || !slices.EqualFunc(pair.Certificate, leaf.TLS().Certificate, slices.Equal) {
		t.Errorf("got chain %v, %v; want the leaf and its intermediate", commonNames(pair.Certificate), err)
	}
}

// Whatever precedes a certificate cannot hide it, and nothing that is commented out is trusted.
func FuzzParseBundle(f *testing.F) {
	ca := pemtest.NewCA(f)
	text := ca.PEM()
	for _, seed := range []string{text, text[:100], strings.TrimSpace(text) + text, utf16(text), "#" + text, pemtest.Unusable(f), pkcs12Start, string(ca.Chain[0].Raw)} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, input string) {
		if bundle, err := tlsutil.ParseBundle("f", []byte(input)); err == nil && (len(bundle.Certificates) == 0 || bundle.Damage != nil && len(bundle.Warnings) == 0) {
			t.Errorf("got inconsistent bundle %+v", bundle)
		}
		bundle, err := tlsutil.ParseBundle("f", []byte(input+"\n"+text))
		if err != nil || !bundle.Certificates[len(bundle.Certificates)-1].Equal(ca.Chain[0]) {
			t.Errorf("an appended certificate was lost: %v", err)
		}
		if _, err := tlsutil.ParseBundle("f", []byte(prefixLines("#", input))); err == nil {
			t.Error("a comment was parsed as a certificate")
		}
	})
}
