package signqueue_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"signet/audit"
	"signet/audit/journal"
	"signet/audit/schematest"
	"signet/signer"
	"signet/testutil"
	"signet/testutil/expect"
	"signet/vaultkeys/signqueue"
	"signet/vaultkeys/transitparams"
	"signet/vaultkeys/vaultapi"
)

// The journal writes one intent record (EventToken or EventCanary) per signature before
// each Vault request, and one EventBatch record with the outcomes after the request.

// A fakeDisk collects a journal's output. Writes fail while it is marked as full.
type fakeDisk struct {
	mu   sync.Mutex
	buf  bytes.Buffer
	full bool
}

var errDiskFull = errors.New("no space left")

func (d *fakeDisk) Write(p []byte) (int, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.full {
		return 0, errDiskFull
	}
	return d.buf.Write(p)
}

func (d *fakeDisk) setFull(full bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.full = full
}

// records returns the records of one event type. It first validates every record against
// the schema.
func (d *fakeDisk) records(t *testing.T, event audit.Event) []audit.Record {
	t.Helper()
	d.mu.Lock()
	defer d.mu.Unlock()
	schematest.Check(t, d.buf.Bytes())
	var all []audit.Record
	for line := range bytes.Lines(d.buf.Bytes()) {
		var r audit.Record
		if err := json.Unmarshal(line, &r); err != nil {
			t.Fatal(err)
		}
		if r.Event == event {
			all = append(all, r)
		}
	}
	return all
}

// newQueueWithJournal is like newQueue, but also returns the journal's output.
func newQueueWithJournal(t *testing.T, s *spy, configure func(*signqueue.Config)) (*signqueue.Queue, *fakeDisk) {
	t.Helper()
	d := &fakeDisk{}
	j, err := journal.Open(journal.Config{Replica: "r", Stdout: d, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = j.Close() }) // required because synctest waits for the journal's goroutine
	return newQueue(s, func(c *signqueue.Config) {
		c.Journal = j
		if configure != nil {
			configure(c)
		}
	}), d
}

// thumbprint is a well-formed kid. It replaces the kids that keyOf generates, which the
// record schema rejects.
const thumbprint = "ncHHZb4u-dU2fm0oi4ITH2oU5057bLqP4yvIsOiXdag"

// tokenRequest returns a signing request with a complete intent record.
func tokenRequest(key signer.Key, id string) *signer.Request {
	req := request(key, id)
	req.Key.KID = thumbprint
	req.Record = audit.Record{
		Event: audit.EventToken, JTI: id, Grant: "client_credentials", ClientID: "orders", Subject: "orders", Audience: []string{"a"},
		IssuedAt: 1, Expiry: 2, Ring: key.Ring, KID: thumbprint, KeyVersion: key.Version,
	}
	return req
}

func TestJournalFailurePreventsSigning(t *testing.T) {
	s, key := newSpyWithKey()
	q, d := newQueueWithJournal(t, s, nil)
	defer closeQueue(t, q)

	d.setFull(true)
	_, err := q.Sign(t.Context(), tokenRequest(key, "a"))
	wantErr(t, err, signer.ErrUnavailable, journal.ErrNotWritten, errDiskFull)
	if n := len(s.requests()); n != 0 {
		t.Fatalf("got %d requests to Vault, want none", n)
	}

	d.setFull(false)
	sig, err := q.Sign(t.Context(), tokenRequest(key, "b"))
	mustVerify(t, tokenRequest(key, "b"), outcome{sig: sig, err: err})
	intents := d.records(t, audit.EventToken)
	if len(intents) != 1 || intents[0].JTI != "b" {
		t.Errorf("got intent records %+v, want one for %q", intents, "b")
	}
}

// In this test, Vault rate-limits all requests during the first second. The rejected items
// are retried together with newer ones, and each attempt gets its own intent records.
func TestRateLimitedItemsAreRequeued(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, key := newSpyWithKey()
		quotaReset := time.Now().Add(time.Second)
		s.Fail(func(string, string) error {
			if time.Now().Before(quotaReset) {
				return vaultapi.ErrRateLimited
			}
			return nil
		})
		q, d := newQueueWithJournal(t, s, nil)
		var outs []<-chan outcome
		for i := range 90 { // all of these arrive while Vault is rate-limiting
			ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
			defer cancel()
			outs = append(outs, signAsync(ctx, q, tokenRequest(key, fmt.Sprint(i))))
			time.Sleep(10 * time.Millisecond)
		}
		for i, o := range outs {
			mustVerify(t, tokenRequest(key, fmt.Sprint(i)), <-o)
		}
		// Each of the two workers backs off for 100 ms after every request, so it sends 10
		// requests before the quota resets and one or two afterward.
		if n := len(s.requests()); n > 24 {
			t.Errorf("got %d requests, want at most 24", n)
		}
		if delay := time.Since(quotaReset); delay > 300*time.Millisecond {
			t.Errorf("last signature arrived %v after the quota reset", delay)
		}
		signatureCount := 0
		for _, batch := range s.batches() {
			signatureCount += len(batch)
		}
		if n := len(d.records(t, audit.EventToken)); n != signatureCount {
			t.Errorf("got %d intent records for %d requested signatures", n, signatureCount)
		}

		// If the quota never resets, the call fails at the caller's deadline.
		quotaReset = time.Now().Add(time.Hour)
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		wantErr(t, (<-signAsync(ctx, q, tokenRequest(key, "late"))).err, signer.ErrUnavailable, context.DeadlineExceeded)
		closeQueue(t, q)
	})
}

func TestIntentMatchesVaultRequest(t *testing.T) {
	for _, alg := range signer.Algorithms() {
		s := newSpy()
		s.CreateKey(batchRing, transitparams.Of(alg, 2048).KeyType)
		q, d := newQueueWithJournal(t, s, nil)
		key := keyOf(s.Fake, batchRing, 1, alg)
		if _, err := q.Sign(t.Context(), tokenRequest(key, "a")); err != nil {
			t.Fatalf("%s: %v", alg, err)
		}
		closeQueue(t, q) // the outcome is recorded after the signature is delivered
		sent := s.requests()[0].BatchInput[0]

		intent := d.records(t, audit.EventToken)[0]
		if intent.Input != sent.Input || intent.JTI != sent.Reference {
			t.Errorf("%s: sent %+v, but recorded %+v", alg, sent, intent)
		}
		if intent.Ring != batchRing || intent.KeyVersion != 1 {
			t.Errorf("%s: recorded %+v, want version 1 of %s", alg, intent, batchRing)
		}

		outcomes := d.records(t, audit.EventBatch)
		if len(outcomes) != 1 {
			t.Fatalf("%s: got %d outcomes, want 1", alg, len(outcomes))
		}
		expect.Equal(t, string(alg)+": Batch", outcomes[0].Batch, intent.Batch)
		expect.Equal(t, string(alg)+": Outcome", outcomes[0].Outcome, audit.OutcomeIssued)
		expect.Equal(t, string(alg)+": outcome has a RequestID", outcomes[0].RequestID != "", true)
	}
}

// A racingContext is canceled at a chosen point during Sign.
type racingContext struct {
	context.Context //nolint:containedctx // it implements context.Context

	cancel       context.CancelFunc
	signReturned chan struct{} // closed when Sign has returned
	cancelOnErr  atomic.Bool   // if set, the next call to Err cancels the context
}

func newRacingContext(t *testing.T) *racingContext {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	t.Cleanup(cancel)
	return &racingContext{Context: ctx, cancel: cancel, signReturned: make(chan struct{})}
}

// cancelAndWait cancels c and waits for Sign to return. It gives up after 100 ms, because
// it may be running on Sign's own goroutine.
func (c *racingContext) cancelAndWait() {
	c.cancel()
	select {
	case <-c.signReturned:
	case <-time.After(100 * time.Millisecond):
	}
}

// Err simulates the race. If cancelOnErr is set, it cancels c after reading the error, so
// the caller receives a nil error that is already out of date.
func (c *racingContext) Err() error {
	err := c.Context.Err()
	if c.cancelOnErr.CompareAndSwap(true, false) {
		c.cancelAndWait()
	}
	return err
}

// When cancellation races with Vault's response, the signature is recorded as issued if
// and only if the caller receives it.
func TestIssuedOutcomesMatchDeliveries(t *testing.T) {
	for name, onResponse := range map[string]func(*racingContext){
		"not canceled":                               func(*racingContext) {},
		"canceled before the response arrives":       func(ctx *racingContext) { ctx.cancelAndWait() },
		"canceled just after the context is checked": func(ctx *racingContext) { ctx.cancelOnErr.Store(true) },
	} {
		t.Run(name, func(t *testing.T) {
			ctx := newRacingContext(t)
			s, key := newSpyWithKey()
			s.onResponse = func(int, map[string]any) error {
				onResponse(ctx)
				return nil
			}
			q, d := newQueueWithJournal(t, s, nil)
			_, err := q.Sign(ctx, tokenRequest(key, "a"))
			close(ctx.signReturned)
			closeQueue(t, q)

			outcomes := d.records(t, audit.EventBatch)
			if len(outcomes) != 1 {
				t.Fatalf("got %d outcomes, want 1", len(outcomes))
			}
			issued := outcomes[0].Outcome == audit.OutcomeIssued
			gotSignature := err == nil
			if gotSignature != issued {
				t.Errorf("recorded as issued = %v, but Sign returned error %v", issued, err)
			}
		})
	}
}

// A standby may redirect a request that the active node has served, so the request that
// follows the redirect is another attempt.
func TestRedirectIsJournaled(t *testing.T) {
	const unknown, issued = audit.OutcomeUnknown, audit.OutcomeIssued
	for name, test := range map[string]struct {
		responses string // to each request: redirect, lose or sign
		want      []audit.Outcome
		failures  float64
	}{
		"redirected":         {"rs", []audit.Outcome{unknown, issued}, 0},
		"then lost":          {"rls", []audit.Outcome{unknown, unknown, issued}, 1},
		"redirected forever": {"rrrr", []audit.Outcome{unknown, unknown, unknown, unknown}, 2},
	} {
		t.Run(name, func(t *testing.T) {
			s, key := newSpyWithKey()
			var requests atomic.Int32
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				path := strings.TrimPrefix(r.URL.Path, "/v1/")
				in, data := map[string]any{}, map[string]any{}
				if strings.HasPrefix(path, "transit/") {
					_ = json.NewDecoder(r.Body).Decode(&in)
					_, _ = s.Write(r.Context(), path, in, &data) // the test checks the outcome
					switch test.responses[requests.Add(1)-1] {
					case 'r':
						http.Redirect(w, r, r.URL.Path, http.StatusTemporaryRedirect)
						return
					case 'l':
						panic(http.ErrAbortHandler)
					}
				}
				_ = json.NewEncoder(w).Encode(map[string]any{"data": data})
			}))
			defer server.Close()
			conn, err := vaultapi.New(vaultapi.Config{
				Address: server.URL, Timeout: time.Minute, Logger: slog.New(slog.DiscardHandler),
				Credentials: vaultapi.Token(func() (string, error) { return "token", nil }),
			})
			if err != nil {
				t.Fatal(err)
			}
			metrics := prometheus.NewRegistry()
			q, d := newQueueWithJournal(t, s, func(c *signqueue.Config) { c.Vault, c.Timeout, c.Registerer = conn, time.Minute, metrics })
			_, _ = q.Sign(t.Context(), tokenRequest(key, "a"))
			closeQueue(t, q)

			var got []audit.Outcome
			for _, r := range d.records(t, audit.EventBatch) {
				got = append(got, r.Outcome)
			}
			intents := len(d.records(t, audit.EventToken))
			if !slices.Equal(got, test.want) || intents != len(s.requests()) {
				t.Errorf("got outcomes %v and %d intent records for %d requests, want %v and one record each", got, intents, len(s.requests()), test.want)
			}
			if n := testutil.MetricSum(t, metrics, "signet_sign_batch_failures_total"); n != test.failures {
				t.Errorf("counted %v failures, want %v", n, test.failures)
			}
		})
	}
}

// Each attempt has its own intent record and outcome, and only the delivered signature is
// recorded as issued.
func TestEveryAttemptIsJournaled(t *testing.T) {
	errNoResponse := &vaultapi.Error{Op: "write", Path: "transit/sign/" + batchRing} // an error without a status means no response
	failFirstRequest := func(err error) func(int, map[string]any) error {
		return func(n int, _ map[string]any) error {
			if n == 1 {
				return err
			}
			return nil
		}
	}

	for name, test := range map[string]struct {
		onResponse func(n int, resp map[string]any) error // see spy.onResponse
		want       []audit.Outcome                        // one per request
	}{
		"lost response": {
			onResponse: failFirstRequest(errNoResponse),
			want:       []audit.Outcome{audit.OutcomeUnknown, audit.OutcomeIssued},
		},
		"every response lost": {
			onResponse: func(int, map[string]any) error { return errNoResponse },
			want:       slices.Repeat([]audit.Outcome{audit.OutcomeUnknown}, 6), // no head has passed yet
		},
		"timeout": {
			onResponse: failFirstRequest(context.DeadlineExceeded),
			want:       []audit.Outcome{audit.OutcomeUnknown, audit.OutcomeIssued},
		},
		"invalid response": {
			onResponse: func(n int, resp map[string]any) error {
				if n == 1 {
					delete(resultOf(resp, 0), "reference")
				}
				return nil
			},
			want: []audit.Outcome{audit.OutcomeDiscarded, audit.OutcomeIssued},
		},
		"rejected item": {
			onResponse: func(_ int, resp map[string]any) error {
				resultOf(resp, 0)["error"] = "invalid input"
				return nil
			},
			want: []audit.Outcome{audit.OutcomeDiscarded},
		},
		"failed login": {
			onResponse: func(int, map[string]any) error { return &vaultapi.Error{Op: "login", Status: 503} },
			want:       []audit.Outcome{audit.OutcomeDiscarded},
		},
		"rejected request": {
			onResponse: func(int, map[string]any) error { return &vaultapi.Error{Op: "write", Status: 403} },
			want:       slices.Repeat([]audit.Outcome{audit.OutcomeDiscarded}, 3),
		},
	} {
		t.Run(name, func(t *testing.T) {
			s, key := newSpyWithKey()
			s.onResponse = test.onResponse
			q, d := newQueueWithJournal(t, s, nil)
			_, _ = q.Sign(t.Context(), tokenRequest(key, "a"))

			closeQueue(t, q)
			if n := len(s.requests()); n != len(test.want) {
				t.Fatalf("got %d requests to Vault, want %d", n, len(test.want))
			}

			intents := d.records(t, audit.EventToken)
			if len(intents) != len(test.want) {
				t.Fatalf("got %d intent records, want %d", len(intents), len(test.want))
			}

			outcomes := d.records(t, audit.EventBatch)
			if len(outcomes) != len(test.want) {
				t.Fatalf("got %d outcomes, want %d", len(outcomes), len(test.want))
			}

			for i, want := range test.want {
				if got := outcomes[i].Outcome; got != want {
					t.Errorf("request %d: got outcome %s, want %s", i+1, got, want)
				}
				if outcomes[i].Batch != intents[i].Batch {
					t.Errorf("request %d: got an outcome for batch %d, want %d", i+1, outcomes[i].Batch, intents[i].Batch)
				}
				if intents[i].Input != intents[0].Input {
					t.Errorf("request %d: recorded %+v, want the same input as in %+v", i+1, intents[i], intents[0])
				}
			}
		})
	}
}

// The reference that is sent with a canary is the hash of the previous journal record.
// Vault writes the hash to its audit log, which can later prove that the journal's hash
// chain up to the canary has not been modified.
func TestCanaryReferenceIsPreviousRecordHash(t *testing.T) {
	s, key := newSpyWithKey()
	key.KID = thumbprint
	q, d := newQueueWithJournal(t, s, nil)
	defer closeQueue(t, q)
	req := request(key, "")
	req.Record = audit.Record{Event: audit.EventCanary, Ring: key.Ring, KID: key.KID, KeyVersion: key.Version}
	sig, err := q.Sign(t.Context(), req)
	mustVerify(t, req, outcome{sig: sig, err: err})
	intents := d.records(t, audit.EventCanary)
	if len(intents) != 1 || intents[0].Prev == "" {
		t.Fatalf("got intent records %+v, want one with the previous record's hash", intents)
	}
	s.wantBatches(t, []string{intents[0].Prev})
}

// If one of the callers in an in-flight batch cancels, only that caller's signature is
// discarded.
func TestCanceledSignatureIsDiscarded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, key := newGatedSpy()
		q, d := newQueueWithJournal(t, s, oneAtATime)

		// The next two items queue behind the first and form one batch.
		first := signAndSettle(t.Context(), q, tokenRequest(key, "first"))
		ctx, cancel := context.WithCancel(t.Context())
		kept := signAndSettle(t.Context(), q, tokenRequest(key, "kept"))
		canceled := signAndSettle(ctx, q, tokenRequest(key, "canceled"))
		s.gate <- struct{}{}
		<-first
		synctest.Wait() // until the batch is sent
		cancel()
		synctest.Wait() // until the canceled call returns
		close(s.gate)
		<-kept
		<-canceled
		closeQueue(t, q)

		intents := d.records(t, audit.EventToken)[1:] // skip the first batch
		outcomes := d.records(t, audit.EventBatch)[1:]
		// When the outcomes in a batch differ, the Outcomes field lists them in the order
		// of the intent records.
		if len(outcomes) != 1 || len(outcomes[0].Outcomes) != len(intents) {
			t.Fatalf("got intent records %+v and outcomes %+v, want one batch with mixed outcomes", intents, outcomes)
		}
		got := map[string]audit.Outcome{}
		for i, intent := range intents {
			got[intent.JTI] = outcomes[0].Outcomes[i]
		}
		want := map[string]audit.Outcome{"kept": audit.OutcomeIssued, "canceled": audit.OutcomeDiscarded}
		if !maps.Equal(got, want) {
			t.Errorf("outcomes = %v, want %v", got, want)
		}
	})
}
