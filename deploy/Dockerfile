# A container image of a kvs node, which runs as user 65532. That user must be able to read the files that you mount, so
# protect a password file with its directory, not with its own mode. From the root of a checkout:
#
#   docker build --file deploy/Dockerfile --build-arg KVS_BUILD_COMMIT="$(git rev-parse HEAD)" --tag kvs .
#   mkdir -m 700 deploy/secrets
#   head -c 32 /dev/urandom | base64 > deploy/secrets/password && chmod 644 deploy/secrets/password
#   docker run --volume kvs:/data --volume ./deploy/secrets/password:/password:ro --publish 127.0.0.1:8343:8343 \
#     --stop-timeout 60 kvs serve --http-addr 0.0.0.0:8343 --password-file /password --trusted-network
#
# A new node uses RocksDB, and an existing volume keeps its engine. --build-arg FEATURES=encryption,fjall,search,server
# leaves RocksDB out.

FROM rust:1.100-slim-bookworm AS build
RUN apt-get update && apt-get install --yes --no-install-recommends g++ libclang-dev && rm -rf /var/lib/apt/lists/*
WORKDIR /source
COPY . .
ARG FEATURES=encryption,fjall,fs,rocksdb,search,server
# For `kvs --version`, because the build context has no git history.
ARG KVS_BUILD_COMMIT
# `cargo xtask setup` compiles RocksDB with the project's flags, and keeps it in the cache for the next build.
ARG XDG_CACHE_HOME=/cache
RUN --mount=type=cache,id=kvs-build,target=/cache \
    case "$FEATURES" in *rocksdb*) cargo xtask setup ;; esac \
    && cargo build --locked --profile dist --package kvs-server --no-default-features --features "$FEATURES"
RUN mkdir /data

# `--backup-to pipe:COMMAND` needs a shell, S3 over HTTPS the CA certificates, and RocksDB libstdc++.
FROM debian:bookworm-slim
RUN apt-get update && apt-get install --yes --no-install-recommends ca-certificates libstdc++6 && rm -rf /var/lib/apt/lists/* \
    && groupadd --gid 65532 nonroot && useradd --uid 65532 --gid 65532 --home-dir /kvs --create-home nonroot
COPY --from=build /source/target/dist/kvs /usr/bin/kvs
COPY --from=build --chown=65532:65532 /data /data
COPY --from=build --chown=65532:65532 /data /data-archives
USER 65532:65532
WORKDIR /kvs
ENV KVS_DATA_DIR=/data
# The second volume has the archives of backup jobs, which must outlive the data.
VOLUME /data /data-archives
EXPOSE 4343/tcp 4343/udp 6380 8343
ENTRYPOINT ["/usr/bin/kvs"]
CMD ["serve"]
