package jws_test

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"signet/internal/jws"
)

func sampleToken(algorithm, jti string, signatureLen int) string {
	encode := base64.RawURLEncoding.EncodeToString
	header := fmt.Sprintf(`{"alg":%q,"kid":"xW0nTRaAyVgbnBSnAp2sLvIbXeyCDFP5RzR2YAyVgbn","typ":"at+jwt"}`, algorithm)
	claims := fmt.Sprintf(`{"iss":"https://tokens.example.com","sub":"user:1","aud":["https://api.example.com"],"jti":%q}`, jti)
	signature := make([]byte, signatureLen)
	for i := range signature {
		signature[i] = byte(i * 7)
	}
	return encode([]byte(header)) + "." + encode([]byte(claims)) + "." + encode(signature)
}

func wrapped(text string, width int, sep string) string {
	var lines []string
	for line := range slices.Chunk([]byte(text), width) {
		lines = append(lines, string(line))
	}
	return strings.Join(lines, sep)
}

func TestFind(t *testing.T) {
	for algorithm, signatureLen := range map[string]int{"ES256": 64, "RS256": 256, "PS384": 384, "RS512": 512, "HS256": 32, "EdDSA": 64} {
		one, two := sampleToken(algorithm, "jti-1", signatureLen), sampleToken(algorithm, "jti-2", signatureLen)
		response, err := json.Marshal(map[string]string{"access_token": one, "refresh_token": "sgr_abc", "token_type": "Bearer"})
		if err != nil {
			t.Fatal(err)
		}
		// The text that follows a token does not always contain a period that ends the
		// scan.
		const signOff = "Thanks\r\nAlice\r\n\r\nAlice Smith\r\nPlatform engineering at Example\r\nBuilding 7 room 12\r\n" +
			"Some Street 1\r\n12345 Some Town\r\nPlease consider the environment before printing this email or any of its attachments\r\n"
		cases := map[string]struct {
			text string
			want []string
		}{
			"header":                         {"Authorization: Bearer " + one + "\r\nAccept: */*\r\n", []string{one}},
			"curl":                           {"curl -H 'Authorization: Bearer " + one + "' https://api.example.com", []string{one}},
			"JSON response":                  {string(response), []string{one}},
			"URL fragment":                   {"https://app.example.com/#access_token=" + one + "&token_type=Bearer", []string{one}},
			"cookie":                         {"Cookie: a=b; session=" + one + "; c=d", []string{one}},
			"end of a sentence":              {"It begins with eyJ and was " + one + ". It did not work.", []string{one}},
			"own line, followed by text":     {"Hello\r\n" + one + "\r\n" + signOff, []string{one}},
			"quoted email reply":             {"> " + wrapped(one, 72, "\n> ") + "\n> Thanks", []string{one}},
			"quoted-printable":               {"token=3D" + wrapped(one, 70, "=\r\n") + "\r\n", []string{one}},
			"JSON string":                    {`{"text":"see\n` + wrapped(one, 76, `\n`) + `\nThanks"}`, []string{one}},
			"source code":                    {`token = "` + wrapped(one, 70, "\" +\n    \"") + `";`, []string{one}},
			"shell":                          {"TOKEN=" + wrapped(one, 76, "\\\n") + "\nexport TOKEN", []string{one}},
			"diff":                           {"+" + wrapped(one, 76, "\n+") + "\n+Thanks", []string{one}},
			"table":                          {"| token | " + wrapped(one, 60, " |\n|       | ") + " |\n| type | Bearer |", []string{one}},
			"zero-width spaces":              {wrapped(one, 50, "\u200b") + " \u00a0Thanks", []string{one}},
			"soft hyphens":                   {wrapped(one, 66, "\u00ad\n"), []string{one}},
			"line breaks turned into spaces": {wrapped(one, 64, " "), []string{one}},
			"two tokens, one repeated":       {one + "\n" + two + "\n" + one, []string{one, two}},
			"two wrapped tokens":             {wrapped(one, 80, "\n") + "\n" + wrapped(two, 80, "\n") + "\n", []string{one, two}},
			"list of responses":              {"[" + string(response) + "," + strings.Replace(string(response), one, two, 1) + "]", []string{one, two}},
			"truncated, then valid":          {one[:40] + " ... is truncated. " + two, []string{two}},
			"no token":                       {"eyJ.a.b and " + one[:strings.LastIndex(one, ".")], nil},
		}
		for width := 60; width <= 140; width++ { // at some widths, the token exactly fills its last line
			cases[fmt.Sprintf("wrapped at column %d", width)] = struct {
				text string
				want []string
			}{wrapped(one, width, "\r\n") + "\r\n" + signOff, []string{one}}
		}
		for name, c := range cases {
			if got := jws.Find(c.text); !slices.Equal(got, c.want) {
				t.Errorf("%s, %s: got\n%q, want\n%q", algorithm, name, got, c.want)
			}
		}
	}
}

// FuzzFind checks that Find returns each token unchanged when it is given its own output.
func FuzzFind(f *testing.F) {
	f.Add("Bearer " + sampleToken("ES256", "jti", 64) + "\nThanks")
	f.Add(wrapped(sampleToken("RS256", "jti", 256), 76, "=\r\n"))
	f.Add("eyJ.eyJ.eyJ..")
	f.Fuzz(func(t *testing.T, text string) {
		for _, token := range jws.Find(text) {
			if again := jws.Find(token); strings.Count(token, ".") != 2 || len(again) != 1 || again[0] != token {
				t.Errorf("Find(%q) = %q", token, again)
			}
		}
	})
}
