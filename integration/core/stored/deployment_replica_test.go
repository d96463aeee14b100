package stored_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"signet/audit"
	"signet/clients"
	"signet/clients/assertion"
	"signet/config"
	"signet/integration/harness"
	"signet/issuer"
	"signet/redis/redisstate"
	"signet/refresh"
	"signet/server/connect"
	"signet/signer"
	"signet/testutil/expect"
	"signet/vaultkeys"
	"signet/vaultkeys/keycache"
	"signet/vaultkeys/mackeys"
	"signet/vaultkeys/revocationlog"
	"signet/vaultkeys/signqueue"
	"signet/vaultkeys/vaultapi"
)

var discard = slog.New(slog.DiscardHandler)

// A replica has the components of `signet serve`, but its clock stands at the time of the
// recording, when the tokens had not expired.
type replica struct {
	*issuer.Issuer

	rings    *vaultkeys.Rings
	clients  *clients.Registry
	state    *redisstate.State
	sessions *refresh.Store
}

// undatedVault omits Vault's time from responses, because it would reveal a clock skew.
type undatedVault struct{ *vaultapi.Conn }

func (v undatedVault) Read(ctx context.Context, path string, out any) (vaultapi.Meta, error) {
	meta, err := v.Conn.Read(ctx, path, out)
	meta.Date = time.Time{}
	return meta, err
}

func (s *site) startReplica(t *testing.T) *replica {
	t.Helper()
	cfg, client := s.cfg, s.connectRedis(t)
	state := connect.SharedState(cfg, client, discard)
	now := func() time.Time { return s.Time }

	conn, err := connect.Vault(cfg.Vault, "test", vaultapi.Config{
		Credentials: vaultapi.Token(func() (string, error) { return s.vault.RootToken, nil }),
		Logger:      discard,
	})
	must(t, err)
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		_ = conn.Run(t.Context()) // a failed login fails the loads below
	}()
	t.Cleanup(func() { <-stopped })
	vault := undatedVault{conn}
	log := revocationlog.New(revocationlog.Config{Vault: vault, Path: cfg.Vault.RevocationLog, WriteInterval: time.Nanosecond, Now: now, Logger: discard})
	guard := state.Guard(redisstate.GuardConfig{Log: log, ClockSkew: cfg.Keys.ClockSkew, Logger: discard})

	rings := vaultkeys.NewRings(vaultkeys.RingsConfig{
		Vault:           vault,
		Rings:           cfg.Rings,
		RefreshInterval: cfg.Keys.RefreshInterval,
		JWKSMaxAge:      cfg.Keys.JWKSMaxAge,
		Revoked:         state.Revoked,
		Log:             log,
		KIDs:            state.KIDs,
		Now:             now,
		Logger:          discard,
	})
	must(t, rings.Load(t.Context()))
	macKeys := mackeys.New(mackeys.Config{Vault: vault, Key: cfg.Refresh.MACKey, RefreshInterval: cfg.Keys.RefreshInterval, Now: now, Logger: discard})
	t.Cleanup(macKeys.Close)
	must(t, macKeys.Load(t.Context()))
	queue := signqueue.New(signqueue.Config{Vault: vault, BatchMax: cfg.Signing.BatchMax, QueueMax: cfg.Signing.QueueMax, Timeout: maxWait, Logger: discard})
	t.Cleanup(func() { _ = queue.Close(context.Background()) })

	registry, err := clients.Open(connect.ClientsConfig(cfg))
	must(t, err)
	sessions := connect.SessionsConfig(cfg, client, discard)
	sessions.Keys, sessions.Guard, sessions.Timeout, sessions.Now = macKeys, guard, maxWait, now
	sessions.PolicyFor = issuer.SessionPolicies(cfg.ClientDefaults(), registry)
	store := refresh.New(sessions) // registers its kinds of revocation with the guard
	must(t, guard.Sync(t.Context()))

	return &replica{rings: rings, clients: registry, state: state, sessions: store, Issuer: issuer.New(issuer.Config{
		Signer:    signer.New(signer.Config{Keys: rings, Backend: queue, Issuer: cfg.Issuer, MaxTTL: config.MaxTTLCap, ClockSkew: cfg.Keys.ClockSkew, Now: now}),
		Sessions:  store,
		Denylist:  state.Denied,
		Clients:   registry,
		Defaults:  cfg.ClientDefaults(),
		ClockSkew: cfg.Keys.ClockSkew,
		Now:       now,
	})}
}

func (r *replica) caller(t *testing.T, id string) *issuer.Caller {
	t.Helper()
	client, ok := r.clients.Lookup(id)
	if !ok {
		t.Fatalf("no client has the ID %s", id)
	}
	return &issuer.Caller{Client: client}
}

func (r *replica) active(t *testing.T, token string) bool {
	t.Helper()
	_, err := r.Introspect(t.Context(), r.caller(t, "demo"), token)
	if !errors.Is(err, issuer.ErrInactive) {
		must(t, err)
	}
	return err == nil
}

func (r *replica) refresh(t *testing.T, client, token string) *issuer.Response {
	t.Helper()
	resp, err := r.Token(t.Context(), r.caller(t, client), clients.GrantRefreshToken, issuer.TokenRequest{Token: token})
	must(t, err)
	return resp
}

func (r *replica) wantInvalidGrant(t *testing.T, what, client, token string) {
	t.Helper()
	_, err := r.Token(t.Context(), r.caller(t, client), clients.GrantRefreshToken, issuer.TokenRequest{Token: token})
	if rejection, ok := errors.AsType[*issuer.Error](err); !ok || rejection.Code != "invalid_grant" {
		t.Errorf("%s: got %v, want invalid_grant", what, err)
	}
}

// kidsOf returns the keys' kids, sorted.
func kidsOf(keys []signer.Key) (kids []string) {
	for _, key := range keys {
		kids = append(kids, key.KID)
	}
	slices.Sort(kids)
	return kids
}

func (s *site) checkKeys(t *testing.T) {
	rings := s.startReplica(t).rings
	expect.Equal(t, "published kids", kidsOf(rings.JWKS().Keys), s.KIDs)
	expect.Equal(t, "revoked kids", rings.RevokedKIDs(), []string{harness.KID(t, s.Inactive["revoked key"])})
	for ring, token := range map[string]string{esRing: s.Active["ES256"], hsRing: s.Active["HS256"]} {
		key, err := rings.SigningKey(ring)
		must(t, err)
		expect.Equal(t, "signing kid of "+ring, key.KID, harness.KID(t, token))
	}
}

func (s *site) checkKeyList(t *testing.T) {
	var got keyList
	decode(t, s.run(t, 0, "keys", "list", "-o", "json"), &got)
	expect.Equal(t, "keys", got, s.KeyList)
}

func (s *site) checkKeyCache(t *testing.T) {
	want := s.KIDs
	if !s.has(cacheFile) {
		want = nil
	}
	cache := keycache.Open(keycache.Config{Path: filepath.Join(s.dir, cacheFile), Rings: s.startReplica(t).rings, Logger: discard})
	expect.Equal(t, "cached kids", kidsOf(cache.KeySet().Keys), want)
}

// checkSharedState reads the keys that no response depends on. Early releases lack some of them.
func (s *site) checkSharedState(t *testing.T) {
	ctx, state := t.Context(), connect.SharedState(s.cfg, s.connectRedis(t), discard)
	for _, name := range slices.Sorted(maps.Keys(s.Redis)) {
		var found bool
		var err error
		switch kind, rest := splitKey(name); kind {
		case "signet:maxttl:":
			var ttl time.Duration
			ttl, err = state.MaxTTLs.Largest(ctx, rest)
			found = ttl == keyTimes.MaxTTL
		case "signet:maxttl:" + esRing + ":":
			var delay time.Duration
			delay, err = state.PublishDelays.Largest(ctx, esRing)
			found = delay == keyTimes.PublishDelay
		case "signet:fence:":
			_, found, err = state.Deactivations.Since(ctx, rest, 1)
		case "signet:kid:":
			var uses map[string]redisstate.KIDUse
			uses, err = state.Uses.Read(ctx, rest)
			found = uses[rest] != redisstate.KIDUse{}
		case "signet:seen:client:":
			client, credential, _ := strings.Cut(rest, " ")
			if credential == "" {
				found, err = state.ClientUses.Remembers(ctx, client)
				break
			}
			var uses map[redisstate.ClientCredential]redisstate.ClientUse
			uses, _, err = state.ClientUses.Read(ctx, []redisstate.ClientCredential{{Client: client, Credential: credential}})
			found = len(uses) == 1
		case "signet:kids:" + esRing + ":":
			var version int
			version, _, err = state.Retirements.Load(ctx, esRing)
			found = version == 2
		case "signet:seen:" + hsRing + ":", "signet:seen:" + esRing + ":retired:":
			var seen time.Time
			version, _ := strconv.Atoi(rest)
			seen, err = state.FirstSeen.FirstSeen(ctx, strings.TrimSuffix(strings.TrimPrefix(kind, "signet:seen:"), ":"), version, time.Now())
			found = fmt.Sprint(seen.UnixMilli()) == string(s.Redis[name].String)
		case "signet:seen:" + esRing + ":successor:":
			found, err = state.Revoked.IsSuccessor(ctx, esRing, 2)
		default:
			continue
		}
		if err != nil || !found {
			t.Errorf("%s was not read: %v", name, err)
		}
	}
}

func (s *site) checkReplicaReport(t *testing.T) {
	s.reset(t, s.Reports, s.Log)

	reports, _, err := connect.SharedState(s.cfg, s.connectRedis(t), discard).Replicas.Read(t.Context())
	must(t, err)
	if len(reports) != 1 {
		t.Fatalf("got %d reports, want 1", len(reports))
	}
	expect.Equal(t, "issuer", reports[0].Issuer, issuerURL)
	expect.Equal(t, "published kids", slices.Sorted(slices.Values(reports[0].JWKS)), s.KIDs)
	expect.Equal(t, "subjects of the clients", reports[0].Roster, s.startReplica(t).clients.Roster())
}

// splitKey splits the name of a Redis key after the part that says what it holds.
func splitKey(name string) (kind, rest string) {
	const clientUse = "signet:seen:client:" // the rest has a colon too
	if rest, ok := strings.CutPrefix(name, clientUse); ok {
		return clientUse, rest
	}
	i := strings.LastIndex(name, ":") + 1
	return name[:i], name[i:]
}

func (s *site) checkAccessTokens(t *testing.T) {
	r := s.startReplica(t)
	for what, token := range s.Active {
		expect.Equal(t, what+": active", r.active(t, token), true)
	}
	for what, token := range s.Inactive {
		expect.Equal(t, what+": active", r.active(t, token), false)
	}
}

func (s *site) checkEndedSessions(t *testing.T) {
	r := s.startReplica(t)
	for _, session := range s.Ended {
		r.wantInvalidGrant(t, "session ended by "+session.How, session.Client, session.Token)
	}
}

// checkEitherStore checks that the revocations hold if Redis or Vault has lost them.
func (s *site) checkEitherStore(t *testing.T) {
	for name, c := range map[string]struct {
		keys map[string]redisKey
		log  logSecrets
	}{
		"empty Redis":    {log: s.Log},
		"outdated Redis": {keys: s.BeforeEnd, log: s.Log},
		"empty log":      {keys: s.Redis},
	} {
		t.Run(name, func(t *testing.T) {
			s.reset(t, c.keys, c.log)
			r := s.startReplica(t)

			kids, err := r.state.Revoked.RevokedKIDs(t.Context())
			must(t, err)
			expect.Equal(t, "revoked kids in Redis", kids, []string{harness.KID(t, s.Inactive["revoked key"])})

			expect.Equal(t, "a token that was not revoked: active", r.active(t, s.Active["ES256"]), true)
			for what, token := range s.Inactive {
				expect.Equal(t, what+": active", r.active(t, token), false)
			}
			s.checkEndedSessions(t)
		})
	}
}

// checkSessionList finds the live session through both indexes.
func (s *site) checkSessionList(t *testing.T) {
	r := s.startReplica(t)
	for _, owner := range []refresh.Owner{{Subject: "user:alice"}, {ClientID: "demo"}} {
		sessions, _, err := r.ListSessions(t.Context(), r.caller(t, "demo"), refresh.ListRequest{Owner: owner, Limit: 10})
		must(t, err)
		if len(sessions) != 1 {
			t.Fatalf("%+v: got %d sessions, want 1", owner, len(sessions))
		}
		expect.Equal[any](t, "sid", sessions[0].SID, harness.Claims(t, s.Active["session"])["sid"])
	}
}

func (s *site) checkFates(t *testing.T) {
	r := s.startReplica(t)
	bySID := func(a, b fate) int { return strings.Compare(a.SID, b.SID) }
	for subject, want := range s.Fates {
		fates, err := r.sessions.History(t.Context(), refresh.Owner{Subject: subject}, 0)
		must(t, err)
		text, err := json.Marshal(fates)
		must(t, err)
		var got []fate
		decode(t, text, &got)

		slices.SortFunc(got, bySID)
		slices.SortFunc(want, bySID)
		expect.Equal(t, "sessions of "+subject, got, want)
	}
}

func (s *site) checkAddress(t *testing.T) {
	subjects, err := s.startReplica(t).sessions.Subjects(t.Context(), "grace@example.com")
	must(t, err)
	expect.Equal(t, "subjects", subjects, []string{"idp:grace"})
}

// fromSession returns what an access token has from its session.
func fromSession(t *testing.T, token string) map[string]any {
	t.Helper()
	claims := harness.Claims(t, token)
	issuedAt, _ := claims["iat"].(float64)
	expiry, _ := claims["exp"].(float64)
	values := map[string]any{"kid": harness.KID(t, token), "lifetime": expiry - issuedAt}
	for _, name := range []string{"sub", "sid", "client_id", "aud", "scope", "auth_time", "act", "signet_login"} {
		values[name] = claims[name]
	}
	return values
}

func (s *site) checkRefresh(t *testing.T) {
	r := s.startReplica(t)
	resp := r.refresh(t, "demo", s.Session[2])
	expect.Equal(t, "token", fromSession(t, resp.AccessToken), fromSession(t, s.Active["session"]))

	// Release 0.1.0 would have ended the session at this retry, which is the third in a row.
	expect.Equal(t, "successor after a retry", r.refresh(t, "demo", s.Session[2]).RefreshToken, resp.RefreshToken)
	r.refresh(t, "demo", resp.RefreshToken)
}

func (s *site) checkRetry(t *testing.T) {
	r := s.startReplica(t)
	expect.Equal(t, "successor", r.refresh(t, "demo", s.Session[1]).RefreshToken, s.Session[2])
	r.refresh(t, "demo", s.Session[2])
}

func (s *site) checkReuse(t *testing.T) {
	r := s.startReplica(t)
	r.wantInvalidGrant(t, "the first token", "demo", s.Session[0])
	r.wantInvalidGrant(t, "the newest token, after reuse", "demo", s.Session[2])
	expect.Equal(t, "access token active after reuse", r.active(t, s.Active["session"]), false)
}

// checkFederatedSession refreshes the session, and then ends it as its identity provider would.
func (s *site) checkFederatedSession(t *testing.T) {
	r := s.startReplica(t)
	resp := r.refresh(t, "portal", s.Federated.Token)
	expect.Equal(t, "token", fromSession(t, resp.AccessToken), fromSession(t, s.Active["federated session"]))

	verifier := assertion.New(assertion.Config{Clients: r.clients, Now: func() time.Time { return s.Time }, Logger: discard})
	logout, err := verifier.VerifyLogout(t.Context(), s.Federated.Logout, 0)
	must(t, err)
	must(t, r.Logout(t.Context(), logout, audit.Record{}))
	r.wantInvalidGrant(t, "after the logout", "portal", resp.RefreshToken)
}
