# Gives each pod a DNS name, such as kvs-0.kvs-nodes.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-nodes
spec:
  clusterIP: None
  # Pods must find each other before they are ready.
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: {{ .Release.Name }}
  ports:
    - { name: rpc, port: 4343 }
    - { name: gossip, port: 4343, protocol: UDP }
---
# The address for clients. It leads to the pods that pass /servez.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}
spec:
  selector:
    app.kubernetes.io/name: {{ .Release.Name }}
  ports:
    - { name: redis, port: 6380 }
    - { name: http, port: 8343 }
