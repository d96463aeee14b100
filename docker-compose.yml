# A demo stack: Vault in dev mode, Redis, a one-shot `signet vault init` and two
# replicas. Do not use it in production: Vault keeps its keys in memory, and the
# demo client's secret is public.
#
#   make up    # or: docker-compose up
#
# The first run builds the signet:dev image from this checkout; `docker-compose build`
# rebuilds it. To work offline, first run `make images` to build substitute images for
# Vault and Redis, which `make up` then uses. To get a token:
#
#   curl -u demo:sgc_DEMO-ONLY-public-secret-change-before-using \
#     http://127.0.0.1:8080/oauth2/token -d grant_type=client_credentials
#
# To use other ports, set SIGNET_1_PORT, SIGNET_2_PORT, SIGNET_1_OPS_PORT, SIGNET_2_OPS_PORT
# and VAULT_PORT.
#
# The services can start in any order: `init` waits for Vault, and a replica stays
# unready until it has credentials and can reach Vault and Redis.

# Both replicas use the first replica's published address as their issuer.
x-issuer: &issuer http://127.0.0.1:${SIGNET_1_PORT:-8080}

x-signet: &signet
  image: ${SIGNET_IMAGE:-signet:dev}
  # Only `init` builds the image, because Compose can fail if several services build one tag.
  pull_policy: never
  command: serve --config /etc/signet/signet.yaml
  environment:
    SIGNET_ISSUER: *issuer
  healthcheck:
    # The exec form is required, because the image has no shell.
    test: ["CMD", "/signet", "health", "--config", "/etc/signet/signet.yaml"]
    interval: 5s
    timeout: 5s
    start_period: 1m
  mem_limit: 256m
  depends_on: [vault, redis, init]
  volumes:
    - ./deploy/compose:/etc/signet:ro
    - credentials:/credentials:ro

services:
  vault:
    image: ${VAULT_IMAGE:-hashicorp/vault:1.21}
    command: server -dev
    environment:
      VAULT_DEV_ROOT_TOKEN_ID: ${VAULT_DEV_ROOT_TOKEN_ID:-root}
      VAULT_DEV_LISTEN_ADDRESS: 0.0.0.0:8200
    cap_add: [IPC_LOCK]
    ports:
      - 127.0.0.1:${VAULT_PORT:-8200}:8200

  redis:
    image: ${REDIS_IMAGE:-redis:7}
    # Disable eviction, because evicting a session would log its user out.
    command: redis-server --appendonly yes --maxmemory-policy noeviction
    # The data lives in an anonymous volume, which `docker-compose down -v` removes.
    # It is not worth keeping, because sessions are useless once Vault loses its in-memory keys.

  # This is the only service whose Vault token can create keys and policies.
  init:
    image: ${SIGNET_IMAGE:-signet:dev}
    build: .
    command: vault init --wait 60s --config /etc/signet/signet.yaml --credentials-dir /credentials --keeper-credentials-dir /credentials/keeper
    environment:
      SIGNET_ISSUER: *issuer
      VAULT_ADDR: http://vault:8200
      VAULT_TOKEN: ${VAULT_DEV_ROOT_TOKEN_ID:-root}
    depends_on: [vault]
    volumes:
      - ./deploy/compose:/etc/signet:ro
      # The volume inherits its owner, uid 65532, from /credentials in the image.
      - credentials:/credentials

  signet-1:
    <<: *signet
    ports:
      - 127.0.0.1:${SIGNET_1_PORT:-8080}:8080
      - 127.0.0.1:${SIGNET_1_OPS_PORT:-9090}:9090

  signet-2:
    <<: *signet
    ports:
      - 127.0.0.1:${SIGNET_2_PORT:-8081}:8080
      - 127.0.0.1:${SIGNET_2_OPS_PORT:-9091}:9090

volumes:
  credentials:
