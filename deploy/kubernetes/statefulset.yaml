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
        kvs/node-protocol: "10"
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
      # The preStop hook's wait, 20 s for its last steps, and 60 s for the node to drain, ship its last writes and shut down.
      terminationGracePeriodSeconds: 31536080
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
          image: "kvs:0.2.0"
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
          # A restarted pod counts as ready only after /readyz has passed once, when it has caught up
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
            # Waits until it is safe to stop a node. Kubernetes would stop this pod while another is down.
            preStop:
              exec:
                command:
                  - sh
                  - -euc
                  - |
                    # Sets $reasons to the reasons not to stop a node, one per line. Fails if the node gives no status.
                    ask() {
                      if ! status=$(timeout 10 kvs ring status "$@" 2>&1); then
                        reasons=${status:-the node does not answer}
                        return 1
                      fi
                      reasons=
                      if printf '%s\n' "$status" | grep -q '^safe to stop  *yes'; then return; fi
                      # Waiting can't change the quorum. Such rings wait for the other reasons, and for all members to be up.
                      reasons=$(
                        printf '%s\n' "$status" | sed -n 's/^safe to stop  *no: //p' | sed 's/; /\n/g' |
                          sed '/the quorum needs every replica/d'
                        printf '%s\n' "$status" | sed -En 's/^not ready +//p; s/^([^ ]+) .* [0-9]+ +(suspect|down|recovering) .*/\1 is \2/p'
                      )
                    }
                    # Keeps serving until the service has stopped sending new clients. This comes last, so that pods that are deleted together
                    # all ask before the first one stops.
                    trap 'sleep 5' EXIT
                    deadline=$(($(date +%s) + 31536000))
                    # A node that gives no status is not waited for.
                    while ask --connect=127.0.0.1:6380 --password-file=/etc/kvs/password && [ -n "$reasons" ]; do
                      case $reasons in
                        *'this node has left the cluster'*) break ;;
                        *' does not answer'*) ;;
                        # The others are up, and this node is the broken one.
                        *"$POD_NAME is recovering, or can't write"*) break ;;
                      esac
                      if [ "$(date +%s)" -ge "$deadline" ]; then
                        # Kubernetes records this in a FailedPreStopHook event, and stops the pod.
                        printf 'stopping although it is not safe:\n%s\n' "$reasons"
                        exit 1
                      fi
                      sleep 1
                    done
          resources:
            limits:
              memory: 2Gi
            requests:
              cpu: "1"
              memory: 2Gi
          volumeMounts:
            - { name: data, mountPath: /data }
            # Without archiveClaim, backup jobs are refused, because their archives would be deleted with the pod's volume.
            - { name: job-archives, mountPath: /data/kvs-archives, readOnly: true }
            - { name: secrets, mountPath: /etc/kvs, readOnly: true }
            - { name: tmp, mountPath: /tmp }
      volumes:
        - name: secrets
          secret: { secretName: "kvs", defaultMode: 0440 }
        - name: job-archives
          emptyDir: {}
        - name: tmp
          emptyDir: {}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 20Gi }
