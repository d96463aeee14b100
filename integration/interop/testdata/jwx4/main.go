// Command jwx4 verifies a token with jwx 4. Its arguments are a JWKS and the token.
package main

import (
	"log"
	"os"

	"github.com/lestrrat-go/jwx/v4/jwk"
	"github.com/lestrrat-go/jwx/v4/jwt"
)

func main() {
	set, err := jwk.Parse([]byte(os.Args[1]))
	if err != nil {
		log.Fatal(err)
	}
	if _, err := jwt.Parse([]byte(os.Args[2]), jwt.WithKeySet(set)); err != nil {
		log.Fatal(err)
	}
}
