{{- with (.Values.serviceAccount).annotations }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "engram.serviceAccount" $ }}
  labels: {{- include "engram.labels" $ | nindent 4 }}
  annotations: {{- toYaml . | nindent 4 }}
automountServiceAccountToken: false
{{- end }}
