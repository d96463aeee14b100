package config_test

import (
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"signet/config"
	"signet/internal/strictyaml"
	"signet/testutil"
	"signet/testutil/pemtest"
)

// A certificate and its key are loaded together, so a problem with either file is reported
// on the cert setting.
func TestCheckFiles(t *testing.T) {
	t.Parallel()
	type files map[string]string // contents by name
	const head = `issuer: http://localhost:8080
rings: [{name: a}]
`
	const withCertificates = head + `listen: {tls: {cert: cert, key: key}}
vault: {address: "https://vault.example.com", ca_cert: cert, auth: {method: token_file, token_file: token}}
redis: {tls: {ca_cert: cert, cert: cert, key: key}}
`
	const withoutCertificates = head + `vault: {address: "https://vault.example.com", auth: {method: token_file, token_file: token}}
redis: {tls: {}}
`

	// Point ca_cert at a private key.
	caIsKey := strings.ReplaceAll(withCertificates, "ca_cert: cert", "ca_cert: key")
	allCertificates := []string{"listen.tls.cert:3", "vault.ca_cert:4", "redis.tls.ca_cert:5", "redis.tls.cert:5"}
	cert, key := pemtest.Pair(t, "a")
	_, otherKey := pemtest.Pair(t, "a") // does not match cert

	for name, test := range map[string]struct {
		yaml  string
		files files    // in addition to a valid token
		want  []string // field:line of each violation
	}{
		"valid files":      {yaml: withCertificates, files: files{"cert": cert, "key": key}},
		"no certificates":  {yaml: withoutCertificates},
		"missing files":    {yaml: withCertificates, want: allCertificates},
		"not PEM":          {yaml: withCertificates, files: files{"cert": "x", "key": "x"}, want: allCertificates},
		"mismatched key":   {yaml: withCertificates, files: files{"cert": cert, "key": otherKey}, want: []string{"listen.tls.cert:3", "redis.tls.cert:5"}},
		"missing key":      {yaml: withCertificates, files: files{"cert": cert}, want: []string{"listen.tls.cert:3", "redis.tls.cert:5"}},
		"CA file is a key": {yaml: caIsKey, files: files{"cert": cert, "key": key}, want: []string{"vault.ca_cert:4", "redis.tls.ca_cert:5"}},
		"empty token":      {yaml: withCertificates, files: files{"cert": cert, "key": key, "token": ""}, want: []string{"vault.auth.token_file:4"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			all := files{"signet.yaml": test.yaml, "token": "hvs.x"}
			maps.Copy(all, test.files) // may replace the token
			for file, content := range all {
				testutil.WriteFile(t, filepath.Join(dir, file), content)
			}
			c, err := config.Load(filepath.Join(dir, "signet.yaml"))
			if err != nil {
				t.Fatal(err)
			}
			got := locations(t, c.CheckFiles())

			slices.Sort(got)
			want := slices.Sorted(slices.Values(test.want)) // sort a copy, because the cases share a slice
			if !slices.Equal(got, want) {
				t.Errorf("got violations at %v, want %v", got, want)
			}
		})
	}
}

// locations returns the field:line of each violation in err, which may be nil.
func locations(t *testing.T, err error) []string {
	t.Helper()
	if err == nil {
		return nil
	}
	verr, ok := errors.AsType[*strictyaml.Error](err)
	if !ok {
		t.Fatalf("got error %v, want *strictyaml.Error", err)
	}
	var all []string
	for _, v := range verr.Violations {
		all = append(all, fmt.Sprintf("%s:%d", v.Where, v.Line))
		if v.Problem == "" || v.Remedy == "" {
			t.Errorf("incomplete violation: %+v", v)
		}
	}
	return all
}
