package tokencheck

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4/jwt"

	"signet/internal/jws"
	"signet/internal/logsafe"
	"signet/internal/textfile"
)

// MaxInput is the size limit of the input. It leaves room for a response with the largest
// token, even in UTF-16.
const MaxInput = 8 * jws.MaxSize

// A notTokenError says why the input cannot be an access token. It never quotes a credential.
type notTokenError string

func (e notTokenError) Error() string { return string(e) }

// secretPattern matches a client secret or refresh token, but not the same letters within a JWT.
var secretPattern = regexp.MustCompile(`(?:^|[^\w.-])(sg[cr])_[\w-]+`)

// IsCredential reports whether text appears to contain a JWT, refresh token or client secret.
func IsCredential(text string) bool {
	return strings.Contains(text, jwtPrefix) || secretPattern.MatchString(text)
}

const jwtPrefix = "eyJ" // {" in base64

// These patterns match text that an API would take for part of the token, such as padding or
// an escaped line break.
var (
	attachedBefore = regexp.MustCompile(`(?i)([\w.-]|bearer +bearer +)$`)
	attachedAfter  = regexp.MustCompile(`^([=%.]|\\[nr])`)
)

// extract returns the single JWT in input, and reports whether it had to remove line breaks
// or stray characters from it.
func extract(input []byte) (compact string, repaired bool, err error) {
	if len(input) > MaxInput {
		return "", false, fmt.Errorf("the input exceeds %d KiB: pass only the token", MaxInput>>10)
	}

	input, _ = textfile.Decode(input) // a token is ASCII
	var response struct {
		AccessToken string `json:"access_token"`
	}
	_ = json.Unmarshal(input, &response) // most input is not JSON
	text := strings.TrimSpace(cmp.Or(response.AccessToken, string(input)))

	// Remove secrets first, or Find could take one for the rest of a wrapped signature.
	public := secretPattern.ReplaceAllString(text, " ")
	found := jws.Find(public)
	secret := secretPattern.FindStringSubmatch(text)
	failure := responseError(text)
	switch {
	case len(found) == 1:
		before, after, whole := strings.Cut(text, found[0])
		return found[0], !whole || attachedBefore.MatchString(before) || attachedAfter.MatchString(after), nil
	case len(found) > 1:
		err = fmt.Errorf("the input contains %d JWTs: pass one at a time", len(found))
	case text == "":
		err = errors.New("the input is empty: check the variable or command that should provide the token")
	case failure != "":
		err = notTokenError("this is an error response, not a token: the request failed with " + failure + "; fix the request, and check its status before using the response")
	case strings.Contains(public, jwtPrefix):
		err = notTokenError("the token is truncated or damaged: it starts like a JWT but lacks three intact parts; check how it is copied and stored")
	case secret == nil:
		err = notTokenError("the input contains no JWT; an access token starts with eyJ and has three parts separated by dots")
	case secret[1] == "sgr":
		err = notTokenError("this is a refresh token, and it was not sent; APIs need the access_token from the same response")
	default:
		err = notTokenError("this is a client secret, and it was not sent; use it with `signet token` to request an access token")
	}
	return "", false, err
}

// errorCode matches an OAuth error code. It is too short for a secret.
var errorCode = regexp.MustCompile(`^[\w.-]{1,40}$`)

// responseError returns the code and description of the error response in text (RFC 6749
// section 5.2), or "" if there is none. HTTP headers may precede the response body.
func responseError(text string) string {
	var response struct {
		Code        string `json:"error"`
		Description string `json:"error_description"`
	}
	_, body, _ := strings.Cut(text, "{")
	_ = json.NewDecoder(strings.NewReader("{" + body)).Decode(&response) // most input is not JSON
	switch {
	case !errorCode.MatchString(response.Code):
		return ""
	case response.Description == "" || IsCredential(response.Description):
		return response.Code
	}
	return fmt.Sprintf("%s (%.500s)", response.Code, logsafe.Text(response.Description))
}

// A token is a decoded but unverified JWT. Its embedded Token lacks the real signature.
type token struct {
	*jws.Token

	compact, signature string
	header, payload    []byte

	issuer, scope     string
	audience          jwt.Audience
	expiry, notBefore time.Time
	binding           map[string]any // the cnf claim
}

// decode decodes a JWT that extract returned.
func decode(compact string) (*token, error) {
	parts := strings.Split(compact, ".")
	// A placeholder keeps the claims readable even if the signature is truncated.
	parsed, err := jws.Parse(parts[0] + "." + parts[1] + ".AA")
	if err != nil {
		return nil, notTokenError(jws.Explain(err, "the JWT is malformed: it has duplicate members or an unsupported header") + "; request a token from Signet")
	}

	t := &token{Token: parsed, compact: compact, signature: parts[2]}
	t.header, _ = base64.RawURLEncoding.DecodeString(parts[0]) // Parse decoded both parts
	t.payload, _ = base64.RawURLEncoding.DecodeString(parts[1])

	claims := map[string]any{
		"iss":   &t.issuer,
		"aud":   &t.audience,
		"scope": &t.scope,
		"cnf":   &t.binding,
		"exp":   &t.expiry,
		"nbf":   &t.notBefore,
	}
	for i := range t.Claims { // one at a time, so that a claim of the wrong type hides no other
		jws.Decode(t.Claims[i:i+1], claims)
	}
	return t, nil
}
