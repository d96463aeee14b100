{{- if .Values.prometheusRule.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ .Release.Name }}
  {{- include "signet.namespace" $ }}
  labels:
    {{- include "signet.objectLabels" . | nindent 4 }}
    {{- with .Values.prometheusRule.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  {{- $alerts := .Files.Get "files/alerts.yaml" }}
  {{- with .Values.manualURL }}
  {{- $alerts = regexReplaceAll "( +)runbook: docs/(.+)" $alerts (printf "${0}\n${1}runbook_url: %s/${2}" (trimSuffix "/" .)) }}
  {{- end }}
  {{- $alerts | nindent 2 }}
{{- end }}
