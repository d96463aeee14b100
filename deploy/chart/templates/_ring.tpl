{{- /* Renders the key ring that `signet init` would write for .Values.algorithm and .Values.rsaBits. */}}
{{- define "signet.ring" -}}
{{- $algorithm := .Values.algorithm | default "ES256" }}
{{- $ring := dict "name" (printf "%s-%s" (.Values.config.name | default "signet") (lower $algorithm)) }}
{{- if ne $algorithm "ES256" }}
{{- $_ := set $ring "algorithm" $algorithm }}
{{- end }}
{{- if regexMatch "^(RS|PS)" $algorithm }}
{{- $_ := set $ring "rsa_bits" (.Values.rsaBits | default 3072 | int) }}
{{- else if .Values.rsaBits }}
{{- fail (printf "rsaBits does not apply to %s: remove it, or choose an RS or PS algorithm" $algorithm) }}
{{- end }}
{{- /* Refuse to replace the ring of a running release, because that would invalidate its tokens. */}}
{{- if .Values.algorithm }}
{{- $running := lookup "v1" "ConfigMap" .Release.Namespace .Release.Name | dig "data" "signet.yaml" "" | fromYaml }}
{{- range $running.rings }}
{{- if or (ne .name $ring.name) (ne (.rsa_bits | default 2048 | int) ($ring.rsa_bits | default 2048)) }}
{{- fail (printf "algorithm and rsaBits would replace the key ring %s and invalidate its tokens: use config.rings to migrate, as described in docs/key-rotation.md" .name) }}
{{- end }}
{{- end }}
{{- end }}
{{- toYaml $ring }}
{{- end }}
