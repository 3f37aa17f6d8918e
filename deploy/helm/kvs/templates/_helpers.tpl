{{- define "kvs.secret" -}}
{{ .Values.secret | default .Release.Name | quote }}
{{- end }}

{{- define "kvs.usersSecret" -}}
{{ .Values.usersSecret | default (print .Release.Name "-users") | quote }}
{{- end }}

{{/* The host name for clients. */}}
{{- define "kvs.host" -}}
{{ .Values.tls.clients.serverName | default (printf "%s.%s.svc" .Release.Name .Release.Namespace) }}
{{- end }}

{{/* At most three seeds, so that adding pods restarts none. */}}
{{- define "kvs.seeds" -}}
{{ range until (int (min 3 .Values.replicas)) }}{{ if . }},{{ end }}{{ $.Release.Name }}-{{ . }}.{{ $.Release.Name }}-nodes:4343{{ end }}
{{- end }}

{{/* What the pods of the nodes and of the jobs share. */}}
{{- define "kvs.pod" -}}
automountServiceAccountToken: false
{{ include "kvs.podWithToken" . }}
{{- end }}

{{/* The same, for a pod that calls Kubernetes. */}}
{{- define "kvs.podWithToken" -}}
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
{{- with .Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ quote . }}
  {{- end }}
{{- end }}
{{- with .Values.nodeSelector }}
nodeSelector: {{ toJson . }}
{{- end }}
{{- with .Values.tolerations }}
tolerations: {{ toJson . }}
{{- end }}
{{- end }}

{{/* What their containers share. */}}
{{- define "kvs.container" -}}
{{- $repository := required "set image.repository to where you pushed the kvs image" .Values.image.repository -}}
image: {{ printf "%s:%s" $repository (.Values.image.tag | default .Chart.AppVersion) | quote }}
{{ include "kvs.containerSecurity" . }}
{{- end }}

{{- define "kvs.containerSecurity" -}}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }
{{- end }}

{{/* The pod of the job that restarts the pods of other node protocols. */}}
{{- define "kvs.restartPod" -}}
{{ include "kvs.podWithToken" . }}
serviceAccountName: {{ .Release.Name }}-restart
restartPolicy: OnFailure
{{- $version := semver .Chart.AppVersion }}
initContainers:
  # No pod is deleted unless its new image can be pulled, and has this chart's release.
  - name: check-image
    {{- include "kvs.container" . | nindent 4 }}
    command: [sh, -c, 'kvs --version | grep -F "kvs {{ $version.Major }}.{{ $version.Minor }}."']
    resources:
      requests: { cpu: 100m, memory: 128Mi }
      limits: { memory: 128Mi }
containers:
  - name: restart
    image: {{ quote .Values.restartJob.image }}
    {{- include "kvs.containerSecurity" . | nindent 4 }}
    command:
      - kubectl
      - delete
      - pods
      - --selector=app.kubernetes.io/name={{ .Release.Name }},kvs/node-protocol!={{ .Chart.Annotations.nodeProtocol }}
      # Cuts the preStop hooks short, which would wait for each other.
      - --now
      - --wait=false
    resources:
      requests: { cpu: 100m, memory: 128Mi }
      limits: { memory: 128Mi }
{{- end }}

{{/*
The pod of a job that runs a shell script as a client with all rights. Takes `root`, the container's `name`, the `script`, and
optionally a quoted `secret` to mount at /NAME.
*/}}
{{- define "kvs.jobPod" -}}
{{- $tls := .root.Values.tls.clients.secret -}}
{{ include "kvs.pod" .root }}
restartPolicy: Never
containers:
  - name: {{ .name }}
    {{- include "kvs.container" .root | nindent 4 }}
    command: [sh, -euc]
    args:
      - |
        {{- .script | nindent 8 }}
    env:
      - { name: KVS_PASSWORD_FILE, value: /etc/kvs/password }
      {{- if $tls }}
      - { name: KVS_CONNECT_CA, value: /tls/clients/ca.crt }
      {{- end }}
    resources:
      requests: { cpu: 100m, memory: 256Mi }
      limits: { memory: 256Mi }
    volumeMounts:
      - { name: password, mountPath: /etc/kvs, readOnly: true }
      {{- if .secret }}
      - { name: {{ .name }}, mountPath: /{{ .name }}, readOnly: true }
      {{- end }}
      {{- if $tls }}
      - { name: ca, mountPath: /tls/clients, readOnly: true }
      {{- end }}
volumes:
  - name: password
    secret: { secretName: {{ include "kvs.secret" .root }}, defaultMode: 0440, items: [{ key: password, path: password }] }
  {{- if .secret }}
  - name: {{ .name }}
    secret: { secretName: {{ .secret }}, defaultMode: 0440 }
  {{- end }}
  {{- if $tls }}
  - name: ca
    secret: { secretName: {{ quote $tls }}, items: [{ key: ca.crt, path: ca.crt }] }
  {{- end }}
{{- end }}

{{/* The shell function with which the preStop hook asks a node. */}}
{{- define "kvs.ask" -}}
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
{{- end }}

{{/* The script of the preStop hook. It asks the pod's own node. */}}
{{- define "kvs.beforeStop" -}}
{{- $node := "--connect=127.0.0.1:6380" }}
{{- if .Values.tls.clients.secret }}
  {{- $node = printf "--connect=%s:6380 --connect-ca=/tls/clients/ca.crt" (include "kvs.host" .) }}
{{- end -}}
{{ include "kvs.ask" . }}
# Keeps serving until the service has stopped sending new clients. This comes last, so that pods that are deleted together
# all ask before the first one stops.
trap 'sleep 5' EXIT
deadline=$(($(date +%s) + {{ int .Values.safeToStop.podSeconds }}))
# A node that gives no status is not waited for.
while ask {{ $node }} --password-file=/etc/kvs/password && [ -n "$reasons" ]; do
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
{{- end }}

{{/* The script of the users job. Takes `root` and `users`. */}}
{{- define "kvs.applyUsers" -}}
user() { kvs user --connect={{ include "kvs.host" .root }}:6380 "$@"; }
listed() { printf '%s\n' "$before" | grep -F "{\"name\":\"$1\","; }
# A disabled user named helm:NAME, which has no rights, records that the chart manages NAME.
apply() {
  listed "helm:$1" > /dev/null || user add "helm:$1" --rule=off > /dev/null
  case $(listed "$1") in
    '') user add "$@" --new-password-file="/users/$1" ;;
    # Only a user that was dropped is enabled again, and not one that an admin has disabled.
    *'"passwords":0,'*) user set "$@" --rule=on --new-password-file="/users/$1" ;;
    *) user set "$@" --new-password-file="/users/$1" ;;
  esac
}
until before=$(user list --json); do sleep 2; done
{{- range $name, $user := .users }}
apply {{ $name }}{{ include "kvs.rights" $user }}
{{- end }}
wanted=' {{ keys .users | sortAlpha | join " " }} '
for name in $(printf '%s\n' "$before" | sed -n 's/^{"name":"helm:\([^"]*\)".*/\1/p'); do
  case $wanted in *" $name "*) continue ;; esac
  if listed "$name" > /dev/null; then user set "$name" --rule='off resetpass'; fi
  user remove "helm:$name"
done
{{- end }}

{{/* A user's flags, quoted for the shell. They state every right, because `kvs user set` keeps those that are left out. */}}
{{- define "kvs.rights" -}}
{{- $flags := list (print "--" .access) }}
{{- if eq .access "none" }}
  {{- $flags = list "--rule=-@all resetkeys resetchannels" }}
{{- else if ne .access "admin" }}
  {{- range .prefixes | default (list "") }}
    {{- $flags = append $flags (print "--prefix=" .) }}
  {{- end }}
{{- end }}
{{- $flags = append $flags (ternary (print "--home=" .home) "--rule=nohome" (hasKey . "home")) }}
{{- if .databases }}
  {{- $flags = append $flags (print "--databases=" (join "," .databases)) }}
{{- else if not (hasKey . "home") }}
  {{- $flags = append $flags "--rule=shareddbs" }}
{{- end }}
{{- range .rules }}
  {{- $flags = append $flags (print "--rule=" .) }}
{{- end }}
{{- /* Kubernetes turns $$ into $. */}}
{{- range $flags }} {{ . | replace "'" "'\\''" | replace "$" "$$" | squote }}{{ end }}
{{- end }}

{{/* Refuses the combinations of values that values.schema.json can't explain. */}}
{{- define "kvs.validate" -}}
{{- if not (or .Values.tls.clients.secret .Values.trustedNetwork) }}
  {{- fail "passwords would cross the network in clear text: set tls.clients.secret, or trustedNetwork=true" }}
{{- end }}
{{- $copies := .Values.quorum | splitList "," | first | int }}
{{- if lt (int .Values.replicas) $copies }}
  {{- fail (printf "the quorum %s needs %d pods: raise replicas, or lower quorum" .Values.quorum $copies) }}
{{- end }}
{{- with .Values.backup }}
  {{- $isMounted := and .claim (regexMatch "^/backups(/|$)" .to) }}
  {{- if not (or $isMounted (regexMatch "^($|s3://|pipe:)" .to)) }}
    {{- fail "backup.to must be s3://BUCKET/PREFIX, pipe:COMMAND, or /backups together with backup.claim" }}
  {{- end }}
  {{- if and .continuous (regexMatch "^($|pipe:)" .to) }}
    {{- fail "backup.continuous needs S3 or /backups in backup.to" }}
  {{- end }}
{{- end }}
{{- with .Values.standby }}
  {{- $of := default "" .of }}
  {{- $isMounted := and $.Values.backup.claim (regexMatch "^/backups(/|$)" $of) }}
  {{- if and (or $of .delay .cluster .s3Endpoint .s3Region) (not (or $isMounted (hasPrefix "s3://" $of))) }}
    {{- fail "standby.of must be s3://BUCKET/PREFIX, or /backups together with backup.claim" }}
  {{- end }}
{{- end }}
{{- range list "node-name" "join" "bootstrap" "replace-by-name" "quorum" "advertise-addr" "rpc-addr" "resp-addr" "http-addr"
  "data-dir" "cluster-key-file" "password-file" "client-cert" "client-key" "tls-cert" "tls-key" "tls-ca" "backup-to"
  "backup-every" "backup-keep" "backup-continuous" "standby-of" "standby-delay" "standby-cluster" "s3-endpoint"
  "standby-s3-endpoint" "standby-s3-region" "backup-key-file" "trusted-network" }}
  {{- if hasKey $.Values.settings . }}
    {{- fail (printf "remove settings.%s: the chart sets that flag; see values.yaml" .) }}
  {{- end }}
{{- end }}
{{- range $name, $user := .Values.users }}
  {{- if eq $name "default" }}
    {{- fail "remove users.default: that user has all rights, and the entry `password` of the secret" }}
  {{- end }}
  {{- if and (has .access (list "none" "admin")) (or .prefixes .databases (hasKey . "home")) }}
    {{- fail (printf "users.%s: prefixes, home and databases need the access read or write" $name) }}
  {{- end }}
{{- end }}
{{- end }}
