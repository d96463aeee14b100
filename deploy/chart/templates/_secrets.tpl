{{- /* Renders the volume source for the Secret at .path, given the YAML text in .files.

     A CA's Secret often holds its private key too. So if every reference to the Secret is a ca_cert,
     only those keys are mounted. They are optional, because otherwise a typo in one client's entry would
     keep the pod from starting. The text is searched rather than parsed, so that an invalid client file
     does not expose the whole Secret. */}}
{{- define "signet.secretSource" -}}
{{- $dir := regexQuoteMeta .path }}
{{- /* The value may follow an anchor, a tag or a block scalar's header, and may be quoted. */}}
{{- $caCert := printf `\bca_cert["']?\s*:\s*(?:[&!>|]\S*\s+)*["']?%s/(\.?[-\w][-.\w]*)(?:["'\s,}\]]|$)` $dir }}
{{- $others := print (regexReplaceAll $caCert .files " ") "\n" (toYaml (list .root.Values.pod .root.Values.reconcile)) }}
{{- if regexMatch (printf `%s(?:[^-.\w]|$)` $dir) $others -}}
{secretName: {{ base .path }}}
{{- else }}
{{- $items := dict }}
{{- range regexFindAll $caCert .files -1 }}
{{- $key := regexReplaceAll $caCert . "${1}" }}
{{- $_ := set $items $key (dict "key" $key "path" $key) }}
{{- end }}
{{- $sorted := list }}
{{- range $items }}{{ $sorted = append $sorted . }}{{ end -}}
{secretName: {{ base .path }}, optional: true, items: {{ toJson $sorted }}}
{{- end }}
{{- end }}
