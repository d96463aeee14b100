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
	"signet/testutil/filetest"
	"signet/testutil/pemtest"
)

// TestCheckFiles loads a configuration with the paths of certificates, keys and a token. Only some of these
// files exist, and some have wrong contents. CheckFiles must report exactly the settings whose files cannot
// be used. A certificate and its key are loaded together, so a problem with either is reported at cert.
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
	// In this configuration, ca_cert is the path of a private key and not of a certificate.
	authorityIsKey := strings.ReplaceAll(withCertificates, "ca_cert: cert", "ca_cert: key")
	allCertificates := []string{"listen.tls.cert:3", "vault.ca_cert:4", "redis.tls.ca_cert:5", "redis.tls.cert:5"}
	cert, key := pemtest.Pair(t, "a")
	_, otherKey := pemtest.Pair(t, "a") // does not fit cert
	for name, test := range map[string]struct {
		yaml  string
		files files    // the files that exist, besides a good token
		want  []string // the field and the line of each violation
	}{
		"good files":                {yaml: withCertificates, files: files{"cert": cert, "key": key}},
		"no certificates are named": {yaml: withoutCertificates},
		"the files are missing":     {yaml: withCertificates, want: allCertificates},
		"the files are not PEM":     {yaml: withCertificates, files: files{"cert": "x", "key": "x"}, want: allCertificates},
		"the key is another's":      {yaml: withCertificates, files: files{"cert": cert, "key": otherKey}, want: []string{"listen.tls.cert:3", "redis.tls.cert:5"}},
		"the key is missing":        {yaml: withCertificates, files: files{"cert": cert}, want: []string{"listen.tls.cert:3", "redis.tls.cert:5"}},
		"the authority is a key":    {yaml: authorityIsKey, files: files{"cert": cert, "key": key}, want: []string{"vault.ca_cert:4", "redis.tls.ca_cert:5"}},
		"the token is empty":        {yaml: withCertificates, files: files{"cert": cert, "key": key, "token": ""}, want: []string{"vault.auth.token_file:4"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			all := files{"signet.yaml": test.yaml, "token": "hvs.x"}
			maps.Copy(all, test.files) // may replace the token
			for file, content := range all {
				filetest.Write(t, filepath.Join(dir, file), content)
			}
			c, err := config.Load(filepath.Join(dir, "signet.yaml"))
			if err != nil {
				t.Fatal(err)
			}
			got := places(t, c.CheckFiles())
			slices.Sort(got)
			want := slices.Sorted(slices.Values(test.want)) // a copy, because some cases share one list
			if !slices.Equal(got, want) {
				t.Errorf("violations of %v, want %v", got, want)
			}
		})
	}
}

// places returns the field and the line of each violation in an error of CheckFiles, such as
// listen.tls.cert:3. It returns nil for a nil error.
func places(t *testing.T, err error) []string {
	t.Helper()
	if err == nil {
		return nil
	}
	refused, ok := errors.AsType[*strictyaml.Error](err)
	if !ok {
		t.Fatalf("error %v, want *strictyaml.Error", err)
	}
	var all []string
	for _, v := range refused.Violations {
		all = append(all, fmt.Sprintf("%s:%d", v.Where, v.Line))
		if v.Problem == "" || v.Remedy == "" {
			t.Errorf("incomplete: %+v", v)
		}
	}
	return all
}
