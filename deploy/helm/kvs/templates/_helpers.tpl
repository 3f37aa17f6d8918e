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

{{/* What the pods of the nodes and of the users job share. */}}
{{- define "kvs.pod" -}}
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
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }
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
  {{- $flags = append $flags "--rule=alldbs" }}
{{- end }}
{{- range .rules }}
  {{- $flags = append $flags (print "--rule=" .) }}
{{- end }}
{{- /* Kubernetes turns $$ into $. */}}
{{- range $flags }} {{ . | replace "'" "'\\''" | replace "$" "$$" | squote }}{{ end }}
{{- end }}

{{/* Refuses the combinations of values that values.schema.json can't explain. */}}
{{- define "kvs.validate" -}}
{{- $copies := .Values.quorum | splitList "," | first | int }}
{{- if lt (int .Values.replicas) $copies }}
  {{- fail (printf "the quorum %s needs %d pods: raise replicas, or lower quorum" .Values.quorum $copies) }}
{{- end }}
{{- with .Values.backup }}
  {{- $isMounted := and .claim (regexMatch "^/backups(/|$)" .to) }}
  {{- if not (or $isMounted (regexMatch "^($|s3://|pipe:)" .to)) }}
    {{- fail "backup.to must be s3://BUCKET/PREFIX, pipe:COMMAND, or /backups together with backup.claim" }}
  {{- end }}
{{- end }}
{{- range list "node-name" "join" "bootstrap" "replace-by-name" "quorum" "advertise-addr" "rpc-addr" "resp-addr" "http-addr"
  "data-dir" "cluster-key-file" "password-file" "client-cert" "client-key" "tls-cert" "tls-key" "tls-ca" "backup-to"
  "backup-every" "backup-keep" "s3-endpoint" }}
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
