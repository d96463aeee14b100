package vaultapi

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/vault/api"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

// maxAnswer is the most bytes that an answer may have. It is also Vault's limit for a request.
const maxAnswer = 32 << 20

// call is a request to Vault.
type call struct {
	op     string // the operation, as errors name it
	method string // of HTTP
	path   string // without the leading v1/
	in     any    // is sent as JSON; nil = no body
	out    any    // a pointer to a struct for the answer's data; nil = the data is ignored

	token   string
	secrets []string         // what else must not appear in errors and logs
	login   string           // the auth method at which this call logs in; "" = at none
	cert    *tls.Certificate // the client certificate of the connection; nil = none
	wrapTTL time.Duration    // how long Vault keeps the answer wrapped; 0 = it is not wrapped
}

// reply is an answer without its data.
type reply struct {
	Meta

	warnings []string
	auth     *api.SecretAuth     // of a login or a renewal
	wrapped  *api.SecretWrapInfo // of a wrapped answer
}

// sendOnce sends a request, waits for the answer for at most the timeout of the Conn, and turns
// any failure into an [Error].
func (c *Conn) sendOnce(ctx context.Context, k call) (reply, error) {
	start := time.Now()
	inner, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	secrets := append(slices.Clone(k.secrets), k.token)
	r, failure := c.exchange(inner, k)
	result := "ok"
	if failure != nil {
		failure.Op = k.op
		failure.Path = k.path
		failure.Messages = clean(failure.Messages, secrets)
		result = resultOf(failure.kind)
		if ctx.Err() != nil {
			result = "canceled" // the caller has left, or its deadline was earlier than the timeout
		}
	}
	c.metrics.requests.WithLabelValues(operation(k), result).Inc()
	c.metrics.latency.WithLabelValues(operation(k)).Observe(time.Since(start).Seconds())
	if len(r.warnings) > 0 {
		c.log.DebugContext(ctx, "vault warns", "path", k.path, "warnings", clean(r.warnings, secrets))
	}
	if failure == nil {
		return r, nil // a nil *Error, returned as an error, would not be equal to nil
	}
	return r, failure
}

// exchange sends a request and reads the answer. sendOnce adds the operation and the path to the Error.
func (c *Conn) exchange(ctx context.Context, k call) (r reply, failure *Error) {
	if !isPlainPath(k.path) {
		return r, &Error{kind: ErrBadRequest, Messages: []string{"not a path below v1/"}}
	}
	var body []byte
	if k.in != nil {
		var err error
		if body, err = json.Marshal(k.in); err != nil {
			return r, &Error{kind: ErrBadRequest, Messages: []string{"encoding the request: " + err.Error()}}
		}
	}
	resp, err := c.roundTrip(ctx, k, body)
	if err != nil {
		return r, &Error{kind: transportFailure(ctx, err), Messages: []string{err.Error()}}
	}
	defer resp.Body.Close() //nolint:errcheck // all that is needed has been read by then
	if date, err := http.ParseTime(resp.Header.Get("Date")); err == nil {
		r.Date = date
	}
	if !isSuccess(k.path, resp.StatusCode) {
		raw, _ := io.ReadAll(resp.Body) // if it is cut off, parseErrors finds that it is no JSON
		messages := parseErrors(raw)
		return r, &Error{kind: classify(k, resp.StatusCode, messages), Status: resp.StatusCode, Messages: messages}
	}
	if err := r.read(resp, k.out); err != nil {
		kind := ErrMalformed
		if ctx.Err() != nil {
			kind = transportFailure(ctx, err)
		}
		return r, &Error{kind: kind, Status: resp.StatusCode, Messages: []string{"reading the answer: " + err.Error()}}
	}
	return r, nil
}

// isSuccess reports whether a status means success. A standby node answers sys/health with 429, and a
// performance standby with 473. Both work: they forward requests.
func isSuccess(path string, status int) bool {
	isStandby := path == health && (status == 429 || status == 473)
	return status/100 == 2 || isStandby
}

// roundTrip sends a request and returns the answer, whatever its status. An error means that
// there was no answer.
func (c *Conn) roundTrip(ctx context.Context, k call, body []byte) (*api.Response, error) {
	client := c.client
	if rootOnly(k.path) {
		client = client.WithNamespace("")
	}
	if k.cert != nil {
		ctx = context.WithValue(ctx, clientCertificate{}, k.cert)
	}
	req := client.NewRequest(k.method, "/v1/"+k.path)
	req.ClientToken = k.token
	req.BodyBytes = body
	if k.wrapTTL > 0 {
		req.WrapTTL = k.wrapTTL.String()
	}
	if body != nil {
		req.Headers.Set("Content-Type", "application/json")
	}
	resp, err := client.RawRequestWithContext(ctx, req) //nolint:staticcheck // SA1019: Logical takes the client's token, and here each request has its own
	if resp != nil {
		return resp, nil // err can then only say that the status is not 2xx
	}
	if withAddress, ok := errors.AsType[*url.Error](err); ok {
		return nil, withAddress.Err
	}
	return nil, err
}

// rootOnly reports whether a path exists in the root namespace only. In any other namespace Vault
// Enterprise answers 404 (https://github.com/hashicorp/vault/issues/14934), and OpenBao 400.
func rootOnly(path string) bool {
	return path == "sys/health" || path == "sys/audit" || strings.HasPrefix(path, "sys/audit/") || strings.HasPrefix(path, "sys/audit-hash/")
}

// transportFailure returns the kind of error that a request has if it gets no answer, or only a part of
// one.
func transportFailure(ctx context.Context, err error) error {
	if errors.Is(ctx.Err(), context.Canceled) {
		return errCanceled
	}
	// Dialing and the TLS handshake have timeouts of their own, which may end a moment before
	// ctx.
	var network interface{ Timeout() bool }
	timedOut := errors.As(err, &network) && network.Timeout()
	if timedOut || ctx.Err() != nil {
		return errTimeout
	}
	return ErrUnavailable
}

// read reads an answer to its end and decodes its data into out. If the answer has no data, that
// is an error. A nil out ignores the data.
func (r *reply) read(resp *api.Response, out any) error {
	hasData := false
	isEmpty := resp.StatusCode == http.StatusNoContent || resp.ContentLength == 0
	if !isEmpty {
		body := http.MaxBytesReader(nil, resp.Body, maxAnswer)
		var err error
		hasData, err = r.decode(body, out)
		if err != nil {
			return err
		}
		_, _ = io.CopyN(io.Discard, body, 4<<10) // the connection can be used again only if nothing is left
	}
	if out != nil && !hasData {
		return errors.New("an answer without data")
	}
	return nil
}

// decode reads the JSON object of an answer, and reports whether there was "data" for out. It
// decodes the data straight into out, because the map that api.ParseSecret makes is expensive
// for a batch of signatures. (A parser written for batches would save only one microsecond of
// CPU more for each signature.) Unknown fields are ignored, for Vault adds some with every
// version.
func (r *reply) decode(body io.Reader, out any) (hasData bool, err error) {
	dec := json.NewDecoder(body)
	dec.UseNumber()
	start, err := dec.Token()
	if err != nil {
		return false, fmt.Errorf("reading: %w", err)
	}
	if start != json.Delim('{') {
		return false, errors.New("not a JSON object")
	}
	for dec.More() {
		name, err := dec.Token()
		if err != nil {
			return false, fmt.Errorf("reading a field's name: %w", err)
		}
		if name == "data" && out != nil {
			hasData, err = decodeData(dec, out)
		} else {
			err = dec.Decode(r.field(name))
		}
		if err != nil {
			return false, fmt.Errorf("reading field %v: %w", name, err)
		}
	}
	if _, err := dec.Token(); err != nil {
		return false, fmt.Errorf("reading the end: %w", err)
	}
	return hasData, nil
}

// decodeData decodes the next value into the struct to which out points. It reports whether there was
// data, which null is not.
func decodeData(dec *json.Decoder, out any) (hasData bool, err error) {
	data := out
	err = dec.Decode(&data) // fills the same struct, but null sets data to nil
	return data != nil, err
}

// field returns a pointer to where a field of the answer is decoded. The value of an unknown field must
// be decoded too, but nobody keeps it.
func (r *reply) field(name json.Token) any {
	switch name {
	case "request_id":
		return &r.RequestID
	case "version":
		return &r.Version
	case "cluster_id":
		return &r.Cluster
	case "warnings":
		return &r.warnings
	case "auth":
		return &r.auth
	case "wrap_info":
		return &r.wrapped
	}
	return new(json.RawMessage)
}

// The operations that the metrics tell apart.
const (
	opSign    = "sign"
	opHMAC    = "hmac"
	opVerify  = "verify"
	opReadKey = "read_key"
	opLogin   = "login"
	opRenew   = "renew"
	opOther   = "other"
)

// operation returns the name of a call for the metrics. Requests to transit are known by the form of
// their path, which is read from its end, because MOUNT may have slashes in it:
//
//	GET MOUNT/keys/KEY
//	POST MOUNT/VERB/KEY
//	POST MOUNT/VERB/KEY/HASH
func operation(k call) string {
	if k.op == opLogin || k.op == opRenew {
		return k.op
	}
	parts := strings.Split(k.path, "/")
	n := len(parts)
	isVerb := func(part string) bool { return part == opSign || part == opHMAC || part == opVerify }
	switch {
	case n >= 3 && k.method == http.MethodGet && parts[n-2] == "keys":
		return opReadKey
	case n >= 3 && k.method == http.MethodPost && isVerb(parts[n-2]):
		return parts[n-2]
	case n >= 4 && k.method == http.MethodPost && isVerb(parts[n-3]):
		return parts[n-3]
	}
	return opOther
}

type metrics struct {
	requests *prometheus.CounterVec
	latency  *prometheus.HistogramVec
	logins   *prometheus.CounterVec
}

// newMetrics registers the metrics. tokenSeconds returns the token's remaining seconds, and is
// called at every scrape.
func newMetrics(r prometheus.Registerer, tokenSeconds func() float64) *metrics {
	factory := promauto.With(r)
	m := &metrics{
		requests: factory.NewCounterVec(prometheus.CounterOpts{
			Name: "signet_vault_requests_total", Help: "Requests to Vault by operation and result; the result permission_denied is expected at each start, from the check of rights.",
		}, []string{"operation", "result"}),
		latency: factory.NewHistogramVec(prometheus.HistogramOpts{
			Name: "signet_vault_request_duration_seconds", Help: "Duration of requests to Vault by operation.",
			Buckets: []float64{.0005, .001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5},
		}, []string{"operation"}),
		logins: factory.NewCounterVec(prometheus.CounterOpts{
			Name: "signet_vault_logins_total", Help: "Logins to Vault by result: ok, refused, unavailable.",
		}, []string{"result"}),
	}
	factory.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "signet_vault_token_ttl_seconds",
		Help: "Time until Vault's token ends; +Inf if it does not, 0 without a token.",
	}, tokenSeconds)
	// These counters exist from the start, because an alert on a rate needs a value before the first
	// event.
	for _, result := range []string{"ok", "refused", "unavailable"} {
		m.logins.WithLabelValues(result)
	}
	return m
}

func (c *Conn) tokenSeconds() float64 {
	s := c.currentSession()
	switch {
	case s == nil:
		return 0
	case s.forever:
		return math.Inf(1)
	}
	return max(0, s.left().Seconds())
}
