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
{{- /* Refuse to replace or drop a ring of a running release, because that would invalidate its
     tokens. This also applies to the default ring, which an upgrade selects by omitting algorithm or
     config.rings. The lookup returns nothing under `helm template`. */}}
{{- $running := lookup "v1" "ConfigMap" .Release.Namespace .Release.Name | dig "data" "signet.yaml" "" | fromYaml }}
{{- range $running.rings }}
{{- if or (ne .name $ring.name) (ne (.algorithm | default "ES256") $algorithm) (ne (.rsa_bits | default 2048 | int) ($ring.rsa_bits | default 2048)) }}
{{- $cause := ternary "algorithm and rsaBits" "omitting algorithm and config.rings" (not (empty $.Values.algorithm)) }}
{{- $old := printf "%s%s" .name (ternary (printf " (%d bits)" (.rsa_bits | default 2048 | int)) "" (regexMatch "^(RS|PS)" (.algorithm | default ""))) }}
{{- $new := printf "%s%s" $ring.name (ternary (printf " (%d bits)" ($ring.rsa_bits | int)) "" (hasKey $ring "rsa_bits")) }}
{{- fail (printf "%s would replace the key ring %s with %s and invalidate its tokens: pass the values that `helm get values %s --namespace %s` shows; if an earlier upgrade changed the ring by mistake, undo it with `helm rollback`; to change the ring on purpose, migrate with config.rings as described in docs/key-rotation.md" $cause $old $new $.Release.Name $.Release.Namespace) }}
{{- end }}
{{- /* A shorter max_ttl, for example, would lock out the clients whose ttl exceeds it. */}}
{{- $settings := omit . "name" "algorithm" "rsa_bits" | keys | sortAlpha | join ", " }}
{{- if $settings }}
{{- fail (printf "omitting config.rings would reset %s of the key ring %s: pass the values that `helm get values %s --namespace %s` shows; if an earlier upgrade changed the ring by mistake, undo it with `helm rollback`; to reset the settings on purpose, list the ring in config.rings without them" $settings .name $.Release.Name $.Release.Namespace) }}
{{- end }}
{{- end }}
{{- toYaml $ring }}
{{- end }}
