{{- if .Values.monitoring.enabled }}
{{- if not .Values.monitoring.keySecret }}
{{- $made := lookup "v1" "Secret" .Release.Namespace (include "engram.metricsSecret" .) }}
# With this key one reads metrics and nothing else.
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "engram.metricsSecret" . }}
  labels: {{- include "engram.labels" . | nindent 4 }}
data:
  ENGRAM_METRICS_KEY: {{ dig "data" "ENGRAM_METRICS_KEY" (randAlphaNum 43 | b64enc) $made }}
---
{{- end }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "engram.name" . }}
  labels: {{- merge (include "engram.labels" . | fromYaml) .Values.monitoring.labels | toYaml | nindent 4 }}
spec:
  # One Service of the two: each finds all nodes. Its name becomes that of the job.
  selector:
    matchLabels:
      {{- include "engram.selector" . | nindent 6 }}
      app.kubernetes.io/component: clients
  endpoints:
    - port: http
      interval: 15s
      authorization:
        credentials: {name: {{ include "engram.metricsSecret" . }}, key: ENGRAM_METRICS_KEY}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "engram.name" . }}
  labels: {{- merge (include "engram.labels" . | fromYaml) .Values.monitoring.labels | toYaml | nindent 4 }}
spec: {{- .Files.Get "alerts.yml" | nindent 2 }}
{{- end }}
