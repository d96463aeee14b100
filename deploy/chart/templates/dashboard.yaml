{{- if .Values.dashboard.enabled }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}-dashboard
  {{- include "signet.namespace" $ }}
  labels:
    {{- include "signet.objectLabels" . | nindent 4 }}
    {{- toYaml .Values.dashboard.labels | nindent 4 }}
data:
  signet.json: |
    {{- .Files.Get "files/dashboard.json" | nindent 4 }}
{{- end }}
