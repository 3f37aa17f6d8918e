{{- if and .Values.restartJob.image (gt (int .Values.replicas) 1) }}
{{- $name := print .Release.Name "-restart" }}
{{- $pod := include "kvs.restartPod" . -}}
# Nodes of different node protocols refuse each other, so a rolling update to another protocol would stop at its first pod. This
# job deletes all pods of other protocols at once, and the StatefulSet replaces them together. Otherwise it does nothing.
#
# It is no Helm hook: one before the upgrade would get the old pods back, and one after it would not run until they are ready.
apiVersion: batch/v1
kind: Job
metadata:
  # A job can't be changed, so each version has its own name.
  name: {{ $name }}-{{ sha256sum $pod | trunc 6 }}
spec:
  # Without Helm the name stays the same for another image, so the old job must be gone by then.
  ttlSecondsAfterFinished: 600
  template:
    spec:
      {{- $pod | nindent 6 }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}
rules:
  - { apiGroups: [""], resources: [pods], verbs: [list] }
  - apiGroups: [""]
    resources: [pods]
    verbs: [delete]
    resourceNames:
      {{- range until (int .Values.replicas) }}
      - {{ $.Release.Name }}-{{ . }}
      {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }} }
subjects:
  - { kind: ServiceAccount, name: {{ $name }} }
{{- end }}
