# Builds the same image as /Dockerfile, but from a prebuilt binary. build.sh prepares the build context.
FROM scratch
COPY root /
COPY --chown=65532:65532 user /
USER 65532:65532
# Other containers and published ports cannot reach loopback, so listen.address defaults to :8080.
ENV SIGNET_CONTAINER=true
EXPOSE 8080 9090
# There is no HEALTHCHECK, because the image also runs commands other than serve.
ENTRYPOINT ["/signet"]
CMD ["serve", "--config", "/etc/signet/signet.yaml"]
