package httpapi_test

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"signet/httpapi"
)

type slowRequest struct {
	t        *testing.T
	body     *io.PipeWriter
	finished chan *httptest.ResponseRecorder
}

// interruptibleWriter is a ResponseWriter that supports SetReadDeadline like a real
// connection. It assumes that the deadline is in the past, because the server never sets
// any other deadline.
type interruptibleWriter struct {
	*httptest.ResponseRecorder

	body *io.PipeWriter
}

func (i interruptibleWriter) SetReadDeadline(time.Time) error {
	return i.body.CloseWithError(os.ErrDeadlineExceeded)
}

func (s *testServer) startSlowRequest(t *testing.T, client, path, contentType, prefix string) *slowRequest {
	t.Helper()
	reader, writer := io.Pipe()
	r := s.as(client, request(http.MethodPost, path, ""))
	r.Header.Set("Content-Type", contentType)
	r.Body = reader
	r.ContentLength = -1
	slow := &slowRequest{t: t, body: writer, finished: make(chan *httptest.ResponseRecorder, 1)}
	go func() {
		w := httptest.NewRecorder()
		s.public.ServeHTTP(interruptibleWriter{ResponseRecorder: w, body: writer}, r)
		slow.finished <- w
	}()
	// Send the last byte separately. Once the server has read it, all earlier bytes have
	// been counted toward the memory limit.
	for _, part := range []string{prefix[:len(prefix)-1], prefix[len(prefix)-1:]} {
		if _, err := io.WriteString(writer, part); err != nil {
			t.Error(err)
		}
	}
	return slow
}

func (r *slowRequest) finish(name string) {
	r.t.Helper()
	if err := r.body.Close(); err != nil {
		r.t.Error(err)
	}
	r.wantStatus(name, http.StatusOK)
}

func (r *slowRequest) wantStatus(name string, status int) {
	r.t.Helper()
	if w := <-r.finished; w.Code != status {
		r.t.Errorf("%s: got status %d, want %d: %s", name, w.Code, status, w.Body)
	}
}

func TestOldestBodyIsEvicted(t *testing.T) {
	t.Parallel()
	const size = 40 << 10
	s := newTestServer(t, func(c *httpapi.Config) { c.BodyMemoryLimit = 3*size - 100 })
	form := "grant_type=client_credentials&padding="
	large := form + strings.Repeat("a", size)
	small := s.startSlowRequest(t, "orders", "/oauth2/token", formType, form+strings.Repeat("a", 8<<10-len(form)))
	authenticated := s.startSlowRequest(t, "login", "/v1/tokens", "application/json", goodJSON+strings.Repeat(" ", size))
	oldest := s.startSlowRequest(t, "orders", "/oauth2/token", formType, large)
	newest := s.startSlowRequest(t, "orders", "/oauth2/token", formType, large)

	oldest.wantStatus("oldest", http.StatusServiceUnavailable)
	for name, r := range map[string]*slowRequest{"small": small, "authenticated": authenticated, "newest": newest} {
		r.finish(name)
	}

	// Finishing a request frees the memory used by its body.
	var secondRound []*slowRequest
	for range 2 {
		secondRound = append(secondRound, s.startSlowRequest(t, "orders", "/oauth2/token", formType, large))
	}
	for _, r := range secondRound {
		r.finish("second round")
	}
}

func TestNewestBodyIsNotEvicted(t *testing.T) {
	t.Parallel()
	const size = 40 << 10
	s := newTestServer(t, func(c *httpapi.Config) { c.BodyMemoryLimit = size })
	padding := strings.Repeat(" ", size)
	authenticated := s.startSlowRequest(t, "login", "/v1/tokens", "application/json", goodJSON+padding)
	newest := s.startSlowRequest(t, "orders", "/oauth2/token", formType, "grant_type=client_credentials&padding="+padding)
	newest.finish("newest")
	authenticated.finish("authenticated")
}

// An evicted request receives its response immediately, even though the client never
// finishes sending the body.
func TestEvictedRequestGets503(t *testing.T) {
	t.Parallel()
	s := newTestServer(t, func(c *httpapi.Config) { c.BodyMemoryLimit = 100 << 10 })
	for name, configure := range map[string]func(p *http.Protocols){
		"HTTP/1.1": func(p *http.Protocols) { p.SetHTTP1(true) },
		"HTTP/2":   func(p *http.Protocols) { p.SetUnencryptedHTTP2(true) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			protocols := new(http.Protocols)
			configure(protocols)
			server := httptest.NewUnstartedServer(s.public)
			server.Config.Protocols = protocols
			server.Start()
			defer server.Close()
			transport := &http.Transport{Protocols: protocols}
			defer transport.CloseIdleConnections()
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()

			statuses := make(chan string, 2)
			for range cap(statuses) {
				pr, pw := io.Pipe()
				defer pw.Close() //nolint:errcheck // always nil
				body := io.MultiReader(bytes.NewReader(make([]byte, 60<<10)), pr)
				r, err := http.NewRequestWithContext(ctx, http.MethodPost, server.URL+"/oauth2/token", body)
				if err != nil {
					t.Fatal(err)
				}
				r.Header.Set("Content-Type", formType)
				go func() {
					response, err := transport.RoundTrip(r)
					if err != nil {
						statuses <- err.Error()
						return
					}
					defer response.Body.Close() //nolint:errcheck // read-only
					statuses <- response.Status
				}()
			}
			if got := <-statuses; got != "503 Service Unavailable" {
				t.Errorf("got %s, want 503", got)
			}
		})
	}
}
