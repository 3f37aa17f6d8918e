{{- if .Values.metrics.podMonitor }}
# A PodMonitor can read a user name only from a secret.
apiVersion: v1
kind: Secret
metadata:
  name: {{ .Release.Name }}-metrics
stringData:
  username: prometheus
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ .Release.Name }}
  labels: {{ toJson .Values.metrics.labels }}
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: {{ .Release.Name }}
  # Names the job after the release. The alerts and the dashboard expect `kvs`.
  jobLabel: app.kubernetes.io/name
  podMetricsEndpoints:
    - port: http
      path: /metrics
      interval: {{ .Values.metrics.interval }}
      basicAuth:
        username: { name: {{ .Release.Name }}-metrics, key: username }
        password: { name: {{ include "kvs.usersSecret" . }}, key: prometheus }
      {{- with .Values.tls.clients.secret }}
      scheme: https
      tlsConfig:
        serverName: {{ include "kvs.host" $ }}
        ca:
          secret: { name: {{ quote . }}, key: ca.crt }
      {{- end }}
      relabelings:
        # A pod keeps its name when it restarts, but not its address.
        - { sourceLabels: [__meta_kubernetes_pod_name], targetLabel: instance }
{{- end }}
