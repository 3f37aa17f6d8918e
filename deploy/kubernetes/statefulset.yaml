# Generated from deploy/helm/kvs by generate.sh. Do not edit.
---
# Source: kvs/templates/statefulset.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: kvs
spec:
  serviceName: kvs-nodes
  replicas: 3
  # No pod is ready without a quorum, so they must all start together.
  podManagementPolicy: Parallel
  # Gives a restarted pod time to receive its hints before the next one stops.
  minReadySeconds: 30
  selector:
    matchLabels:
      app.kubernetes.io/name: kvs
  template:
    metadata:
      labels:
        app.kubernetes.io/name: kvs
    spec:
      automountServiceAccountToken: false
      # Service links would add variables that start with KVS_, like the node's settings.
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        # Lets the image's user write the volume and read the secret.
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      terminationGracePeriodSeconds: 40
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: kvs
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    app.kubernetes.io/name: kvs
      containers:
        - name: kvs
          image: "kvs:0.1.1"
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          args:
            - serve
            - --node-name=$(POD_NAME)
            - --join=kvs-0.kvs-nodes:4343,kvs-1.kvs-nodes:4343,kvs-2.kvs-nodes:4343
            - --bootstrap
            - --replace-by-name
            - --quorum=3,2,2
            - --advertise-addr=$(POD_IP):4343
            - --rpc-addr=0.0.0.0:4343
            - --resp-addr=0.0.0.0:6380
            - --http-addr=0.0.0.0:8343
            # The volume's root may contain lost+found.
            - --data-dir=/data/kvs
            - --cluster-key-file=/etc/kvs/cluster.key
            - --password-file=/etc/kvs/password
            - "--log-format=json"
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: POD_IP
              valueFrom: { fieldRef: { fieldPath: status.podIP } }
          ports:
            - { name: rpc, containerPort: 4343 }
            - { name: gossip, containerPort: 4343, protocol: UDP }
            - { name: redis, containerPort: 6380 }
            - { name: http, containerPort: 8343 }
          # /healthz answers from the start, also while the node recovers or waits for its peers.
          livenessProbe:
            httpGet: { path: /healthz, port: http }
            timeoutSeconds: 5
            failureThreshold: 6
          # A restarted pod counts as ready only after /readyz has passed once, so a rollout waits until the pod has caught up
          # and every bucket has a quorum. The threshold is about a year, because a restart would not help.
          startupProbe:
            httpGet: { path: /readyz, port: http }
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 6000000
          # From then on the pod keeps its clients while it can serve most keys.
          readinessProbe:
            httpGet: { path: /servez, port: http }
            periodSeconds: 5
            timeoutSeconds: 5
          lifecycle:
            # Keeps serving until the service has stopped sending new clients.
            preStop: { sleep: { seconds: 5 } }
          resources:
            limits:
              memory: 2Gi
            requests:
              cpu: "1"
              memory: 2Gi
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: secrets, mountPath: /etc/kvs, readOnly: true }
            - { name: tmp, mountPath: /tmp }
      volumes:
        - name: secrets
          secret: { secretName: "kvs", defaultMode: 0440 }
        - name: tmp
          emptyDir: {}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 20Gi }
