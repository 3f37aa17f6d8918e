{{- include "kvs.validate" . -}}
{{- $scheme := ternary "" ", scheme: HTTPS" (empty .Values.tls.clients.secret) -}}
{{- $wait := ternary (int .Values.safeToStop.podSeconds) 0 (gt (int .Values.replicas) 1) -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}
spec:
  serviceName: {{ .Release.Name }}-nodes
  replicas: {{ .Values.replicas }}
  # No pod is ready without a quorum, so they must all start together.
  podManagementPolicy: Parallel
  # Gives a restarted pod time to receive its hints before the next one stops.
  minReadySeconds: 30
  selector:
    matchLabels:
      app.kubernetes.io/name: {{ .Release.Name }}
  template:
    metadata:
      labels:
        app.kubernetes.io/name: {{ .Release.Name }}
        kvs/node-protocol: {{ quote .Chart.Annotations.nodeProtocol }}
      {{- with .Values.podAnnotations }}
      annotations: {{ toJson . }}
      {{- end }}
    spec:
      {{- include "kvs.pod" . | nindent 6 }}
      {{- with .Values.serviceAccountName }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      # The preStop hook's wait, 20 s for its last steps, and 60 s for the node to drain, ship its last writes and shut down.
      terminationGracePeriodSeconds: {{ add $wait 80 }}
      {{- if .Values.tls.clients.secret }}
      # Lets commands in the pod reach its own node under the name in the certificate.
      hostAliases:
        - { ip: 127.0.0.1, hostnames: [{{ include "kvs.host" . | lower | trimSuffix "." | quote }}] }
      {{- end }}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: {{ ternary "DoNotSchedule" "ScheduleAnyway" .Values.zones.requireSpread }}
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: {{ .Release.Name }}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    app.kubernetes.io/name: {{ .Release.Name }}
      containers:
        - name: kvs
          {{- include "kvs.container" . | nindent 10 }}
          args:
            - serve
            - --node-name=$(POD_NAME)
            - --join={{ include "kvs.seeds" . }}
            - --bootstrap
            - --replace-by-name
            {{- with .Values.quorum }}
            - --quorum={{ . }}
            {{- end }}
            - --advertise-addr=$(POD_IP):4343
            - --rpc-addr=0.0.0.0:4343
            - --resp-addr=0.0.0.0:6380
            - --http-addr=0.0.0.0:8343
            # The volume's root may contain lost+found.
            - --data-dir=/data/kvs
            - --cluster-key-file=/etc/kvs/cluster.key
            - --password-file=/etc/kvs/password
            {{- if .Values.tls.clients.secret }}
            - --client-cert=/tls/clients/tls.crt
            - --client-key=/tls/clients/tls.key
            {{- else }}
            - --trusted-network
            {{- end }}
            {{- if .Values.tls.nodes.secret }}
            - --tls-cert=/tls/nodes/tls.crt
            - --tls-key=/tls/nodes/tls.key
            - --tls-ca=/tls/nodes/ca.crt
            {{- end }}
            {{- if .Values.backup.to }}
            - {{ print "--backup-to=" .Values.backup.to | replace "$" "$$" | quote }}
            - --backup-every={{ .Values.backup.every }}
            - --backup-keep={{ int .Values.backup.keep }}
            {{- end }}
            {{- if .Values.backup.continuous }}
            - --backup-continuous
            {{- end }}
            {{- range $name, $value := .Values.standby }}
            {{- if $value }}
            - {{ printf "--standby-%s=%s" ($name | replace "s3Endpoint" "s3-endpoint" | replace "s3Region" "s3-region") $value | replace "$" "$$" | quote }}
            {{- end }}
            {{- end }}
            {{- with .Values.backup.s3Endpoint }}
            - {{ print "--s3-endpoint=" . | quote }}
            {{- end }}
            {{- range $name, $value := .Values.settings }}
            {{- /* toJson keeps a large number from being printed as 1e+06. */}}
            - {{ printf "--%s=%s" $name (ternary $value (toJson $value) (kindIs "string" $value)) | quote }}
            {{- end }}
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: POD_IP
              valueFrom: { fieldRef: { fieldPath: status.podIP } }
            {{- if .Values.zones.enabled }}
            - name: KVS_ZONE
              valueFrom: { fieldRef: { fieldPath: "metadata.labels['topology.kubernetes.io/zone']" } }
            {{- end }}
            {{- if and .Values.backup.keySecret (or .Values.backup.to .Values.standby.of) }}
            # Unlike a flag, the variable also applies to `kubectl exec ... kvs dump save`.
            - { name: KVS_BACKUP_KEY_FILE, value: /backup-key/backup.key }
            {{- end }}
          {{- with .Values.backup.credentialsSecret }}
          envFrom:
            - secretRef: { name: {{ quote . }} }
          {{- end }}
          ports:
            - { name: rpc, containerPort: 4343 }
            - { name: gossip, containerPort: 4343, protocol: UDP }
            - { name: redis, containerPort: 6380 }
            - { name: http, containerPort: 8343 }
          # /healthz answers from the start, also while the node recovers or waits for its peers.
          livenessProbe:
            httpGet: { path: /healthz, port: http{{ $scheme }} }
            timeoutSeconds: 5
            failureThreshold: 6
          # A restarted pod counts as ready only after /readyz has passed once, when it has caught up
          # and every bucket has a quorum. The threshold is about a year, because a restart would not help.
          startupProbe:
            httpGet: { path: /readyz, port: http{{ $scheme }} }
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 6000000
          # From then on the pod keeps its clients while it can serve most keys.
          readinessProbe:
            httpGet: { path: /servez, port: http{{ $scheme }} }
            periodSeconds: 5
            timeoutSeconds: 5
          lifecycle:
            {{- if $wait }}
            # Waits until it is safe to stop a node. Kubernetes would stop this pod while another is down.
            preStop:
              exec:
                command:
                  - sh
                  - -euc
                  - |
                    {{- include "kvs.beforeStop" . | nindent 20 }}
            {{- else }}
            # Keeps serving until the service has stopped sending new clients.
            preStop: { sleep: { seconds: 5 } }
            {{- end }}
          resources:
            {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            - { name: data, mountPath: /data }
            # Without archiveClaim, backup jobs are refused, because their archives would be deleted with the pod's volume.
            - { name: job-archives, mountPath: /data/kvs-archives, readOnly: {{ not .Values.archiveClaim }} }
            - { name: secrets, mountPath: /etc/kvs, readOnly: true }
            - { name: tmp, mountPath: /tmp }
            {{- range $peers, $tls := .Values.tls }}
            {{- if $tls.secret }}
            - { name: tls-{{ $peers }}, mountPath: /tls/{{ $peers }}, readOnly: true }
            {{- end }}
            {{- end }}
            {{- if .Values.backup.keySecret }}
            - { name: backup-key, mountPath: /backup-key, readOnly: true }
            {{- end }}
            {{- if .Values.backup.claim }}
            - { name: backups, mountPath: /backups }
            {{- end }}
      volumes:
        - name: secrets
          secret: { secretName: {{ include "kvs.secret" . }}, defaultMode: 0440 }
        - name: job-archives
          {{- if .Values.archiveClaim }}
          persistentVolumeClaim: { claimName: {{ quote .Values.archiveClaim }} }
          {{- else }}
          emptyDir: {}
          {{- end }}
        - name: tmp
          emptyDir: {}
        {{- range $peers, $tls := .Values.tls }}
        {{- if $tls.secret }}
        - name: tls-{{ $peers }}
          secret: { secretName: {{ quote $tls.secret }}, defaultMode: 0440 }
        {{- end }}
        {{- end }}
        {{- with .Values.backup.keySecret }}
        - name: backup-key
          secret: { secretName: {{ quote . }}, defaultMode: 0440 }
        {{- end }}
        {{- with .Values.backup.claim }}
        - name: backups
          persistentVolumeClaim: { claimName: {{ quote . }} }
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: { storage: {{ .Values.storage.size }} }
