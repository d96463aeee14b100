package stack

import "strings"

// banner returns the message that is printed once the stack is ready. It lists the stack's
// addresses and some commands to try.
func banner(s *stack) string {
	redisNote := ""
	if s.redis.embedded != nil {
		redisNote = "\n          The embedded Redis keeps nothing on disk, so the status page warns that appendonly is no."
	}
	return strings.NewReplacer(
		"{env}", quote(s.envPath()),
		"{public}", s.addr.public,
		"{ops}", s.addr.ops,
		"{vault}", s.addr.vault,
		"{redis}", s.addr.redis,
		"{redis-description}", s.redis.description,
		"{redis-note}", redisNote,
		"{vault-description}", s.vault.Description,
		"{dir}", s.Dir,
		"{audit}", s.vaultLog,
	).Replace(bannerText)
}

const bannerText = `
Signet is ready.
  API     http://{public}
  status  http://{ops}/status
  Vault   http://{vault} ({vault-description}; audit log: {audit})
  Redis   {redis} ({redis-description}){redis-note}
  logs    {dir}/*.log

In another terminal:

  . {env}

Request a token:
  curl -sS -u "$SIGNET_CLIENT_ID:$SIGNET_CLIENT_SECRET" "$SIGNET_URL/oauth2/token" -d grant_type=client_credentials

Rotate the key (the new version is published immediately and starts signing after 10 seconds):
  bin/signet keys rotate --config "$SIGNET_CONFIG" --ring "$SIGNET_RING" --yes

The 10-second delay is for demos only: JWT libraries cache the JWKS for up to 15 minutes and reject tokens signed with the new key until they refresh their cache.
For a tour of users, sessions, revocation and auditing, see docs/tutorial.md

Ctrl-C stops everything.`
