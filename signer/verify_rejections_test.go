package signer_test

import (
	"crypto/elliptic"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"math/big"
	"strings"

	"github.com/go-jose/go-jose/v4"

	"signet/signer"
	"signet/signer/signertest"
)

// A rejection is a class of invalid tokens. Its tokens function builds them and keys each
// one by a description of its defect.
type rejection struct {
	class  string
	tokens func(*forger) map[string]string
}

// rejections returns the classes of tokens that are invalid under RFC 8725, RFC 7515 or RFC
// 9068. Some of the tokens refer to a key at keysURL, which Verify must never fetch.
func rejections(keysURL string) []rejection {
	return []rejection{
		{"None", algNone},
		{"AlgMismatch", algMismatches},
		{"UnknownAlg", unknownAlgs},
		{"HS256KeyedByPublicKey", macsWithPublicSecrets},
		{"UnknownKid", func(f *forger) map[string]string { return unknownKIDs(f, keysURL) }},
		{"RetiredVersion", retiredVersionTokens},
		{"Crit", headersWith(`"typ"`,
			`"crit":["exp"],"typ"`,
			`"crit":[],"typ"`,
			`"crit":"exp","typ"`,
			`"crit":null,"typ"`,
			`"crit":["b64"],"b64":false,"typ"`,
			`"b64":false,"typ"`,
			`"b64":true,"typ"`,
			`"crit":["alg"],"typ"`,
			`"crit":["x","x"],"x":1,"typ"`,
			`"CRIT":["x"],"typ"`,
			`"zip":"DEF","typ"`,
			`"crit":["http://e/x"],"http://e/x":1,"typ"`,
		)},
		{"DuplicateHeaders", headersWith(`"typ":"at+jwt"`,
			`"typ":"at+jwt","typ":"at+jwt"`,
			`"typ":"JWT","typ":"at+jwt"`,
			`"typ":"at+jwt","alg":"none"`,
			`"typ":"at+jwt","alg":"ES256"`,
			`"typ":"at+jwt","kid":"x"`,
			`"typ":"at+jwt","\u0061lg":"ES256"`,
			`"x":{"a":1,"a":2},"typ":"at+jwt"`,
			`"x":[{"b":{"a":1,"\u0061":2}}],"typ":"at+jwt"`,
		)},
		{"DuplicateClaims", payloadsWith(`"jti":"j"`,
			`"jti":"j","jti":"j"`,
			`"jti":"j","sub":"root"`,
			`"jti":"j","\u0073ub":"root"`,
			`"jti":"j","exp":9999999999`,
			`"jti":"j","x":{"a":1,"a":1}`,
			`"jti":"j","x":[[{"a":{},"a":{}}]]`,
			`"jti":"j","x":1,"x":1`,
			`"jti":"j","SUB":"root"`,
			`"jti":"j","Exp":9999999999`,
			`"jti":"j","ſub":"root"`,
		)},
		{"UnknownConfirmation", payloadsWith(`"jti":"j"`,
			`"jti":"j","cnf":{"jkt":"x","x5t#S256":"x"}`,
			`"jti":"j","cnf":{"x5t#S256":""}`,
			`"jti":"j","cnf":{"x5t":"x"}`,
		)},
		{"WrongTyp", headersWith(`,"typ":"at+jwt"`,
			``,
			`,"cty":"JWT"`,
			`,"typ":"jwt"`,
			`,"typ":""`,
			`,"typ":"at+jwt "`,
			`,"typ":"at"`,
			`,"typ":"application/jwt"`,
			`,"typ":"application/application/at+jwt"`,
			`,"typ":"logout+jwt"`,
			`,"typ":"dpop+jwt"`,
			`,"typ":"client-authentication+jwt"`,
			`,"typ":"token-introspection+jwt"`,
			`,"typ":"statuslist+jwt"`,
			`,"typ":["at+jwt"]`,
			`,"typ":null`,
			`,"typ":1`,
			`,"typ":"at+jwt;x=y"`,
		)},
		{"ForeignIssuer", payloadsWith(`"iss":"`+testIssuer+`"`,
			`"iss":"`+testIssuer+`/"`,
			`"iss":"`+testIssuer+`.evil.com"`,
			`"iss":"https://tokens.example.co"`,
			`"iss":"HTTPS://tokens.example.com"`,
			`"iss":""`,
			`"iss":null`,
			`"iss":["`+testIssuer+`"]`,
			`"iss":1`,
			`"x":1`,
			`"iss":" `+testIssuer+`"`,
		)},
		{"Dates", wrongDates},
		{"Audience", payloadsWith(`"aud":"https://api.example.com"`,
			`"aud":""`,
			`"aud":[]`,
			`"aud":[""]`,
			`"aud":["a",1]`,
			`"aud":[["a"]]`,
			`"aud":{"a":1}`,
			`"aud":null`,
			`"aud":1`,
			`"AUD":"a"`,
			`"x":1`,
		)},
		{"MissingClaims", missingClaims},
		{"BadJSON", badJSON},
		{"Structure", wrongStructures},
		{"NonCanonicalEncoding", nonCanonicalEncodings},
		{"ZeroSignature", trivialSignatures},
		{"SignatureLength", wrongSignatureLengths},
		{"Tampered", tamperedTokens},
		{"PSSSaltLength", wrongSaltLengths},
		{"WrongPrimitive", wrongPrimitives},
		{"RSAPadding", wrongPaddings},
		{"ForeignKey", func(f *forger) map[string]string { return foreignKeys(f, keysURL) }},
	}
}

// headersWith returns a function that builds one token per replacement, by substituting the
// replacement for old in a valid header.
func headersWith(old string, replacements ...string) func(*forger) map[string]string {
	return func(f *forger) map[string]string {
		tokens := make(map[string]string)
		for _, text := range replacements {
			tokens[text] = f.withHeader(old, text)
		}
		return tokens
	}
}

// payloadsWith is like headersWith, but modifies the claims. To remove a claim, callers
// replace it with the placeholder "x":1.
func payloadsWith(old string, replacements ...string) func(*forger) map[string]string {
	return func(f *forger) map[string]string {
		tokens := make(map[string]string)
		for _, text := range replacements {
			tokens[text] = f.withPayload(old, text)
		}
		return tokens
	}
}

func algNone(f *forger) map[string]string {
	tokens := make(map[string]string)
	for _, a := range signer.Algorithms() {
		ring := string(a)
		for _, alg := range []string{"none", "None", "NONE", "nOnE", "", " none", "null"} {
			signed := f.backend.Compact(ring, 1, f.headerWithAlg(ring, alg), f.payload())
			tokens[ring+" key, "+alg+", signed"] = signed
			tokens[ring+" key, "+alg+", no signature"] = withoutSignature(signed)
		}
	}
	return tokens
}

func unknownAlgs(f *forger) map[string]string {
	tokens := make(map[string]string)
	for name, alg := range map[string]string{
		"no alg":         ``,
		"ALG only":       `"ALG":"ES256",`,
		"alg and ALG":    `"alg":"ES256","ALG":"none",`,
		"number":         `"alg":256,`,
		"array":          `"alg":["ES256"],`,
		"object":         `"alg":{"ES256":1},`,
		"null":           `"alg":null,`,
		"lowercase":      `"alg":"es256",`,
		"HS384":          `"alg":"HS384",`,
		"ES256K":         `"alg":"ES256K",`,
		"trailing space": `"alg":"ES256 ",`,
		"Ed25519":        `"alg":"Ed25519",`,
	} {
		tokens[name] = f.withHeader(`"alg":"ES256",`, alg)
	}
	return tokens
}

// macsWithPublicSecrets returns tokens that attempt an algorithm confusion attack. Each is
// an HS256 token that carries the kid of a public key. The MAC secret is an encoding of
// that public key, or some other public value.
func macsWithPublicSecrets(f *forger) map[string]string {
	tokens := make(map[string]string)
	for _, a := range signer.Algorithms() {
		if a.Symmetric() {
			continue
		}
		ring := string(a)
		key := f.backend.Key(ring, 1)
		der, err := x509.MarshalPKIXPublicKey(key.Public)
		if err != nil {
			f.t.Fatal(err)
		}
		block := pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: der})
		tokens[ring+" PEM"] = f.withMAC(ring, block)
		tokens[ring+" PEM without trailing newline"] = f.withMAC(ring, []byte(strings.TrimSpace(string(block))))
		tokens[ring+" DER"] = f.withMAC(ring, der)
		tokens[ring+" JWK"] = f.withMAC(ring, publicJWK(f, f.backend, ring))
		tokens[ring+" kid"] = f.withMAC(ring, []byte(key.KID))
		tokens[ring+" empty secret"] = f.withMAC(ring, nil)
	}
	return tokens
}

// publicJWK returns the public key of a ring's first version as a JWK.
func publicJWK(f *forger, fake *signertest.Fake, ring string) []byte {
	f.t.Helper()
	text, err := json.Marshal(jose.JSONWebKey{Key: fake.Key(ring, 1).Public})
	if err != nil {
		f.t.Fatal(err)
	}
	return text
}

func unknownKIDs(f *forger, keysURL string) map[string]string {
	kid := f.backend.Key("ES256", 1).KID
	member := `"kid":"` + kid + `"`
	tokens := map[string]string{
		"missing":  f.withHeader(member+",", ``),
		"KID only": f.withHeader(`"kid"`, `"KID"`),
	}

	for name, value := range map[string]string{
		"kid of another ring": `"` + f.backend.Key("RS256", 1).KID + `"`,
		"1 MB":                `"` + strings.Repeat("k", 1<<20) + `"`,
		"8 KB":                `"` + strings.Repeat("k", 8<<10) + `"`,
		"empty":               `""`,
		"path":                `"../../etc/passwd"`,
		"URL":                 `"` + keysURL + `/k"`,
		"SQL":                 `"' OR 1=1 --"`,
		"NUL":                 `"a\u0000b"`,
		"number":              `1`,
		"null":                `null`,
		"true":                `true`,
		"object":              `{"a":1}`,
		"array":               `["` + kid + `"]`,
		"truncated":           `"` + kid[:len(kid)-1] + `"`,
		"padding":             `"` + kid + `="`,
		"leading space":       `" ` + kid + `"`,
	} {
		tokens[name] = f.withHeader(member, `"kid":`+value)
	}

	return tokens
}

func retiredVersionTokens(f *forger) map[string]string {
	key := f.backend.Publish("ES256")
	header := fmt.Sprintf(`{"alg":"ES256","kid":%q,"typ":"at+jwt"}`, key.KID)
	token := f.backend.Compact("ES256", key.Version, header, f.payload())
	if _, err := f.signer.Verify(f.t.Context(), token, signer.VerifyOptions{}); err != nil {
		f.t.Fatalf("Verify failed before the key was retired: %v", err)
	}
	f.backend.Retire("ES256", key.Version)
	return map[string]string{"retired": token}
}

func wrongDates(f *forger) map[string]string {
	tokens := make(map[string]string)
	now := testTime.Unix()
	date := func(claim string, at int64) string { return fmt.Sprintf(`%q:%d`, claim, at) }
	exp := date("exp", now+seconds(testTTL))
	nbf := date("nbf", now)
	iat := date("iat", now)
	// 253402300800 is the first second of the year 10000.
	for claim, valid := range map[string]string{"exp": exp, "nbf": nbf, "iat": iat} {
		for _, value := range []string{
			`"1790000000"`, `1e400`, `-1`, `9223372036854775808`, `9223372036854775807`, `1e30`, `253402300800`,
			`null`, `true`, `[1]`, `{}`, `NaN`, `Infinity`, `0x10`, `01`, `1.`, `+1`, `-1e400`,
		} {
			tokens[claim+" "+value] = f.withPayload(valid, `"`+claim+`":`+value)
		}
		tokens["no "+claim] = f.withPayload(valid+",", ``)
	}

	// Verify allows a leeway of ClockSkew for exp, and twice that for nbf and iat. See
	// Signer.checkValidity.
	skew := seconds(testSkew)
	tokens["expired"] = f.withPayload(exp, date("exp", now-skew))
	tokens["expired, fractional exp"] = f.withPayload(exp, date("exp", now-skew-1)+".5")
	tokens["expired long ago"] = f.withPayload(exp, date("exp", 0))
	tokens["not yet valid"] = f.withPayload(nbf, date("nbf", now+2*skew+1))
	tokens["not yet valid, fractional nbf"] = f.withPayload(nbf, date("nbf", now+2*skew)+".25")
	tokens["issued in the future"] = f.withPayload(iat, date("iat", now+2*skew+1))
	tokens["lifetime too long"] = f.withPayload(exp, date("exp", now+seconds(maxTTL)+1))
	tokens["exp before iat"] = f.withPayload(exp, date("exp", now-1))
	tokens["auth_time is a string"] = f.withPayload(exp, exp+`,"auth_time":"x"`)
	return tokens
}

func missingClaims(f *forger) map[string]string {
	tokens := make(map[string]string)
	for claim, valid := range map[string]string{"sub": `"sub":"user:alice"`, "jti": `"jti":"j"`, "client_id": `"client_id":"login"`} {
		for _, value := range []string{`""`, `null`, `1`, `["x"]`, `{}`} {
			tokens[claim+" "+value] = f.withPayload(valid, `"`+claim+`":`+value)
		}
		tokens["no "+claim] = f.withPayload(valid, `"x":1`)
	}
	tokens["scope is an array"] = f.withPayload(`"jti"`, `"scope":["a"],"jti"`)
	tokens["sid is a number"] = f.withPayload(`"jti"`, `"sid":1,"jti"`)
	return tokens
}

func badJSON(f *forger) map[string]string {
	// withMember returns valid claims plus a member x with the given value.
	withMember := func(value string) string { return f.payload(`"jti"`, `"x":`+value+`,"jti"`) }
	withSubject := func(text string) string { return f.payload("user:alice", text) }
	arrays := func(depth int) string { return strings.Repeat(`[`, depth) + strings.Repeat(`]`, depth) }
	objects := func(depth int) string { return strings.Repeat(`{"a":`, depth) + "1" + strings.Repeat(`}`, depth) }

	// Even 4000 nested arrays or 900 nested objects fit within Verify's 16 KiB size limit.
	tokens := make(map[string]string)
	for name, payload := range map[string]string{
		"empty":               "",
		"null":                "null",
		"array":               "[" + f.payload() + "]",
		"string":              `"x"`,
		"number":              "1",
		"nested token":        f.validToken("ES256"),
		"byte order mark":     "\ufeff" + f.payload(),
		"UTF-16":              "\xff\xfe{\x00}\x00",
		"vertical tab":        "\v" + f.payload(),
		"comment":             "/**/" + f.payload(),
		"trailing object":     f.payload() + "{}",
		"trailing NUL":        f.payload() + "\x00",
		"trailing comma":      f.payload(`"login"}`, `"login",}`),
		"no closing brace":    strings.TrimSuffix(f.payload(), "}"),
		"no colon":            f.payload(`"sub":`, `"sub" `),
		"unquoted name":       f.payload(`"sub":`, `sub:`),
		"single quotes":       strings.ReplaceAll(f.payload(), `"`, `'`),
		"invalid UTF-8":       withSubject("user:\xff"),
		"overlong UTF-8":      withSubject("\xc0\xaf"),
		"surrogate in UTF-8":  withSubject("\xed\xa0\x80"),
		"high surrogate":      withSubject(`\ud800`),
		"low surrogate":       withSubject(`\udc00`),
		"two high surrogates": withSubject(`\ud800\ud800`),
		"unknown escape":      withSubject(`\x41`),
		"truncated escape":    withSubject(`\u00`),
		"raw line break":      withSubject("a\nb"),
		"capitalized True":    withMember(`True`),
		"17 levels":           withMember(arrays(16)), // the claims object uses one level
		"4000 arrays":         withMember(arrays(4000)),
		"900 objects":         withMember(objects(900)),
	} {
		tokens["payload: "+name] = f.backend.Compact("ES256", 1, f.header("ES256"), payload)
	}
	for name, header := range map[string]string{
		"empty":            "",
		"null":             "null",
		"array":            "[]",
		"string":           `"x"`,
		"empty object":     "{}",
		"no closing brace": "{",
		"byte order mark":  "\ufeff" + f.header("ES256"),
		"trailing text":    f.header("ES256") + " x",
		"invalid UTF-8":    f.header("ES256", `at+jwt`, "at+jwt\xff"),
		"4000 arrays":      f.header("ES256", `"typ"`, `"x":`+arrays(4000)+`,"typ"`),
	} {
		tokens["header: "+name] = f.backend.Compact("ES256", 1, header, f.payload())
	}
	return tokens
}

func wrongStructures(f *forger) map[string]string {
	valid := f.validToken("ES256")
	parts := strings.Split(valid, ".")
	header, payload, signature := parts[headerPart], parts[payloadPart], parts[signaturePart]

	return map[string]string{
		"empty":                      "",
		"one dot":                    ".",
		"two dots":                   "..",
		"a million dots":             strings.Repeat(".", 1<<20),
		"two parts":                  header + "." + payload,
		"four parts":                 valid + ".x",
		"five parts":                 valid + ".x.y",
		"empty fourth part":          valid + ".",
		"no header":                  "." + payload + "." + signature,
		"no payload":                 header + ".." + signature,
		"no signature":               header + "." + payload + ".",
		"leading dot":                "." + valid,
		"full-width dots":            strings.ReplaceAll(valid, ".", "．"),
		"leading space":              " " + valid,
		"trailing space":             valid + " ",
		"trailing LF":                valid + "\n",
		"trailing CRLF":              valid + "\r\n",
		"trailing NUL":               valid + "\x00",
		"Bearer prefix":              "Bearer " + valid,
		"quotes":                     `"` + valid + `"`,
		"17 KB":                      header + "." + payload + strings.Repeat("A", 17<<10) + "." + signature,
		"1 MB":                       strings.Repeat("A", 1<<20) + "." + payload + "." + signature,
		"two tokens":                 valid + valid,
		"comma-separated tokens":     valid + "," + valid,
		"header and payload swapped": payload + "." + header + "." + signature,
		"refresh token":              "sgr_" + strings.Repeat("A", 74),
		// JWS JSON serializations (RFC 7515 section 7.2).
		"flattened JSON": `{"protected":"` + header + `","payload":"` + payload + `","signature":"` + signature + `"}`,
		"general JSON": `{"payload":"` + payload + `","signatures":[` +
			`{"protected":"` + header + `","signature":"` + signature + `"},` +
			`{"protected":"` + header + `","signature":"` + signature + `"}]}`,
	}
}

// trivialSignatures returns tokens with constant signatures, which anyone can produce
// without a key. Some ECDSA verifiers used to accept r = s = 0 for any message
// (CVE-2022-21449).
func trivialSignatures(f *forger) map[string]string {
	order := elliptic.P256().Params().N
	zero, one := new(big.Int), big.NewInt(1)

	tokens := make(map[string]string)
	for name, pair := range map[string]struct{ r, s *big.Int }{
		"r = s = 0":      {zero, zero},
		"r = s = 1":      {one, one},
		"r = s = n":      {order, order},
		"r = 0":          {zero, one},
		"s = 0":          {one, zero},
		"r = n, s = 1":   {order, one},
		"r = 1, s = n-1": {one, new(big.Int).Sub(order, one)},
	} {
		tokens[name] = f.withSignature("ES256", func([]byte) []byte {
			signature := make([]byte, 64)
			pair.r.FillBytes(signature[:32])
			pair.s.FillBytes(signature[32:])
			return signature
		})
	}

	tokens["r plus n"] = f.withSignature("ES256", func(signature []byte) []byte {
		sum := new(big.Int).Add(new(big.Int).SetBytes(signature[:32]), order)
		if sum.BitLen() > 256 { // r+n overflows 32 bytes, so use another invalid r
			sum.Sub(sum, one)
			sum.Mod(sum, new(big.Int).Lsh(one, 256))
		}
		sum.FillBytes(signature[:32])
		return signature
	})

	for _, ring := range []string{"ES384", "ES512", "RS256", "PS256", "EdDSA", "HS256"} {
		tokens[ring+" zeros"] = f.withSignature(ring, func(signature []byte) []byte { return make([]byte, len(signature)) })
		tokens[ring+" ones"] = f.withSignature(ring, func(signature []byte) []byte { return []byte(strings.Repeat("\xff", len(signature))) })
	}
	return tokens
}

func wrongSignatureLengths(f *forger) map[string]string {
	tokens := make(map[string]string)
	for _, a := range signer.Algorithms() {
		for name, change := range map[string]func(signature []byte) []byte{
			"trailing byte": func(signature []byte) []byte { return append(signature, 0) },
			"leading byte":  func(signature []byte) []byte { return append([]byte{0}, signature...) },
			"truncated":     func(signature []byte) []byte { return signature[:len(signature)-1] },
			"single byte":   func([]byte) []byte { return []byte{1} },
			"repeated":      func(signature []byte) []byte { return append(signature, signature...) },
		} {
			tokens[string(a)+" "+name] = f.withSignature(string(a), change)
		}
	}
	return tokens
}

func tamperedTokens(f *forger) map[string]string {
	tokens := make(map[string]string)
	for _, a := range signer.Algorithms() {
		ring := string(a)
		tokens[ring+" signature"] = f.withSignature(ring, func(signature []byte) []byte {
			signature[len(signature)/2] ^= 1
			return signature
		})
		parts := strings.Split(f.validToken(ring), ".")
		header, payload, signature := parts[headerPart], parts[payloadPart], parts[signaturePart]
		tokens[ring+" payload"] = header + "." + encode(f.payload("user:alice", "user:mallory")) + "." + signature
		tokens[ring+" header"] = encode(f.header(ring, `"typ"`, `"x":1,"typ"`)) + "." + payload + "." + signature
	}
	return tokens
}

// foreignKeys returns tokens that carry a valid kid but are signed with an attacker's key.
// Some of them supply that key in the header, either inline or by URL. A verifier must
// ignore such keys.
func foreignKeys(f *forger, keysURL string) map[string]string {
	foreign := signertest.New(allRings()...)
	tokens := make(map[string]string)
	for _, a := range signer.Algorithms() {
		version := foreign.Publish(string(a)).Version // the fakes share their first RSA keys
		tokens[string(a)] = foreign.Compact(string(a), version, f.header(string(a)), f.payload())
	}
	for name, member := range map[string]string{
		"jwk": `"jwk":` + string(publicJWK(f, foreign, "ES256")),
		"jku": `"jku":"` + keysURL + `/jwks"`,
		"x5u": `"x5u":"` + keysURL + `/x5u"`,
		"x5c": `"x5c":["MIIB"]`,
	} {
		header := f.header("ES256", `"typ"`, member+`,"typ"`)
		tokens["header with "+name] = foreign.Compact("ES256", 1, header, f.payload())
	}
	return tokens
}
