package jws_test

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"signet/internal/jws"
	"signet/testutil/expect"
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

func wrap(text string, width int, sep string) string {
	var lines []string
	for line := range slices.Chunk([]byte(text), width) {
		lines = append(lines, string(line))
	}
	return strings.Join(lines, sep)
}

func TestFind(t *testing.T) {
	for algorithm, signatureLen := range map[string]int{"ES256": 64, "RS256": 256, "PS384": 384, "RS512": 512, "HS256": 32, "EdDSA": 64} {
		token1, token2 := sampleToken(algorithm, "jti-1", signatureLen), sampleToken(algorithm, "jti-2", signatureLen)
		response, err := json.Marshal(map[string]string{"access_token": token1, "refresh_token": "sgr_abc", "token_type": "Bearer"})
		if err != nil {
			t.Fatal(err)
		}

		// signOff is the end of an email, and follows the token in some cases. It has no
		// periods, because a period would end the scan.
		const signOff = "Thanks\r\nAlice\r\n\r\nAlice Smith\r\nPlatform engineering at Example\r\nBuilding 7 room 12\r\n" +
			"Some Street 1\r\n12345 Some Town\r\nPlease consider the environment before printing this email or any of its attachments\r\n"

		cases := map[string]struct {
			text string
			want []string
		}{
			"header":                         {"Authorization: Bearer " + token1 + "\r\nAccept: */*\r\n", []string{token1}},
			"curl":                           {"curl -H 'Authorization: Bearer " + token1 + "' https://api.example.com", []string{token1}},
			"JSON response":                  {string(response), []string{token1}},
			"URL fragment":                   {"https://app.example.com/#access_token=" + token1 + "&token_type=Bearer", []string{token1}},
			"cookie":                         {"Cookie: a=b; session=" + token1 + "; c=d", []string{token1}},
			"end of a sentence":              {"It begins with eyJ and was " + token1 + ". It did not work.", []string{token1}},
			"own line, followed by text":     {"Hello\r\n" + token1 + "\r\n" + signOff, []string{token1}},
			"quoted email reply":             {"> " + wrap(token1, 72, "\n> ") + "\n> Thanks", []string{token1}},
			"quoted-printable":               {"token=3D" + wrap(token1, 70, "=\r\n") + "\r\n", []string{token1}},
			"JSON string":                    {`{"text":"see\n` + wrap(token1, 76, `\n`) + `\nThanks"}`, []string{token1}},
			"source code":                    {`token = "` + wrap(token1, 70, "\" +\n    \"") + `";`, []string{token1}},
			"shell":                          {"TOKEN=" + wrap(token1, 76, "\\\n") + "\nexport TOKEN", []string{token1}},
			"diff":                           {"+" + wrap(token1, 76, "\n+") + "\n+Thanks", []string{token1}},
			"table":                          {"| token | " + wrap(token1, 60, " |\n|       | ") + " |\n| type | Bearer |", []string{token1}},
			"zero-width spaces":              {wrap(token1, 50, "\u200b") + " \u00a0Thanks", []string{token1}},
			"soft hyphens":                   {wrap(token1, 66, "\u00ad\n"), []string{token1}},
			"line breaks turned into spaces": {wrap(token1, 64, " "), []string{token1}},
			"two tokens, one repeated":       {token1 + "\n" + token2 + "\n" + token1, []string{token1, token2}},
			"two wrapped tokens":             {wrap(token1, 80, "\n") + "\n" + wrap(token2, 80, "\n") + "\n", []string{token1, token2}},
			"list of responses":              {"[" + string(response) + "," + strings.Replace(string(response), token1, token2, 1) + "]", []string{token1, token2}},
			"truncated, then valid":          {token1[:40] + " ... is truncated. " + token2, []string{token2}},
			"no token":                       {"eyJ.a.b and " + token1[:strings.LastIndex(token1, ".")], nil},
		}

		for width := 60; width <= 140; width++ { // at some widths, the token exactly fills its last line
			cases[fmt.Sprintf("wrapped at column %d", width)] = struct {
				text string
				want []string
			}{wrap(token1, width, "\r\n") + "\r\n" + signOff, []string{token1}}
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
	f.Add(wrap(sampleToken("RS256", "jti", 256), 76, "=\r\n"))
	f.Add("eyJ.eyJ.eyJ..")
	f.Fuzz(func(t *testing.T, text string) {
		for _, token := range jws.Find(text) {
			expect.Equal(t, "dots in "+token, strings.Count(token, "."), 2)
			expect.Equal(t, "tokens found in a token", jws.Find(token), []string{token})
		}
	})
}
