# Builds the signet image, which contains only a static binary and the CA certificates.
#
#   docker build -t signet --build-arg COMMIT=$(git rev-parse --short=12 HEAD) .
#
# This file does not require BuildKit. On a machine that cannot pull the golang image, use
# `make images` instead.
ARG GO_VERSION=1.27.3
FROM golang:${GO_VERSION} AS build
WORKDIR /src
# Dependencies rarely change, so download them in a layer that stays cached.
COPY go.mod go.sum ./
RUN go mod download
COPY . .
ARG COMMIT
RUN CGO_ENABLED=0 go build -trimpath -buildvcs=false -ldflags "-s -w -X main.version=$(cat VERSION)${COMMIT:++$COMMIT}" -o /out/signet ./cmd/signet \
 && mkdir -p /out/root/tmp /out/user/credentials && chmod 1777 /out/root/tmp && chmod 0700 /out/user/credentials

FROM scratch
ARG COMMIT
LABEL org.opencontainers.image.title=signet \
      org.opencontainers.image.description="Signs JWTs with keys that never leave HashiCorp Vault" \
      org.opencontainers.image.licenses=Apache-2.0 \
      org.opencontainers.image.version=0.9.0 \
      org.opencontainers.image.revision=$COMMIT
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/ca-certificates.crt
# Copy the parent directory, because COPY preserves modes only for the contents of its source.
COPY --from=build /out/root /
# A new named volume inherits the owner and mode of its mount point, so `signet vault init`
# can write to /credentials and `signet serve` can read it.
COPY --from=build --chown=65532:65532 /out/user /
COPY --from=build /out/signet /signet
# A numeric user lets Kubernetes verify runAsNonRoot.
USER 65532:65532
EXPOSE 8080 9090
# There is no HEALTHCHECK, because the image also runs commands other than serve.
ENTRYPOINT ["/signet"]
CMD ["serve", "--config", "/etc/signet/signet.yaml"]
