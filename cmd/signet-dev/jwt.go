package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"time"

	"signet/clients"
	"signet/config"
	"signet/signer"
	"signet/vaultkeys"
	"signet/vaultkeys/signqueue"
	"signet/vaultkeys/vaulttest"
)

// jwtHandler serves POST /dev/jwt, which signs arbitrary headers and claims with Signet's
// keys.
type jwtHandler struct {
	issuer, audience string
	registry         *clients.Registry
	vault            *vaulttest.Fake
	queue            *signqueue.Queue
	keys             map[string]signer.Key // by ring name; "" is the default ring
}

func newJWTHandler(ctx context.Context, cfg *config.Config, vault *vaulttest.Fake, audience string, registry *clients.Registry) (*jwtHandler, error) {
	rings := vaultkeys.NewRings(vaultkeys.RingsConfig{
		Vault:           vault,
		Rings:           cfg.Rings,
		RefreshInterval: cfg.Keys.RefreshInterval,
		JWKSMaxAge:      cfg.Keys.JWKSMaxAge,
		ClockSkew:       cfg.Keys.ClockSkew,
		Logger:          slog.New(slog.DiscardHandler),
	})
	if err := rings.Load(ctx); err != nil {
		return nil, err
	}

	h := &jwtHandler{
		issuer:   cfg.Issuer,
		audience: audience,
		registry: registry,
		vault:    vault,
		queue: signqueue.New(signqueue.Config{
			Vault:    vault,
			InFlight: cfg.Signing.InFlight,
			BatchMax: cfg.Signing.BatchMax,
			QueueMax: cfg.Signing.QueueMax,
		}),
		keys: map[string]signer.Key{},
	}

	for i, ring := range cfg.Rings {
		key, err := rings.SigningKey(ring.Name)
		if err != nil {
			return nil, err
		}
		h.keys[ring.Name] = key
		if i == 0 {
			h.keys[""] = key
		}
	}
	return h, nil
}

// A jwtRequest overrides parts of the header and claims of an otherwise valid token. A null
// value removes the member. The result is an ID token if iss names an external identity
// provider from the clients file, and an access token otherwise.
type jwtRequest struct {
	Header, Claims map[string]json.RawMessage
	Ring           string
	// WrongKey requests a signature from a key other than the one named in the header.
	WrongKey bool `json:"wrong_key"`
}

const maxBody = 1 << 20

func (h *jwtHandler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Method != http.MethodPost {
		w.Header().Set("Allow", http.MethodPost)
		http.Error(w, "use POST, for example with `curl -d '{}'`", http.StatusMethodNotAllowed)
		return
	}

	var req jwtRequest
	body := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxBody))
	body.DisallowUnknownFields()
	if err := body.Decode(&req); err != nil && !errors.Is(err, io.EOF) { // an empty body requests a valid access token
		http.Error(w, `expected {"claims": {...}, "header": {...}, "ring": "...", "wrong_key": true}, where every field is optional: `+err.Error(), http.StatusBadRequest)
		return
	}

	key, ok := h.keys[req.Ring]
	if !ok {
		http.Error(w, fmt.Sprintf("unknown ring %q: add it to %s", req.Ring, ringsVariable.name), http.StatusBadRequest)
		return
	}
	jwt, err := h.sign(r.Context(), key, req)
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}

	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(map[string]string{"jwt": jwt}) // fails only if the caller disconnected
}

func (h *jwtHandler) sign(ctx context.Context, key signer.Key, req jwtRequest) (string, error) {
	baseHeader, baseClaims := h.validToken(key, req.Claims["iss"])
	header, err := encode(baseHeader, req.Header)
	if err != nil {
		return "", err
	}
	claims, err := encode(baseClaims, req.Claims)
	if err != nil {
		return "", err
	}

	if req.WrongKey {
		key = h.newKey(key.Algorithm)
		defer h.vault.DeleteKey(key.Ring)
	}

	input := header + "." + claims
	signature, err := h.queue.Sign(ctx, &signer.Request{Key: key, Input: []byte(input)})
	if err != nil {
		return "", err
	}
	return input + "." + base64.RawURLEncoding.EncodeToString(signature), nil
}

// validToken returns the default header and claims for a token whose issuer is iss, a raw
// JSON value. If iss is nil, the issuer is Signet.
func (h *jwtHandler) validToken(key signer.Key, iss json.RawMessage) (header, claims map[string]any) {
	clientID := defaultClientID(func(id string) bool {
		c, listed := h.registry.Lookup(id)
		return listed && c.Disabled
	})

	now := time.Now()
	header = map[string]any{"alg": key.Algorithm, "kid": key.KID, "typ": "at+jwt"}
	claims = map[string]any{
		"iss":       h.issuer,
		"sub":       clientID,
		"aud":       h.audience,
		"client_id": clientID,
		"jti":       rand.Text(),
		"iat":       now.Unix(),
		"nbf":       now.Unix() - 5,
		"exp":       now.Add(config.DefaultTTL).Unix(),
	}

	issuerURL := ""
	_ = json.Unmarshal(iss, &issuerURL) // stays empty if iss is absent or not a string
	var rules []clients.UserRule
	for _, id := range h.registry.IDs() {
		if c, ok := h.registry.Lookup(id); ok {
			rules = append(rules, c.UserRules(issuerURL)...)
		}
	}
	if len(rules) == 0 {
		return header, claims
	}

	header["typ"] = "JWT"
	delete(claims, "client_id") // not an ID token claim
	claims["sub"] = "alice"
	claims["auth_time"] = now.Unix()
	var audiences []string
	for _, rule := range rules {
		audiences = append(audiences, cmp.Or(rule.Audience, h.issuer))
	}
	claims["aud"] = audiences // so that any client that trusts this issuer can exchange the token
	return header, claims
}

// newKey creates a key that does not belong to any of Signet's rings.
func (h *jwtHandler) newKey(algorithm signer.Algorithm) signer.Key {
	r := ring{name: "wrong-" + rand.Text(), algorithm: algorithm}
	h.vault.CreateKey(r.name, r.keyType())
	return signer.Key{Ring: r.name, Version: 1, Algorithm: algorithm, Public: h.vault.Public(r.name, 1)}
}

func encode(members map[string]any, changes map[string]json.RawMessage) (string, error) {
	for name, value := range changes {
		members[name] = value
	}
	maps.DeleteFunc(members, func(_ string, value any) bool {
		raw, ok := value.(json.RawMessage)
		return ok && string(raw) == "null"
	})
	text, err := json.Marshal(members)
	return base64.RawURLEncoding.EncodeToString(text), err
}
