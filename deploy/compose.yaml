# Three nodes on one host. docs/operating/deployment.md explains how to create the secrets and start them.

name: kvs

x-node: &node
  image: kvs
  # Never pull an unrelated image that is named kvs.
  pull_policy: never
  command:
    - serve
    - --join=kvs1:4343,kvs2:4343,kvs3:4343
    - --bootstrap
    - --replace-by-name
    - --rpc-addr=0.0.0.0:4343
    - --resp-addr=0.0.0.0:6380
    - --http-addr=0.0.0.0:8343
    - --cluster-key-file=/run/secrets/cluster.key
    - --password-file=/run/secrets/password
    # The ports are published only on the host's loopback address. Before you change that, replace this flag with TLS.
    - --trusted-network
  secrets:
    - cluster.key
    - password
  healthcheck:
    test: [CMD, kvs, ring, status, --connect=127.0.0.1:6380, --password-file=/run/secrets/password]
    interval: 10s
    timeout: 10s
    start_period: 5m
  # The node sizes its caches and buffers to fit.
  mem_limit: 2g
  ulimits:
    nofile: 65536
  # Up to 10 s for running requests, 10 s for shipping the last writes, and the shutdown.
  stop_grace_period: 60s
  restart: unless-stopped

services:
  kvs1:
    <<: *node
    environment:
      KVS_NODE_NAME: kvs1
      KVS_ADVERTISE_ADDR: kvs1:4343
    ports: ["127.0.0.1:6381:6380", "127.0.0.1:8341:8343"]
    volumes: ["kvs1:/data", "archives:/data-archives"]
  kvs2:
    <<: *node
    environment:
      KVS_NODE_NAME: kvs2
      KVS_ADVERTISE_ADDR: kvs2:4343
    ports: ["127.0.0.1:6382:6380", "127.0.0.1:8342:8343"]
    volumes: ["kvs2:/data", "archives:/data-archives"]
  kvs3:
    <<: *node
    environment:
      KVS_NODE_NAME: kvs3
      KVS_ADVERTISE_ADDR: kvs3:4343
    ports: ["127.0.0.1:6383:6380", "127.0.0.1:8343:8343"]
    volumes: ["kvs3:/data", "archives:/data-archives"]

volumes:
  kvs1:
  kvs2:
  kvs3:
  # The archives of backup jobs, which survive the replacement of a node.
  archives:

secrets:
  cluster.key:
    file: secrets/cluster.key
  password:
    file: secrets/password
