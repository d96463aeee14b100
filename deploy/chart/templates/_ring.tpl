{{- /* Renders the running release's signet.yaml. The lookup returns nothing under `helm template`. */}}
{{- define "signet.runningConfig" -}}
{{- lookup "v1" "ConfigMap" .Release.Namespace .Release.Name | dig "data" "signet.yaml" "" }}
{{- end }}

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
     config.rings. */}}
{{- $running := include "signet.runningConfig" . | fromYaml }}
{{- range $running.rings }}
{{- if or (ne .name $ring.name) (ne (.algorithm | default "ES256") $algorithm) (ne (.rsa_bits | default 2048 | int) ($ring.rsa_bits | default 2048)) }}
{{- $cause := ternary "algorithm and rsaBits" "omitting algorithm and config.rings" (not (empty $.Values.algorithm)) }}
{{- if and $.Values.config.name (ne $.Values.config.name ($running.name | default "signet")) }}{{ $cause = "config.name" }}{{ end }}
{{- $old := printf "%s%s" .name (ternary (printf " (%d bits)" (.rsa_bits | default 2048 | int)) "" (regexMatch "^(RS|PS)" (.algorithm | default ""))) }}
{{- $new := printf "%s%s" $ring.name (ternary (printf " (%d bits)" ($ring.rsa_bits | int)) "" (hasKey $ring "rsa_bits")) }}
{{- fail (printf "%s would replace the key ring %s with %s and invalidate its tokens: %s; to change the ring on purpose, migrate with config.rings as described in docs/operate/keys.md" $cause $old $new (include "signet.restoreValues" $)) }}
{{- end }}
{{- /* A shorter max_ttl, for example, would lock out the clients whose ttl exceeds it. */}}
{{- $settings := omit . "name" "algorithm" "rsa_bits" | keys | sortAlpha | join ", " }}
{{- if $settings }}
{{- fail (printf "omitting config.rings would reset %s of the key ring %s: %s; to reset the settings on purpose, list the ring in config.rings without them" $settings .name (include "signet.restoreValues" $)) }}
{{- end }}
{{- end }}
{{- toYaml $ring }}
{{- end }}

{{- /* Refuses to omit a setting that says where a running release's keys or revocation log are in Vault. */}}
{{- define "signet.checkKeyLocation" -}}
{{- $running := include "signet.runningConfig" . | fromYaml }}
{{- range $path, $default := dict "name" "signet" "vault.namespace" "" "vault.transit_mount" "transit" }}
{{- $key := trimPrefix "vault." $path }}
{{- $old := ternary $running ($running.vault | default dict) (eq $key $path) }}
{{- $new := ternary $.Values.config $.Values.config.vault (eq $key $path) }}
{{- if and (ne (get $old $key | default $default | toString) $default) (not (hasKey $new $key)) }}
{{- fail (printf "omitting config.%s would select other keys in Vault and invalidate all tokens: %s; to reset the setting on purpose, set it to %q" $path (include "signet.restoreValues" $) $default) }}
{{- end }}
{{- end }}
{{- $defaultLog := print ($running.name | default "signet") "-revocations/data/log" }}
{{- if and (ne (get ($running.vault | default dict) "revocation_log" | default $defaultLog) $defaultLog) (not (hasKey .Values.config.vault "revocation_log")) }}
{{- fail (printf "omitting config.vault.revocation_log would select another revocation log, which lacks the earlier revocations: %s; to move the log on purpose, set it to %q and follow docs/operate/revocations.md#move-the-log" (include "signet.restoreValues" .) $defaultLog) }}
{{- end }}
{{- end }}

{{- /* Without a revision, both commands would use one that may have failed. */}}
{{- define "signet.restoreValues" -}}
{{- $namespace := print "--namespace " .Release.Namespace -}}
find the last REVISION that worked with `helm history {{ .Release.Name }} {{ $namespace }}`, and pass the values that `helm get values {{ .Release.Name }} --revision REVISION -o yaml {{ $namespace }}` shows; if an earlier upgrade changed the ring by mistake, undo it with `helm rollback {{ .Release.Name }} REVISION {{ $namespace }}`
{{- end }}
