{{- $seconds := int .Values.safeToStop.upgradeSeconds }}
{{- if and $seconds (gt (int .Values.replicas) 1) }}
# Holds back an upgrade or a rollback until it is safe to stop a pod. With `podManagementPolicy: Parallel`, Kubernetes would stop
# a pod while another is down.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ .Release.Name }}-safe-to-stop
  annotations:
    helm.sh/hook: pre-upgrade,pre-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 0
  # For a pod that can't start. The script gives up earlier, which keeps the pod and its log.
  activeDeadlineSeconds: {{ add $seconds 300 }}
  template:
    spec:
      {{- include "kvs.jobPod" (dict "root" . "name" "wait" "script" (include "kvs.beforeUpgrade" .)) | nindent 6 }}
{{- end }}
