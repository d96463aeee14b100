package vaultlog_test

import (
	"bufio"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"

	"signet/auditor/logscan"
	"signet/auditor/vaultlog"
	"signet/auditor/vaultlog/vaultlogtest"
)

// unhashedKeys lists the request parameters that Vault leaves unhashed when Signet has a
// dedicated transit mount.
var unhashedKeys = []string{"input", "reference", "key_version"}

// writeLog writes a log of at least size bytes to w, and returns the number of signatures
// in the log.
func writeLog(tb testing.TB, w io.Writer, cfg vaultlogtest.Config, perBatch int, size int64) (signatures int) {
	tb.Helper()
	buf := bufio.NewWriterSize(w, 1<<20)
	counter := &countingWriter{w: buf}
	log := vaultlogtest.New(counter, cfg)
	at := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)

	for counter.n < size {
		at = at.Add(10 * time.Millisecond)
		b := vaultlogtest.Batch{Time: at, Key: "signet-es256", Version: 1}

		for range perBatch {
			signatures++
			digest := sha256.Sum256(fmt.Append(nil, signatures))
			b.Items = append(b.Items, vaultlogtest.Item{
				Input:     base64.StdEncoding.EncodeToString(digest[:]),
				Reference: fmt.Sprintf("jti-%018d", signatures),
			})
		}

		if err := log.Write(b); err != nil {
			tb.Fatal(err)
		}
	}

	if err := buf.Flush(); err != nil {
		tb.Fatal(err)
	}
	return signatures
}

type countingWriter struct {
	w io.Writer
	n int64
}

func (c *countingWriter) Write(p []byte) (int, error) {
	n, err := c.w.Write(p)
	c.n += int64(n)
	return n, err
}

func BenchmarkScan(b *testing.B) {
	for _, c := range []struct {
		name     string
		cfg      vaultlogtest.Config
		perBatch int
	}{
		{"hashed/128", vaultlogtest.Config{}, 128},
		{"unhashed/128", vaultlogtest.Config{Unhashed: unhashedKeys}, 128},
		{"hashed/1", vaultlogtest.Config{}, 1},
	} {
		b.Run(c.name, func(b *testing.B) {
			path, signatures := createBenchLog(b, c.cfg, c.perBatch)

			for b.Loop() {
				n := 0
				_, err := vaultlog.Scan(b.Context(), logscan.Source{Paths: []string{path}}, vaultlog.Filter{}, func(e *vaultlog.Entry) error {
					for i := range e.Items {
						if e.Items[i].Signed {
							n++
						}
					}
					return nil
				})

				if err != nil || n != signatures {
					b.Fatalf("got %d signatures, want %d (error: %v)", n, signatures, err)
				}
			}
		})
	}
}

// createBenchLog writes a 128 MiB log to a temporary file and passes the size to
// b.SetBytes.
func createBenchLog(b *testing.B, cfg vaultlogtest.Config, perBatch int) (path string, signatures int) {
	b.Helper()
	path = filepath.Join(b.TempDir(), "audit.log")
	f, err := os.Create(path)
	if err != nil {
		b.Fatal(err)
	}
	signatures = writeLog(b, f, cfg, perBatch, 128<<20)
	info, err := f.Stat()
	if err != nil {
		b.Fatal(err)
	}
	b.SetBytes(info.Size())
	b.ReportMetric(float64(signatures), "items")
	if err := f.Close(); err != nil {
		b.Fatal(err)
	}
	return path, signatures
}
