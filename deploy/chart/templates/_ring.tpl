{{- /* The key ring for the algorithm and rsaBits values, as `signet init` would write it. */}}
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
{{- /* Replacing the ring of a running release would invalidate its tokens. */}}
{{- if .Values.algorithm }}
{{- $running := lookup "v1" "ConfigMap" .Release.Namespace .Release.Name | dig "data" "signet.yaml" "" | fromYaml }}
{{- range $running.rings }}
{{- if or (ne .name $ring.name) (ne (.rsa_bits | default 2048 | int) ($ring.rsa_bits | default 2048)) }}
{{- fail (printf "algorithm and rsaBits would replace the key ring %s and invalidate its tokens: migrate with config.rings, as in docs/key-rotation.md" .name) }}
{{- end }}
{{- end }}
{{- end }}
{{- toYaml $ring }}
{{- end }}
