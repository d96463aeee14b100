package config_test

import (
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"signet/config"
	"signet/internal/strictyaml"
	"signet/testutil/filetest"
	"signet/testutil/logtest"
	"signet/testutil/metrictest"
	"signet/testutil/pemtest"
)

// TestCertificatesToRenew looks at two certificates at different times. Each is valid for two hours, and so
// must be renewed when 12 minutes are left.
func TestCertificatesToRenew(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	cert, key := pemtest.Pair(t, "a") // valid from an hour ago, for two hours
	made := time.Now()
	for file, content := range map[string]string{"cert": cert, "key": key, "signet.yaml": `issuer: https://tokens.example.com
rings: [{name: a}]
listen: {tls: {cert: cert, key: key}}
vault: {address: "https://vault.example.com", auth: {method: cert, cert: cert, key: key}}
redis: {tls: {}}
`} {
		filetest.Write(t, filepath.Join(dir, file), content)
	}
	c, err := config.Load(filepath.Join(dir, "signet.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	for name, test := range map[string]struct {
		after time.Duration // from now
		want  string        // a part of the problem; "" = none
	}{
		"before its life":   {after: -2 * time.Hour, want: "is not valid before"},
		"a quarter is left": {after: 30 * time.Minute},
		"a twelfth is left": {after: 50 * time.Minute, want: "ends at"},
		"after the end":     {after: 2 * time.Hour, want: "has ended at"},
	} {
		found := c.CertificatesToRenew(made.Add(test.after))
		if test.want == "" {
			if len(found) > 0 {
				t.Errorf("%s: %v", name, found)
			}
			continue
		}
		got := places(t, strictyaml.NewError("signet.yaml", found))
		if want := []string{"listen.tls.cert:3", "vault.auth.cert:4"}; !slices.Equal(got, want) {
			t.Errorf("%s: violations of %v, want %v", name, got, want)
			continue
		}
		if !strings.Contains(found[0].Problem, test.want) {
			t.Errorf("%s: %q, want %q", name, found[0].Problem, test.want)
		}
	}
}

// TestCertificateWatch lets the certificate of the API end. The watch must log that when it ends soon and when it
// has ended, each once, and keep its metric at 1 until the certificate is renewed.
func TestCertificateWatch(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		renew := func() { // the certificate ends in an hour
			cert, key := pemtest.Pair(t, "a")
			filetest.Write(t, filepath.Join(dir, "cert"), cert)
			filetest.Write(t, filepath.Join(dir, "key"), key)
		}
		renew()
		path := filepath.Join(dir, "signet.yaml")
		filetest.Write(t, path, `issuer: https://tokens.example.com
rings: [{name: a}]
listen: {tls: {cert: cert, key: key}}
vault: {address: "https://vault.example.com", auth: {method: token_file, token_file: token}}
redis: {tls: {}}
`)
		cfg, err := config.Load(path)
		if err != nil {
			t.Fatal(err)
		}
		var log logtest.Buffer
		metrics := prometheus.NewRegistry()
		watch := config.NewCertificateMonitor(cfg, slog.New(slog.NewTextHandler(&log, nil)), metrics)
		if before, err := metrics.Gather(); err != nil || len(before) != 1 {
			t.Errorf("before Run: %d metrics, %v; the first scrape must have the gauge", len(before), err)
		}
		go func() {
			if err := watch.Run(t.Context()); err != nil {
				t.Error(err)
			}
		}()
		for _, step := range []struct {
			what  string
			after time.Duration // the step before
			renew bool
			due   float64
			lines int // in the log so far
		}{
			{what: "new", due: 0, lines: 0},
			{what: "ends soon", after: 55 * time.Minute, due: 1, lines: 1},
			{what: "ends sooner", after: 2 * time.Minute, due: 1, lines: 1},
			{what: "has ended", after: time.Hour, due: 1, lines: 2},
			{what: "renewed", after: 2 * time.Minute, renew: true, due: 0, lines: 3},
		} {
			if step.renew {
				renew()
			}
			time.Sleep(step.after)
			synctest.Wait()
			if got := metrictest.Sum(t, metrics, "signet_certificate_renewal_due"); got != step.due {
				t.Errorf("%s: the metric is %v, want %v", step.what, got, step.due)
			}
			if got := strings.Count(log.String(), "\n"); got != step.lines {
				t.Errorf("%s: the log has %d lines, want %d:\n%s", step.what, got, step.lines, &log)
			}
		}
	})
}
