{{- $config := include "signet.jobConfig" . | fromYaml }}
{{- if $config.auditor }}
{{- /* Secrets are mounted whole, so sharing one would share the credentials in it. */}}
{{- $pattern := "/etc/signet/secrets/[^/\\s]+" }}
{{- $others := regexFindAll $pattern (print (omit $config "auditor" | toYaml) "\n" (include "signet.clientFiles" .)) -1 }}
{{- range regexFindAll $pattern (toYaml $config.auditor) -1 }}
{{- if has . $others }}
{{- fail (printf "config.auditor shares the Secret %s with other settings, so the replicas or the keeper could receive the auditor's credentials: move them to a Secret of their own" (base .)) }}
{{- end }}
{{- end }}
{{- if not ((.Values.reconcile).pod).serviceAccountName }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ .Release.Name }}-auditor
  {{- include "signet.namespace" $ }}
  labels:
    {{- include "signet.objectLabels" . | nindent 4 }}
---
{{- end }}
{{- end }}
{{- if or $config.auditor (.Values.reconcile).extraRings }}
# Only the nightly job's copy of signet.yaml has the auditor section and reconcile.extraRings.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}-auditor
  {{- include "signet.namespace" $ }}
  labels:
    {{- include "signet.objectLabels" . | nindent 4 }}
data:
  signet.yaml: |
    {{- toYaml $config | nindent 4 }}
{{- end }}
