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

// jwts answers POST /dev/jwt: it signs any header and claims with the keys of signet.
type jwts struct {
	issuer, audience string
	registry         *clients.Registry
	vault            *vaulttest.Fake
	queue            *signqueue.Queue
	keys             map[string]signer.Key // by ring; "" = the first ring's
}

func newJWTs(ctx context.Context, cfg *config.Config, vault *vaulttest.Fake, audience string, registry *clients.Registry) (*jwts, error) {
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
	j := &jwts{
		issuer:   cfg.Issuer,
		audience: audience,
		registry: registry,
		vault:    vault,
		queue: signqueue.New(signqueue.Config{
			Vault: vault, InFlight: cfg.Signing.InFlight, BatchMax: cfg.Signing.BatchMax, QueueMax: cfg.Signing.QueueMax,
		}),
		keys: map[string]signer.Key{},
	}
	for i, ring := range cfg.Rings {
		key, err := rings.SigningKey(ring.Name)
		if err != nil {
			return nil, err
		}
		j.keys[ring.Name] = key
		if i == 0 {
			j.keys[""] = key
		}
	}
	return j, nil
}

// The members of Header and Claims replace those of a good token; null removes one. If Claims have the iss of
// an issuer whose users a client may bring, that is the ID token of such a user, and otherwise an access
// token.
type jwtRequest struct {
	Header, Claims map[string]json.RawMessage
	Ring           string
	// WrongKey has another key sign than the one that the header names.
	WrongKey bool `json:"wrong_key"`
}

const maxBody = 1 << 20

func (j *jwts) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Method != http.MethodPost {
		w.Header().Set("Allow", http.MethodPost)
		http.Error(w, "use POST, as `curl -d '{}'` does", http.StatusMethodNotAllowed)
		return
	}
	var req jwtRequest
	body := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxBody))
	body.DisallowUnknownFields()
	if err := body.Decode(&req); err != nil && !errors.Is(err, io.EOF) { // without a body, it is a good access token
		http.Error(w, `write {"claims": {...}, "header": {...}, "ring": "...", "wrong_key": true}, each of them optional: `+err.Error(), http.StatusBadRequest)
		return
	}
	key, ok := j.keys[req.Ring]
	if !ok {
		http.Error(w, fmt.Sprintf("there is no ring %q: add it to %s", req.Ring, ringsVariable.name), http.StatusBadRequest)
		return
	}
	jwt, err := j.sign(r.Context(), key, req)
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(map[string]string{"jwt": jwt}) // an error means that the caller has left
}

func (j *jwts) sign(ctx context.Context, key signer.Key, req jwtRequest) (string, error) {
	goodHeader, goodClaims := j.goodToken(key, req.Claims["iss"])
	header, err := encode(goodHeader, req.Header)
	if err != nil {
		return "", err
	}
	claims, err := encode(goodClaims, req.Claims)
	if err != nil {
		return "", err
	}
	if req.WrongKey {
		key = j.newKey(key.Algorithm)
		defer j.vault.DeleteKey(key.Ring)
	}
	input := header + "." + claims
	signature, err := j.queue.Sign(ctx, &signer.Request{Key: key, Input: []byte(input)})
	if err != nil {
		return "", err
	}
	return input + "." + base64.RawURLEncoding.EncodeToString(signature), nil
}

// iss is the requested issuer in JSON; nil = Signet.
func (j *jwts) goodToken(key signer.Key, iss json.RawMessage) (header, claims map[string]any) {
	now := time.Now()
	header = map[string]any{"alg": key.Algorithm, "kid": key.KID, "typ": "at+jwt"}
	claims = map[string]any{
		"iss": j.issuer, "sub": "test", "aud": j.audience, "client_id": "test", "jti": rand.Text(),
		"iat": now.Unix(), "nbf": now.Unix() - 5, "exp": now.Add(config.DefaultTTL).Unix(),
	}
	requested := ""
	_ = json.Unmarshal(iss, &requested) // stays "" if there is none, or if it is no text
	var rules []clients.UserRule
	for _, id := range j.registry.IDs() {
		if c, ok := j.registry.Lookup(id); ok {
			rules = append(rules, c.UserRules(requested)...)
		}
	}
	if len(rules) == 0 {
		return header, claims
	}
	header["typ"] = "JWT"
	delete(claims, "client_id") // users have none
	claims["sub"] = "alice"
	claims["auth_time"] = now.Unix()
	var audiences []string
	for _, rule := range rules {
		audiences = append(audiences, cmp.Or(rule.Audience, j.issuer))
	}
	claims["aud"] = audiences // so that each of the clients may bring the user
	return header, claims
}

// newKey makes a key that signet does not know.
func (j *jwts) newKey(algorithm signer.Algorithm) signer.Key {
	r := ring{name: "wrong-" + rand.Text(), algorithm: algorithm}
	j.vault.CreateKey(r.name, r.keyType())
	return signer.Key{Ring: r.name, Version: 1, Algorithm: algorithm, Public: j.vault.Public(r.name, 1)}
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
