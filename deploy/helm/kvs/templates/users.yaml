{{- $users := deepCopy .Values.users }}
{{- if .Values.metrics.podMonitor }}
{{- $users = merge $users (dict "prometheus" (dict "access" "none")) }}
{{- end }}
{{- if $users }}
# Creates or updates the users. It never removes one.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ .Release.Name }}-users
  annotations:
    helm.sh/hook: post-install,post-upgrade,post-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  activeDeadlineSeconds: 1800
  template:
    spec:
      {{- include "kvs.pod" . | nindent 6 }}
      restartPolicy: Never
      containers:
        - name: users
          {{- include "kvs.container" . | nindent 10 }}
          command: [sh, -euc]
          args:
            - |
              user() { kvs user --connect={{ include "kvs.host" . }}:6380 "$@"; }
              apply() {
                if user show "$1" > /dev/null 2>&1; then verb=set; else verb=add; fi
                user "$verb" "$@" --new-password-file="/users/$1"
              }
              until user list > /dev/null; do sleep 2; done
              {{- range $name, $user := $users }}
              apply {{ $name }}{{ include "kvs.rights" $user }}
              {{- end }}
          env:
            - { name: KVS_PASSWORD_FILE, value: /etc/kvs/password }
            {{- if .Values.tls.clients.secret }}
            - { name: KVS_CONNECT_CA, value: /tls/clients/ca.crt }
            {{- end }}
          resources:
            requests: { cpu: 100m, memory: 256Mi }
            limits: { memory: 256Mi }
          volumeMounts:
            - { name: password, mountPath: /etc/kvs, readOnly: true }
            - { name: users, mountPath: /users, readOnly: true }
            {{- if .Values.tls.clients.secret }}
            - { name: ca, mountPath: /tls/clients, readOnly: true }
            {{- end }}
      volumes:
        - name: password
          secret: { secretName: {{ include "kvs.secret" . }}, defaultMode: 0440, items: [{ key: password, path: password }] }
        - name: users
          secret: { secretName: {{ include "kvs.usersSecret" . }}, defaultMode: 0440 }
        {{- with .Values.tls.clients.secret }}
        - name: ca
          secret: { secretName: {{ quote . }}, items: [{ key: ca.crt, path: ca.crt }] }
        {{- end }}
{{- end }}
