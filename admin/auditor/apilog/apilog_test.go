package apilog_test

import (
	"encoding/base64"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"signet/admin/auditor/apilog"
	"signet/admin/auditor/logscan"
	"signet/admin/auditor/logscan/logscantest"
)

func read(t *testing.T, log string, fn func(*apilog.Token)) error {
	t.Helper()
	return apilog.Read(t.Context(), logscan.Source{Stdin: strings.NewReader(log)}, logscan.Stdin, fn)
}

func token(algorithm, jti string) string {
	part := base64.RawURLEncoding.EncodeToString
	return part([]byte(`{"alg":"`+algorithm+`","kid":"k"}`)) + "." + part([]byte(`{"jti":"`+jti+`"}`))
}

// TestForms wants "line jti kid" for each token.
func TestForms(t *testing.T) {
	const own = "UwXFx-k6wFJaLM9C3DLq5g"
	long := `{"jti":"a","more":"` + strings.Repeat("x", 300_000) + `","kid":"k"}`
	for name, c := range map[string]struct {
		log  string
		want []string
	}{
		"JSON":                  {`{"kid":"k","list":[{},{}],"claims":{"jti": "a"}}` + "\n" + `{"jti":null}`, []string{"1 a k"}},
		"JSON in a string":      {`{"log":"{\"jti\": \"a\", \"kid\":\"k\"}\n"}`, []string{"1 a k"}},
		"JSON in a cell":        {"time,message\n" + `1,"{""jti"":""a"",""kid"":""k""}"`, []string{"2 a k"}},
		"JSON over many lines":  {"[\n  {\n    \"jti\": \"a\",\n    \"kid\": \"k\"\n  },\n  {\n    \"jti\": \"b\"\n  }\n]\n", []string{"2 a k", "6 b "}},
		"a list in one line":    {`[{"jti":"a"}, {"kid":"k","jti":"b"}]`, []string{"1 a ", "1 b k"}},
		"a very long line":      {"[" + strings.Repeat(long+",", 9) + long + "]", slices.Repeat([]string{"1 a k"}, 10)},
		"text":                  {"GET / jti=a kid=k\r\nGET / jti=- kid=-\r\nGET / jti= status=401\r\njwt_jti=\"b\"\r\n", []string{"1 a k", "4 b "}},
		"other spellings":       {"X-Jwt-Jti: a\ntokenJti=b tokenKid=k\nJTI='c'\n{:jti=>\"d\"}", []string{"1 a ", "2 b k", "3 c ", "4 d "}},
		"no names of a logger":  {"GET /x?jti=a&jti=b /jti=c\nid=8jti=d jti is missing\n", nil},
		"CSV":                   {"\ufeffPath,KID,JTI\r\n\"/a,b\",k,a\r\n/,,\r\nshort\r\n", []string{"2 a k"}},
		"semicolons":            {"time;claims.jti\n1,5;a\n", []string{"2 a "}},
		"columns of like names": {"TrackID,parent_jti,jti\n7,p,a\n8,p,N/A\n", []string{"2 a "}},
		"beside a proof's jti":  {"dpop_jti=p jti=a.", []string{"1 a "}},
		"a kid without a jti":   {`{"jti":null,"kid":"k"}`, []string{"1  k"}},
		"a UUID in a list":      {"0b1f3c52-7a41-4d0e-9f0a-2b7e5c6d8f90", []string{"1 0b1f3c52-7a41-4d0e-9f0a-2b7e5c6d8f90 "}},
		"one column":            {"jti\na\n", []string{"2 a "}},
		"a list of jtis":        {own + "\nhello\n" + own, []string{"1 " + own + " ", "3 " + own + " "}},
		"whole tokens":          {"Bearer " + token("ES256", "a") + ".c2ln jti=a\nx=" + token("EdDSA", "b") + ".***\n", []string{"1 a k", "2 b k"}},
		"a header with blanks":  {"Bearer%20" + token("ES256", "a") + " eyAiYWxnIjogIkVTMjU2IiB9.eyJqdGkiOiJiIn0.", []string{"1 a k", "1 b "}},
		"a token that was cut":  {token("ES256", "a")[:45] + "...", nil},
		"gzip":                  {string(logscantest.Packed("jti=a\n")), []string{"1 a "}},
	} {
		var got []string
		err := read(t, c.log, func(one *apilog.Token) { got = append(got, fmt.Sprintf("%d %s %s", one.Line, one.JTI, one.KID)) })
		if err != nil || !slices.Equal(got, c.want) {
			t.Errorf("%s: %q, %v; want %q", name, got, err, c.want)
		}
	}
}

func TestUTF16(t *testing.T) {
	if err := read(t, "\xff\xfej\x00t\x00i\x00", func(*apilog.Token) {}); err == nil || !strings.Contains(err.Error(), "UTF-16") {
		t.Errorf("the error does not name the cause: %v", err)
	}
}

func TestLoggedAt(t *testing.T) {
	noon := time.Date(2026, 11, 27, 12, 0, 0, 0, time.UTC)
	for line, want := range map[string]time.Time{
		`2026-11-27T13:00:00+01:00 jti=a`:                                        noon,
		`::1 [27/Nov/2026:07:00:00 -0500] "GET /2020-01-01T00:00:00Z" 200 jti=a`: noon,
		`{"ts":1795780800.25,"jti":"a"}`:                                         noon,
		`2026-11-27 12:00:00 UTC jti=a`:                                          noon,
		`2026-11-27T13:00:00.000+0100 jti=a`:                                     noon,
		`2026-11-27 12:00:00 jti=a`:                                              {},
	} {
		got := time.Unix(1, 0)
		if err := read(t, line, func(one *apilog.Token) { got = one.LoggedAt() }); err != nil || !got.Equal(want) {
			t.Errorf("%s: %s, %v", line, got, err)
		}
	}
}

func FuzzRead(f *testing.F) {
	f.Add("jti,kid\na,b\n")
	f.Add(`[{"jti":"a"},{"t":1795780800,"token":"` + token("HS256", "b") + `"}]`)
	f.Fuzz(func(t *testing.T, log string) {
		_ = read(t, log, func(one *apilog.Token) { // a packed file may be damaged
			one.LoggedAt()
			if one.Line < 1 || len(one.JTI) == 0 && one.Input == nil {
				t.Errorf("%+v", one)
			}
		})
	})
}
