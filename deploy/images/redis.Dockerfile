# An offline substitute for redis:7, built from the host's redis-server and its libraries.
# build.sh prepares the build context.
FROM scratch
COPY root /
# Use the same user and data directory as the official image.
COPY --chown=999:999 user /
ENV PATH=/usr/local/bin:/usr/bin:/bin
WORKDIR /data
VOLUME /data
USER 999:999
EXPOSE 6379
ENTRYPOINT ["/bin/sh", "/entrypoint.sh"]
CMD ["redis-server"]
