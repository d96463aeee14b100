package tokencheck

import (
	"encoding/base64"
	"encoding/json"
	"strings"
	"testing"

	"signet/testutil/expect"
)

func sample(payload string) string {
	encode := base64.RawURLEncoding.EncodeToString
	return encode([]byte(`{"alg":"ES256"}`)) + "." + encode([]byte(payload)) + "." + strings.Repeat("A", 86)
}

func TestExtract(t *testing.T) {
	token, other := sample(`{"sub":"a"}`), sample(`{"sub":"b"}`)
	secret := strings.Repeat("s", 43)
	cut := token[:len(token)-len("sgr_"+secret)]
	response := `{"id_token":"` + other + `","access_token":"` + token + `","refresh_token":"sgr_` + secret + `"}`

	for name, c := range map[string]struct {
		input, want, wantError string
		repaired               bool
	}{
		"CRLF":                    {input: token + "\r\n", want: token},
		"quoted":                  {input: `"` + token + `"`, want: token},
		"header":                  {input: "Authorization: Bearer " + token, want: token},
		"response":                {input: "\ufeff" + response, want: token},
		"UTF-16":                  {input: "\xff\xfe" + strings.Join(strings.Split(response, ""), "\x00") + "\x00", want: token},
		"wrapped":                 {input: token[:60] + "\n" + token[60:], want: token, repaired: true},
		"escaped line break":      {input: token + "%0A", want: token, repaired: true},
		"no space after Bearer":   {input: "Bearer" + token, want: token, repaired: true},
		"Bearer twice":            {input: "Bearer Bearer " + token, want: token, repaired: true},
		"padded":                  {input: token + "==", want: token, repaired: true},
		"secret on the next line": {input: cut + "\nsgr_" + secret, want: cut},
		"prefix in the signature": {input: cut + "sgr_" + secret, want: cut + "sgr_" + secret},
		"refresh token":           {input: "Bearer sgr_eyJ" + secret, wantError: "refresh token"},
		"client secret":           {input: "sgc_" + secret, wantError: "client secret"},
		"error response":          {input: `{"error":"invalid_scope"}`, wantError: "failed with invalid_scope;"},
		"error after headers":     {input: "HTTP/2 401\r\n\r\n" + `{"error":"invalid_client","error_description":"no"}` + "\n401", wantError: "invalid_client (no)"},
		"error with a secret":     {input: `{"error":"e","error_description":"sgc_` + secret + `"}`, wantError: "failed with e;"},
		"secret as the error":     {input: `{"error":"sgc_` + secret + `"}`, wantError: "client secret"},
		"error beside a token":    {input: `{"error":"e","token":"` + token + `"}`, want: token},
		"truncated":               {input: token[:30], wantError: "truncated"},
		"opaque":                  {input: secret, wantError: "no JWT"},
		"two tokens":              {input: token + " " + other, wantError: "2 JWTs"},
		"empty":                   {input: " \n", wantError: "is empty"},
		"too large":               {input: token + strings.Repeat(" ", MaxInput), wantError: "exceeds 128 KiB"},
	} {
		got, repaired, err := extract([]byte(c.input))
		expect.Equal(t, name+": token", got, c.want)
		expect.Equal(t, name+": repaired", repaired, c.repaired)
		if (err == nil) != (c.wantError == "") {
			t.Errorf("%s: got error %v, want %q", name, err, c.wantError)
		}
		if err != nil && (!strings.Contains(err.Error(), c.wantError) || strings.Contains(err.Error(), secret)) {
			t.Errorf("%s: got error %q, want %q without the secret", name, err, c.wantError)
		}
	}
}

// Any input yields an error or a report that can be encoded, and decoding accepts nothing.
func FuzzDecode(f *testing.F) {
	for _, seed := range []string{`{"aud":1,"exp":"x"}`, `[]`, `{"a":1,"a":2}`, "{\"a\":\"\u202e\"}", "sgr_a", "eyJ..", `{"error":"e"}`} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		for _, input := range []string{text, sample(text), "Authorization:" + text + sample("{}")} {
			r, err := Run(t.Context(), Config{}, []byte(input))
			if err != nil {
				continue
			}
			if _, err := json.Marshal(r); err != nil || r.Verdict == Accepted {
				t.Errorf("got %+v, %v", r, err)
			}
		}
	})
}
