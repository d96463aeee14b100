package reconcile_test

import (
	"strings"
	"testing"
	"time"

	"signet/auditor/reconcile"
	"signet/testutil"
	"signet/testutil/expect"
)

// seenKID is a key ID of realistic length.
const seenKID = "xW0nTRaA3kq0c1TtqdM5aDkRzAKA-k6wFJaLM9C3DLq"

// reconcileSeen runs a reconciliation with the given API logs as Config.Seen. The simulated
// deployment has no misuse. Its issued tokens include jti-1, jti-20 and jti-30, and seenKID
// is one of its key IDs.
func reconcileSeen(t *testing.T, logs ...string) *comparison {
	t.Helper()
	cfg := worldWith(unhashedLog, func(w *world) {
		token := w.newToken(ring)
		token.KID = seenKID
		w.issueAll("r1", token)
	}).config()
	cfg.Issuer, cfg.MaxTTL = "https://signet.example.com", 10*time.Second
	for _, log := range logs {
		cfg.Seen.Paths = append(cfg.Seen.Paths, testutil.TempFile(t, "api.log", log))
	}
	return compare(t, cfg, t.TempDir())
}

// Each log line follows a gateway's documented format, with the token's jti and kid added
// in a way that the gateway supports. The URL and the User-Agent come from a malicious
// caller, who crafts them to implicate another token, to exempt their own token from the
// check, and to backdate the line.
func TestGatewayLogFormats(t *testing.T) {
	const (
		hostileURL  = "/orders/2020-01-01T00:00:00Z?jti=framed&kid=other"
		exemptingUA = "curl iss=https://other.example.com kid=other"
		framingUA   = exemptingUA + ` \" jti=framed`
		forgedJTI   = "bm90LWluLWFueS1yZWNvcg"
		forgedLine  = ":3"
	)
	for name, format := range map[string]string{
		"Caddy with log_append": `{"level":"info","ts":1795780850.52,"logger":"http.log.access","msg":"handled request",` +
			`"request":{"remote_ip":"192.0.2.7","proto":"HTTP/2.0","method":"GET","host":"api.example.com","uri":"$URL",` +
			`"headers":{"User-Agent":["$UA"],"Authorization":["REDACTED"]}},"status":200,"resp_headers":{},"jti":"$JTI","kid":"$KID"}`,
		"Traefik JSON with request headers": `{"ClientHost":"192.0.2.7","DownstreamStatus":200,"RequestMethod":"GET","RequestPath":"$URL",` +
			`"StartUTC":"2026-11-27T12:00:50.189830187Z","level":"info","msg":"","request_User-Agent":"$UA",` +
			`"request_X-Jwt-Jti":"$JTI","request_X-Jwt-Kid":"$KID","time":"2026-11-27T12:00:50Z"}`,
		"Apache combined with a claims header": `192.0.2.7 - - [27/Nov/2026:13:00:50 +0100] "GET $URL HTTP/1.1" 200 512 "-" "$UA" ` +
			`"{\"iss\":\"https:\\/\\/signet.example.com\",\"jti\":\"$JTI\"}"`,
		// In Envoy's default format, the User-Agent is a positional field with no name.
		"Envoy default with metadata": `[2026-11-27T12:00:50.310Z] "GET $URL HTTP/2" 200 - 0 512 12 11 "192.0.2.7" "` + exemptingUA + `" ` +
			`"cc21d9b0-cf5c-432b-8c7e-98aeb7988cd2" "api.example.com" "10.0.2.1:80" {"iss":"https://signet.example.com","jti":"$JTI"}`,
		"HAProxy HTTP with variables": `<134>1 2026-11-27T14:00:50.817934+02:00 - haproxy 2669 - - 192.0.2.7:50516 [27/Nov/2026:14:00:50.766] ` +
			`api api/s1 0/0/1/9/10 200 512 - - ---- 1/1/0/0/0 0/0 "GET $URL HTTP/1.1" ua:"$UA" jti:"$JTI" kid:"$KID"`,
		"OpenTelemetry OTLP JSON": `{"resourceLogs":[{"scopeLogs":[{"logRecords":[{"timeUnixNano":"1795780850300000000",` +
			`"body":{"stringValue":"request accepted"},"attributes":[{"key":"url.full","value":{"stringValue":"https://api.example.com$URL"}},` +
			`{"key":"user_agent.original","value":{"stringValue":"$UA"}},{"key":"jwt.jti","value":{"stringValue":"$JTI"}},` +
			`{"key":"jwt.kid","value":{"stringValue":"$KID"}}]}]}]}]}`,
	} {
		t.Run(name, func(t *testing.T) {
			log := func(jtis ...string) string {
				var lines strings.Builder
				for _, jti := range jtis {
					lines.WriteString(strings.NewReplacer("$URL", hostileURL, "$UA", framingUA, "$JTI", jti, "$KID", seenKID).Replace(format) + "\n")
				}
				return lines.String()
			}
			got := reconcileSeen(t, log("jti-1", "jti-20", "jti-30"))
			got.wantKinds(t, "issued tokens")
			if got.summary.Seen != 3 {
				t.Errorf("got %d tokens, want 3", got.summary.Seen)
			}

			got = reconcileSeen(t, log("jti-1", "jti-20", forgedJTI, "jti-30"))
			got.wantKinds(t, "forged token", reconcile.UnknownToken)
			for _, f := range got.findings {
				expect.Equal(t, "JTI", f.JTI, forgedJTI)
				if !strings.HasSuffix(f.Log, forgedLine) {
					t.Errorf("Log = %q, want it to end with %q", f.Log, forgedLine)
				}
				expect.Equal(t, "Time.Year", f.Time.Year(), 2026)
			}
		})
	}
}

// An API log in an unrecognized format must be reported even if another API log is
// readable.
func TestSecondAPILog(t *testing.T) {
	const timestamp = "2026-11-27T12:00:50Z "
	inconclusive, unknown := kinds{reconcile.NotEvaluated}, kinds{reconcile.UnknownToken}

	for name, c := range map[string]struct {
		log  string
		want kinds
	}{
		"empty":                      {log: "\n"},
		"only another issuer's kid":  {log: timestamp + "jti=x kid=other"},
		"only another issuer's iss":  {log: timestamp + "jti=x iss=https://other.example.com"},
		"unnamed fields":             {log: timestamp + "200 x " + seenKID, want: inconclusive},
		"CSV header only":            {log: "time,jti\n", want: inconclusive},
		"malformed CSV row":          {log: "note,jti\na,jti-1\n\"b,x\n", want: inconclusive},
		"foreign iss, Signet's kid":  {log: timestamp + "jti=x iss=https://other.example.com key=" + seenKID, want: unknown},
		"Signet's iss":               {log: timestamp + "jti=x iss=https://signet.example.com", want: unknown},
		"Signet's kid, abbreviated":  {log: timestamp + "jti=x kid=" + seenKID[:8] + "...", want: unknown},
		"foreign iss, nested object": {log: timestamp + `{"jti":"x","act":{"iss":"https://other.example.com"}}`, want: unknown},
	} {
		got := reconcileSeen(t, timestamp+"jti=jti-1", c.log)
		got.wantKinds(t, name, c.want...)
		if len(got.findings) > 0 && !strings.Contains(got.findings[0].Message, "api.log") {
			t.Errorf("%s: got message %q, want it to name the file", name, got.findings[0].Message)
		}
	}

	if got := reconcileSeen(t, timestamp+"jti=x", "unreadable").summary.Verdict; got != reconcile.Found {
		t.Errorf("one finding and one unreadable file: got verdict %q, want %q", got, reconcile.Found)
	}
}
