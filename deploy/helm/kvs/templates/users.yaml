{{- $users := deepCopy .Values.users }}
{{- if .Values.metrics.podMonitor }}
{{- $users = merge $users (dict "prometheus" (dict "access" "none")) }}
{{- end }}
{{- if not (default dict .Values.standby).of }}
# Creates or updates the listed users, and disables those that are no longer listed. A standby has its primary's users.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ .Release.Name }}-users
  annotations:
    helm.sh/hook: {{ if $users }}post-install,{{ end }}post-upgrade,post-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  activeDeadlineSeconds: 1800
  template:
    spec:
      {{- $script := include "kvs.applyUsers" (dict "root" . "users" $users) }}
      {{- include "kvs.jobPod" (dict "root" . "name" "users" "script" $script "secret" (ternary "" (include "kvs.usersSecret" .) (empty $users))) | nindent 6 }}
{{- end }}
