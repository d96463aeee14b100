//go:build go1.27 && unix

package httpapi_test

import (
	"bytes"
	"context"
	"encoding/base64"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"signet/audit/journal"
	"signet/httpapi"
	"signet/internal/logbuffer"
	"signet/issuer"
	"signet/signer"
	"signet/signer/signertest"
	"signet/vaultkeys/signqueue"
	"signet/vaultkeys/vaultapi"
)

// fixedInput has the queue sign the same input for every token. One precomputed signature
// then passes the queue's verification, so that signing costs nothing.
type fixedInput struct {
	*signqueue.Queue
	input []byte
}

func (q fixedInput) Sign(ctx context.Context, req *signer.Request) ([]byte, error) {
	req.Input = q.input
	return q.Queue.Sign(ctx, req)
}

// cannedVault responds to each item of a batch with the same signature, and counts batches.
func cannedVault(signature []byte, batches *atomic.Int64) http.HandlerFunc {
	result := []byte(`","key_version":1,"signature":"vault:v1:` + base64.RawURLEncoding.EncodeToString(signature) + `"}`)
	buffers := sync.Pool{New: func() any { return new(bytes.Buffer) }}
	return func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet { // auth/token/lookup-self
			_, _ = io.WriteString(w, `{"data":{"ttl":0}}`)
			return
		}
		batches.Add(1)
		body := make([]byte, r.ContentLength)
		_, _ = io.ReadFull(r.Body, body)
		response, _ := buffers.Get().(*bytes.Buffer)
		defer buffers.Put(response)
		response.Reset()
		prefix := `{"data":{"batch_results":[{"reference":"`
		for _, item := range bytes.Split(body, []byte(`"reference":"`))[1:] {
			response.WriteString(prefix)
			response.Write(item[:bytes.IndexByte(item, '"')])
			response.Write(result)
			prefix = `,{"reference":"`
		}
		response.WriteString("]}}")
		_, _ = w.Write(response.Bytes()) // in one piece, as Vault does
	}
}

// BenchmarkTokenCPU reports the CPU time per token for 256 concurrent callers. It covers the
// handler, the issuance records, the request to Vault and the verification of one signature
// per batch. It excludes signing and the callers' connections, and includes the time that a
// server in the same process takes to write Vault's responses.
func BenchmarkTokenCPU(b *testing.B) {
	defer debug.SetGCPercent(debug.SetGCPercent(150)) // as in `signet serve`

	for _, alg := range []signer.Algorithm{signer.ES256, signer.MLDSA65} {
		b.Run(string(alg), func(b *testing.B) {
			var batches atomic.Int64
			s := newBenchmarkServer(b, alg, &batches)
			b.SetParallelism(max(1, 256/runtime.GOMAXPROCS(0)))
			b.ReportAllocs()
			b.ResetTimer()
			before := cpuTime(b)

			b.RunParallel(func(pb *testing.PB) {
				const form = "grant_type=client_credentials"
				r := httptest.NewRequestWithContext(b.Context(), http.MethodPost, "/oauth2/token", strings.NewReader(form))
				r.Header.Set("Content-Type", formType)
				r.SetBasicAuth("orders", s.secrets["orders"])

				for pb.Next() {
					r.Body = io.NopCloser(strings.NewReader(form))
					w := &statusWriter{header: http.Header{}}
					if s.public.ServeHTTP(w, r); w.status != http.StatusOK {
						b.Errorf("unexpected status %d", w.status)
						return
					}
				}
			})

			b.ReportMetric(float64(cpuTime(b)-before)/float64(b.N), "cpu-ns/token")
			b.ReportMetric(float64(b.N)/float64(batches.Load()), "tokens/batch")
		})
	}
}

func newBenchmarkServer(b *testing.B, alg signer.Algorithm, batches *atomic.Int64) *testServer {
	b.Helper()
	keys := signertest.New(signertest.Ring{Name: "main", Algorithm: alg})
	input := bytes.Repeat([]byte("x"), 450) // about the length of a token's header and payload
	signature, err := signertest.SignAs(alg, keys.Private("main", 1), input)
	if err != nil {
		b.Fatal(err)
	}
	vault := httptest.NewServer(cannedVault(signature, batches))
	b.Cleanup(vault.Close)
	conn, err := vaultapi.New(vaultapi.Config{
		Address: vault.URL, Timeout: time.Minute, Logger: slog.New(slog.DiscardHandler),
		Credentials: vaultapi.Token(func() (string, error) { return "token", nil }),
	})
	if err != nil {
		b.Fatal(err)
	}
	records, err := journal.Open(journal.Config{Replica: "bench", File: filepath.Join(b.TempDir(), "records"), WriteTimeout: time.Minute})
	if err != nil {
		b.Fatal(err)
	}
	queue := signqueue.New(signqueue.Config{Vault: conn, InFlight: 2, BatchMax: 128, QueueMax: 4096, Timeout: time.Minute, Journal: records})
	b.Cleanup(func() {
		_ = queue.Close(context.Background())
		_ = records.Close()
	})

	return newTestServer(b, func(c *httpapi.Config) {
		c.Logger = slog.New(logbuffer.JSON(logbuffer.New(io.Discard, time.Second, httpapi.AccessLogMessage), slog.LevelInfo))
		c.Service = issuer.New(issuer.Config{
			Signer:  signer.New(signer.Config{Keys: keys, Backend: fixedInput{queue, input}, Issuer: issuerURL}),
			Clients: c.Clients, Defaults: clientDefaults,
		})
	})
}

func cpuTime(b *testing.B) time.Duration {
	b.Helper()
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		b.Fatal(err)
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
