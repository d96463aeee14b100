// Command api is an example API behind a gateway with external authorization. It trusts the
// gateway's headers, so in production only the gateway may reach it. See docs/integrate/login.md.
package main

import (
	"encoding/json"
	"log"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"
)

func main() {
	http.HandleFunc("GET /me", me)
	log.Fatal((&http.Server{Addr: os.Getenv("API_ADDRESS"), ReadTimeout: 10 * time.Second}).ListenAndServe())
}

// me describes the caller. The headers are percent-encoded, including the spaces between
// scopes, so they must be decoded before they are split or compared.
func me(w http.ResponseWriter, r *http.Request) {
	subject, _ := url.PathUnescape(r.Header.Get("Signet-Subject")) // empty on error
	scope, _ := url.PathUnescape(r.Header.Get("Signet-Scope"))
	if subject == "" {
		http.Error(w, "call this API through the gateway", http.StatusUnauthorized)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(map[string]any{"subject": subject, "scopes": strings.Fields(scope)})
}
