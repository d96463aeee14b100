package signer

import (
	"strings"

	"signet/internal/jws"
)

// A parsedToken holds what [Signer.Verify] needs of an access token besides its signature. The cache
// shares it among callers, so it must not be modified.
type parsedToken struct {
	kid       string
	algorithm Algorithm
	claims    Claims
	size      int // roughly the bytes that it keeps in memory
}

func parseToken(compact string) (*jws.Token, *parsedToken, error) {
	signed, err := jws.Parse(compact)
	if err != nil {
		return nil, nil, err
	}
	if !isAccessToken(signed.Type) || signed.KeyID == "" {
		return nil, nil, errMalformed
	}
	claims, err := parseClaims(signed.Claims)
	if err != nil {
		return nil, nil, err
	}

	// Custom claims point into the decoded payload, and all else is copied from it.
	const fixed, perItem = 640, 128
	payload := len(signed.SigningInput) * 3 / 4
	size := fixed + 2*payload + perItem*(len(claims.Audience)+len(claims.Custom))
	for _, value := range claims.Custom {
		size -= len(value)
	}
	return signed, &parsedToken{kid: signed.KeyID, algorithm: Algorithm(signed.Algorithm), claims: claims, size: size}, nil
}

// isAccessToken reports whether typ denotes an access token. Because at+jwt is a media
// type, it is case-insensitive and may be prefixed with "application/" (RFC 9068 section 4,
// RFC 7515 section 4.1.9). A client's policy may select "JWT" instead. That type is
// unambiguous, because the rings in Config.Keys never sign any other kind of JWT.
func isAccessToken(typ string) bool {
	return strings.EqualFold(typ, "at+jwt") || strings.EqualFold(typ, "application/at+jwt") || typ == "JWT"
}
