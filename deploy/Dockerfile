# A container image of a kvs node, which runs as a non-root user. From the root of a checkout:
#
#   docker build --file deploy/Dockerfile --tag kvs .
#   docker run --volume kvs:/data --volume ./password:/password:ro --publish 127.0.0.1:8343:8343 kvs \
#     serve --http-addr 0.0.0.0:8343 --password-file /password
#
# The storage engine is fjall. Choose another with --build-arg FEATURES=…; RocksDB takes 40 minutes to compile.

FROM rust:1.95-slim-bookworm AS build
ARG FEATURES=fjall,search,server
RUN apt-get update && apt-get install --yes --no-install-recommends clang libclang-dev && rm -rf /var/lib/apt/lists/*
WORKDIR /source
COPY . .
RUN cargo install --locked --profile dist --path crates/kvs-server --no-default-features --features "$FEATURES" --root /kvs
RUN mkdir /data

FROM gcr.io/distroless/cc-debian12:nonroot
COPY --from=build /kvs/bin/kvs /usr/bin/kvs
COPY --from=build --chown=nonroot:nonroot /data /data
ENV KVS_DATA_DIR=/data
VOLUME /data
EXPOSE 4343/tcp 4343/udp 6380 8343
ENTRYPOINT ["/usr/bin/kvs"]
CMD ["serve"]
