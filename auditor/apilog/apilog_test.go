package apilog_test

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"signet/auditor/apilog"
	"signet/auditor/logscan"
	"signet/auditor/logscan/logscantest"
	_ "signet/testutil/testenv"
)

// ownKID is Signet's only key ID in these tests.
const ownKID = "OWN"

func read(t *testing.T, log string, fn func(*apilog.Token)) (apilog.Stats, error) {
	t.Helper()
	return apilog.Read(t.Context(), logscan.Source{Stdin: strings.NewReader(log)}, logscan.Stdin, map[string]bool{ownKID: true}, fn)
}

// tokensIn describes each token in log as "line jti kid iss". A missing value is written as
// "-", except that missing values at the end are omitted.
func tokensIn(t *testing.T, log string) string {
	t.Helper()
	var all []string
	_, err := read(t, log, func(token *apilog.Token) {
		text := fmt.Sprint(token.Line)
		for _, value := range [][]byte{token.JTI, token.KID, token.Issuer} {
			if len(value) == 0 {
				value = []byte("-")
			}
			text += " " + string(value)
		}
		all = append(all, strings.TrimRight(text, " -"))
	})
	if err != nil {
		t.Fatal(err)
	}
	return strings.Join(all, "; ")
}

type logCases map[string]struct{ log, want string }

func (cases logCases) run(t *testing.T) {
	t.Helper()
	for name, c := range cases {
		if got := tokensIn(t, c.log); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func compactToken(algorithm, jti string) string {
	encode := base64.RawURLEncoding.EncodeToString
	return encode([]byte(`{"alg":"`+algorithm+`","kid":"k"}`)) + "." + encode([]byte(`{"jti":"`+jti+`"}`))
}

func TestFormats(t *testing.T) {
	const jti, uuid = "UwXFx-k6wFJaLM9C3DLq5g", "0b1f3c52-7a41-4d0e-9f0a-2b7e5c6d8f90"
	longEntry := `{"jti":"a","more":"` + strings.Repeat("x", 300_000) + `","kid":"k"}`

	logCases{
		"JSON":                    {`{"kid":"k","list":[{},{}],"claims":{"jti": "a"}}` + "\n" + `{"jti":null}`, "1 a k"},
		"JSON in a string":        {`{"log":"{\"jti\": \"a\", \"kid\":\"k\"}\n"}`, "1 a k"},
		"quoted, unescaped JSON":  {`200 "{"jti":"a","iss":"i"}" "curl"`, "1 a - i"},
		"pretty-printed JSON":     {"[\n  {\n    \"jti\": \"a\",\n    \"kid\": \"k\"\n  },\n  {\n    \"jti\": \"b\"\n  }\n]\n", "2 a k; 6 b"},
		"list of objects":         {`[{"jti":"a"}, {"kid":"k","jti":"b"}]`, "1 a; 1 b k"},
		"list of lines":           {`{"values":[["1","jti=a"],["2","jti=b kid=k"]]}`, "1 a; 1 b k"},
		"very long line":          {"[" + strings.Repeat(longEntry+",", 9) + longEntry + "]", strings.Repeat("1 a k; ", 9) + "1 a k"},
		"text":                    {"GET / jti=a kid=k\r\nGET / jti=- kid=-\r\nGET / jti= status=401\r\njwt_jti=\"b\"\r\n", "1 a k; 4 b"},
		"text without spaces":     {"1|GET|/x|jti=a\n2,path=/x,jti=b", "1 a; 2 b"},
		"indented text":           {" jti=a kid=OWN\n jti=b kid=k\n", "1 a OWN; 1 b k"},
		"apostrophes":             {"the user's token 'x jti=a", "1 a"},
		"alternative syntaxes":    {"X-Jwt-Jti: a\ntokenJti=b tokenKid=k\nJTI='c'\n{:jti=>\"d\"}\nMap(jti -> e)\n[jti] => f", "1 a; 2 b k; 3 c; 4 d; 5 e; 6 f"},
		"not a field name":        {"id=8jti=d jti is missing\n", ""},
		"with a DPoP jti":         {"dpop_jti=p jti=a.", "1 a"},
		"kid without a jti":       {`{"jti":null,"kid":"k"}`, "1 - k"},
		"list of IDs":             {jti + "\nhello\n" + uuid, "1 " + jti + "; 3 " + uuid},
		"complete tokens":         {"Bearer " + compactToken("ES256", "a") + ".c2ln jti=a\nx=" + compactToken("EdDSA", "b") + ".***\n", "1 a k; 2 b k"},
		"header with whitespace":  {"Bearer%20" + compactToken("ES256", "a") + " eyAiYWxnIjogIkVTMjU2IiB9.eyJqdGkiOiJiIn0.", "1 a k; 1 b"},
		"truncated token":         {compactToken("ES256", "a")[:45] + "...", ""},
		"gzip":                    {string(logscantest.Gzip("jti=a\n")), "1 a"},
		"comma in the first line": {"starting, please wait\nsaid \"x\" jti=a", "2 a"},
	}.run(t)
}

func TestEscapesAndColors(t *testing.T) {
	logCases{
		"colored names":   {"\x1b[3mjti\x1b[0m\x1b[2m=\x1b[0ma \x1b[36mkid=\x1b[0mk\x1b[0m", "1 a k"},
		"colors in JSON":  {`{"log":"\u001b[36mjti=\u001b[0ma\u001b[0m\n"}`, "1 a"},
		"escaped colors":  {`\x1B[36mjti=\x1B[0ma \033[1mkid\033[0m=k`, "1 a k"},
		"rsyslog colors":  {"#033[36mjti=#033[0ma", "1 a"},
		"nginx":           {`200 "{\x22jti\x22: \x22a\x22, \x22kid\x22: \x22k\x22}"`, "1 a k"},
		"nginx, unquoted": {`200 {\x22jti\x22: \x22a\x22, \x22iss\x22: \x22https:\/\/i\x22}`, "1 a - https://i"},
		"Unicode escapes": {`{"m":"jti\u003da","n":"{\u0022kid\u0022:1}"}`, "1 a"},
		"percent-encoded": {"claims=%7B%22jti%22%3A%22a%22%7D\njti=b iss=https%3A%2F%2Fi", "1 a; 2 b - https://i"},
	}.run(t)
}

func TestWrappers(t *testing.T) {
	for _, wrapped := range []string{
		`Some("a")`, `Some(TokenId("a"))`, `Optional[a]`, `["a"]`, `[ 'a' ]`, `<a>`, `b'a'`, `{"S":"a"}`,
		`{ value: "a" }`, `JwtId(value=a)`, `"Some(\"a\")"`, `"\"a\""`,
	} {
		if got := tokensIn(t, "jti="+wrapped+" n=1"); got != "1 a" {
			t.Errorf("jti=%s: got %q, want a token with jti a", wrapped, got)
		}
	}
	if got := tokensIn(t, "jti=None\njti=Optional.empty\njti=[]\njti=<nil>\njti=(null)"); got != "" {
		t.Errorf("empty wrappers: got %q, want no tokens", got)
	}
}

func TestOwnKIDIsRecognizedByValue(t *testing.T) {
	logCases{
		"unknown wrapper":      {"jti=a kid=Just OWN", "1 a OWN"},
		"different field name": {`{"jti":"a","key":"OWN","iss":"i"}`, "1 a OWN i"},
		"with an unknown kid":  {"kid=k jti=a signed by OWN.", "1 a OWN"},
		"in another element":   {`[{"jti":"a","kid":"k"},{"jti":"b","key":"OWN"}]`, "1 a k; 1 b OWN"},
		"in another column":    {"jti,key\na,OWN", "2 a OWN"},
		"part of a word":       {"jti=a kid=k xOWN", "1 a k"},
		"without a jti":        {"loaded the key kid=OWN", ""},
	}.run(t)
}

func TestIssuerMustBeInSameObjectAsJTI(t *testing.T) {
	logCases{
		"same object":       {`{"jwt":{"iss":"i","act":{"iss":"x"},"jti":"a"}}`, "1 a - i"},
		"same line":         {"iss=https://i/realms/r jti=a", "1 a - https://i/realms/r"},
		"same row":          {"jwt.iss,jwt.jti\ni,a", "2 a - i"},
		"parent object":     {`{"iss":"i","jwt":{"jti":"a"}}`, "1 a"},
		"child object":      {`{"jti":"a","act":{"iss":"i"}}`, "1 a"},
		"sibling object":    {`upstream={iss=https://i} jwt={jti=a}`, "1 a"},
		"flattened sibling": {`{"act.iss":"i","jti":"a"}`, "1 a"},
		"inside a string":   {`{"note":"\",\"iss\":\"i kid=k","jti":"a"}`, "1 a"},
		"inside a value":    {`host=x,iss:i other=x%20iss%3Di more=x\x20iss\x3di jti=a`, "1 a"},
		"two issuers":       {"iss=i iss=j jti=a", "1 a"},
	}.run(t)
}

func TestCallerControlledFieldsAreIgnored(t *testing.T) {
	logCases{
		"URLs":                  {"GET /x?jti=b&jti=c /jti=d /;jti=e https://h/,jti=f /%20jti=g jti=a", "1 a"},
		"token in a URL":        {`"GET /?access_token=` + compactToken("ES256", "b") + ` HTTP/1.1"`, ""},
		"JSON":                  {`{"userAgent":"jti=b","http_referer":"x kid=k","path":"/ jti=c","query":{"jti":"d"},"jti":"a"}`, "1 a"},
		"header list":           {`{"User-Agent": ["jti=b", "OWN"],"jti":"a"}`, "1 a"},
		"logfmt":                {`ua=iss=i user_agent="x\" jti=b" referer=Some("jti=c") jti=a`, "1 a"},
		"combined format":       {`"GET / HTTP/1.1" 200 5 "https://h/?kid=k" "x\" jti=b" jti=a`, "1 a"},
		"custom format":         {`"GET / HTTP/1.1" 200 5 "curl" "jti=a"`, "1 a"},
		"columns":               {"cs(User-Agent),Referer,jti\njti=b,OWN,a", "2 a"},
		"unclosed quote":        {`ua=" jti=a host="h"`, "1 a"},
		"unclosed bracket":      {`ua={ jti=a`, "1 a"},
		"empty value":           {"referer= jti=a\nreferer: jti=b", "1 a; 2 b"},
		"logger name":           {`INFO api::query: {"jti":"a"}`, "1 a"},
		"field name as a value": {`{"header":"user-agent","jti":"a"}`, "1 a"},
	}.run(t)
}

// Nothing that an API's caller puts in a properly escaped field may change the token that
// is reported, at any level of nesting.
func TestCallerCannotAlterToken(t *testing.T) {
	pieces := []string{`"`, `'`, `\`, " ", ",", ":", "=", "{", "}", "[", "]", "/", "?", "%22", `\x22`, "\x1b[0m", "\n", "iss", "kid", "jti", "ua", "x"}
	random := rand.New(rand.NewPCG(1, 2))

	// Put all the entries in one log, because each call to Read allocates large buffers.
	var entries []string
	for range 3000 {
		var payload strings.Builder
		for range random.IntN(12) {
			payload.WriteString(pieces[random.IntN(len(pieces))])
		}
		log := fmt.Sprintf(`{"user_agent":%[1]s,"jti":"a","referer":[%[1]s]}`, jsonString(t, payload.String()))
		if random.IntN(2) == 0 {
			log = fmt.Sprintf("ua=%[1]q jti=a url=%[1]q", payload.String())
		}
		for range random.IntN(3) {
			log = `{"log":` + jsonString(t, log) + "}"
		}
		entries = append(entries, log)
	}

	got := strings.Split(tokensIn(t, strings.Join(entries, "\n")), "; ")
	for i, entry := range entries {
		if i >= len(got) || got[i] != fmt.Sprint(i+1, " a") {
			t.Fatalf("line %d, %s: got %q, want only a token with jti a", i+1, entry, got[min(i, len(got)):min(i+1, len(got))])
		}
	}
	if len(got) != len(entries) {
		t.Errorf("got %d tokens, want %d", len(got), len(entries))
	}
}

func jsonString(t *testing.T, text string) string {
	t.Helper()
	encoded, err := json.Marshal(text)
	if err != nil {
		t.Fatal(err)
	}
	return string(encoded)
}

func TestCSV(t *testing.T) {
	logCases{
		"commas":           {"\ufeffPath,KID,JTI\r\n\"/a,b\",k,a\r\n/,,\r\nshort\r\n", "2 a k"},
		"semicolons":       {"time;claims.jti\n1,5;a\n", "2 a"},
		"tabs":             {"note\tkid\tjti\nsaid \"x\"\t\ta\n", "2 a"},
		"spaces":           {"note, jti\n\"x, y\", \"a\"\n", "2 a"},
		"line break":       {"message,jti\n\"done\nslow\",a\nx,b\n", "2 a; 4 b"},
		"sep line":         {"sep=|\ntime|jti\n1|a\n", "3 a"},
		"title":            {"Accepted tokens, by jti and day\n\nToken kid,Token jti\nk,a\n", "4 a k"},
		"repeated header":  {"time,jti\n1,a\ntime,jti\n2,b\n", "2 a; 4 b"},
		"similar names":    {"TrackID,parent_jti,jti\n7,p,a\n8,p,N/A\n", "2 a"},
		"one column":       {"jti\na\n", "2 a"},
		"wrapped value":    {"n,jti\n1,\"[\"\"a\"\"]\"\n", "2 a"},
		"JSON in a cell":   {"time,message\n1,\"{\"\"jti\"\":\"\"a\"\",\n\"\"kid\"\":\"\"k\"\"}\"", "2 a k"},
		"without a header": {`1,"{""jti"":""a"",""kid"":""k""}"`, "1 a k"},
	}.run(t)
}

func TestStats(t *testing.T) {
	at := func(line int) logscan.Location { return logscan.Location{File: logscan.Stdin, Line: line} }
	for log, want := range map[string]apilog.Stats{
		"":                               {Empty: true},
		"\ufeff \r\n\n":                  {Empty: true},
		string(logscantest.Gzip("")):     {Empty: true},
		"GET /health 200":                {},
		"time,jti\n":                     {},
		"n,jti\n1,a\n\"open,b\n2,c\n":    {Tokens: 1, Malformed: 1, FirstMalformed: at(3)},
		"n\tjti\n1\ta\n\"open\tb\n2\tc":  {Tokens: 1, Malformed: 1, FirstMalformed: at(3)},
		"sep=,\nn,jti\nx,-,a\nx\"y,b\n":  {Malformed: 2, FirstMalformed: at(3)},
		"jti,note\na,one, two\n-,three,": {Tokens: 1},

		"ua\tjti\n\"x\ta\ncurl\tb\ny\"\tc\n":        {Tokens: 1, Malformed: 1, FirstMalformed: at(2)},
		"n\tnote\tjti\n1\t\"failed\nat main\"\ta\n": {Tokens: 1},
		"jti=a\n" + string(logscantest.Gzip("")):    {Tokens: 1, Compressed: at(2)},
	} {
		if got, err := read(t, log, func(*apilog.Token) {}); err != nil || got != want {
			t.Errorf("%q: got %+v, %v; want %+v", log, got, err, want)
		}
	}
}

func TestUnreadableFiles(t *testing.T) {
	compressed := string(logscantest.Gzip(strings.Repeat("jti=a\n", 100)))
	for want, log := range map[string]string{
		"UTF-16":         "\xff\xfej\x00t\x00i\x00",
		"unexpected EOF": compressed[:len(compressed)-10],
		"unclosed quote": "n,jti\n\"" + strings.Repeat("x", logscan.MaxLine+1<<20),
		"cells":          "n,jti\n" + strings.Repeat(",", 1<<20+1<<14),
		"values":         "n,jti\n1," + strings.Repeat("{", 1<<20+1),
	} {
		if _, err := read(t, log, func(*apilog.Token) {}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got error %v, want %q", err, want)
		}
	}
}

func TestLoggedAt(t *testing.T) {
	noon := time.Date(2026, 11, 27, 12, 0, 0, 0, time.UTC)
	for line, want := range map[string]time.Time{
		`2026-11-27T13:00:00+01:00 jti=a`:                                        noon,
		`::1 [27/Nov/2026:07:00:00 -0500] "GET /2020-01-01T00:00:00Z" 200 jti=a`: noon,
		`{"ts":1795780800.25,"jti":"a"}`:                                         noon,
		`{"ua":["2020-01-01T00:00:00Z"],"time":"2026-11-27T12:00:00Z","jti":1}`:  noon,
		`[{"ts":1595780800,"jti":"b"},{"ts":1795780800,"jti":"a"}]`:              noon,
		"time,jti\n2026-11-27T12:00:00Z,a":                                       noon,
		`2026-11-27 12:00:00 UTC jti=a`:                                          noon,
		`2026-11-27T13:00:00.000+0100 jti=a`:                                     noon,
		`2026-11-27 12:00:00 jti=a`:                                              {},
		`9999-11-27T12:00:00Z jti=a`:                                             {},
	} {
		got := time.Unix(1, 0)
		if _, err := read(t, line, func(token *apilog.Token) { got = token.LoggedAt() }); err != nil || !got.Equal(want) {
			t.Errorf("%s: got %s, %v; want %s", line, got, err, want)
		}
	}
}

// If a repeated pattern caused the rest of the entry to be rescanned, each of these inputs
// would take minutes to read.
func TestRepetitiveInputDoesNotHideNextLine(t *testing.T) {
	for _, pattern := range []string{`"`, `"a"`, `\"`, ` "\`, ` 'a`, "{", "ua=[", "jti=", "jti=(", "jti=a iss=b ", "%25", "?}", "\x1b[1"} {
		got := tokensIn(t, strings.Repeat(pattern, (64<<10)/len(pattern))+"\njti=last")
		if !strings.HasSuffix(got, "2 last") {
			t.Errorf("%q: got %.40q, want it to end with the token on line 2", pattern, got)
		}
	}
}

func FuzzRead(f *testing.F) {
	f.Add("sep=;\njti;kid\n\"a\nb\";c\n")
	f.Add(`[{"jti":"a"},{"t":1795780800,"token":"` + compactToken("HS256", "b") + `"}]`)
	f.Add("\x1b[1mjti\x1b[0m=Some(\"a\") ua=[\\x22%22] \"GET /?x HTTP/1.1\" 200 - \"-\" \"OWN\"")
	f.Fuzz(func(t *testing.T, log string) {
		var lines []int
		// Ignore the error, because the input may be a corrupt gzip file.
		stats, _ := read(t, log, func(token *apilog.Token) {
			token.LoggedAt()
			lines = append(lines, token.Line)
			if len(token.JTI) == 0 && len(token.KID) == 0 && token.Input == nil {
				t.Errorf("got an empty token: %+v", token)
			}
		})
		if stats.Tokens != len(lines) || len(lines) > 0 && (stats.Empty || slices.Min(lines) < 1) {
			t.Errorf("got %+v for tokens on lines %v", stats, lines)
		}
	})
}
