apiVersion: v2
name: kvs
description: A cluster of kvs, a key-value store with leaderboards, feeds and a Redis port
type: application
version: 0.2.0
appVersion: 0.2.0
kubeVersion: ">=1.30.0-0"
annotations:
  # The node protocol of appVersion. All pods restart together when it changes.
  nodeProtocol: "10"
