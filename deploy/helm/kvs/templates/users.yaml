{{- $users := deepCopy .Values.users }}
{{- if .Values.metrics.podMonitor }}
{{- $users = merge $users (dict "prometheus" (dict "access" "none")) }}
{{- end }}
{{- if and $users (not (default dict .Values.standby).of) }}
# Creates or updates the users. It never removes one. A standby has its primary's users.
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
      {{- $script := include "kvs.applyUsers" (dict "root" . "users" $users) }}
      {{- include "kvs.jobPod" (dict "root" . "name" "users" "script" $script "secret" (include "kvs.usersSecret" .)) | nindent 6 }}
{{- end }}
