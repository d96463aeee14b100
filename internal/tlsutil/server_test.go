package tlsutil

import (
	"bytes"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"signet/testutil"
	"signet/testutil/pemtest"
)

// Handshakes always use the last valid certificate and key. Reload failures are logged once
// per cause rather than per handshake.
func TestCertificateReload(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	certFile, keyFile := filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem")
	var log bytes.Buffer
	logger := slog.New(slog.NewTextHandler(&log, nil))
	_, err := newCertificate(certFile, keyFile, logger)
	if err == nil || !strings.Contains(err.Error(), certFile) {
		t.Errorf("missing files: got %v, want an error naming the file", err)
	}
	cert1, key1 := pemtest.Pair(t, "one.example.com")
	cert2, key2 := pemtest.Pair(t, "two.example.com")
	testutil.WriteFile(t, certFile, cert1)
	testutil.WriteFile(t, keyFile, key1)
	c, err := newCertificate(certFile, keyFile, logger)
	if err != nil {
		t.Fatal(err)
	}
	wantName := func(name string) {
		t.Helper()
		got, err := c.get(nil)
		if err != nil {
			t.Fatal(err)
		}
		if got.Leaf.Subject.CommonName != name {
			t.Errorf("got certificate for %s, want %s", got.Leaf.Subject.CommonName, name)
		}
	}
	// wantNameAfterReload is like wantName, but it forces the files to be reloaded.
	wantNameAfterReload := func(name string) {
		t.Helper()
		c.nextReload.Store(0)
		wantName(name)
	}
	wantName("one.example.com")
	wantNameAfterReload("one.example.com")

	// Partway through a renewal, the new certificate does not match the old key.
	testutil.WriteFile(t, certFile, cert2)
	wantName("one.example.com") // the files are not read at every handshake
	wantNameAfterReload("one.example.com")
	if !strings.Contains(log.String(), "level=ERROR") {
		t.Errorf("mismatched pair was not logged: %s", &log)
	}
	testutil.WriteFile(t, keyFile, key2)
	wantNameAfterReload("two.example.com")

	// Corrupt the certificate, then remove it.
	testutil.WriteFile(t, certFile, "")
	wantNameAfterReload("two.example.com")
	if err := os.Remove(certFile); err != nil {
		t.Fatal(err)
	}
	log.Reset()
	wantNameAfterReload("two.example.com")
	wantNameAfterReload("two.example.com")
	if n := strings.Count(log.String(), "level=ERROR"); n != 1 {
		t.Errorf("got %d log lines about the missing file, want 1: %s", n, &log)
	}

	// Reloads succeed again once the files hold a valid pair.
	testutil.WriteFile(t, certFile, cert1)
	testutil.WriteFile(t, keyFile, key1)
	wantNameAfterReload("one.example.com")

	// Simulate a renewal soon after the clock was set back by an hour.
	testutil.WriteFile(t, certFile, cert2)
	testutil.WriteFile(t, keyFile, key2)
	c.nextReload.Store(time.Now().Add(time.Hour).UnixNano())
	wantName("two.example.com")
	if strings.Contains(log.String(), "PRIVATE KEY") {
		t.Error("log contains the private key")
	}
}
