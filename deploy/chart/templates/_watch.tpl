{{- /* Keeps the pod template .pod on the node of the audit's other pods, because the watch holds their
     ReadWriteOnce volumes there. The scheduler places a pod that matches its own affinity anywhere if
     no other pod matches. It needs a single pod that matches all required terms, so the chart cannot
     add its term to those of reconcile.pod. */}}
{{- define "signet.shareNode" -}}
{{- $label := dict "audit-volumes" .root.Release.Name }}
{{- $_ := mergeOverwrite .pod.metadata.labels $label }}
{{- /* The pod value's rules are meant for replicas, and could keep the job away from the watch. */}}
{{- $own := pick ((.root.Values.reconcile.pod).affinity | default dict) "podAffinity" "podAntiAffinity" | deepCopy }}
{{- $affinity := omit (.pod.spec.affinity | default dict) "podAffinity" "podAntiAffinity" }}
{{- include "signet.merge" (dict "to" $affinity "from" $own) }}
{{- $required := "requiredDuringSchedulingIgnoredDuringExecution" }}
{{- $terms := dig "podAffinity" $required nil $affinity | default (list (dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" $label))) }}
{{- $sameNode := false }}
{{- range $terms }}{{ $sameNode = or $sameNode (eq (toString .topologyKey) "kubernetes.io/hostname") }}{{ end }}
{{- if not $sameNode }}
{{- fail "the watch could hold a volume on another node than the nightly job's: remove the required podAffinity from reconcile.pod, or give it the topologyKey kubernetes.io/hostname (docs/reference/helm.md#the-audit-watch)" }}
{{- end }}
{{- $_ := set $affinity "podAffinity" (set ($affinity.podAffinity | default dict) $required $terms) }}
{{- $_ := set .pod.spec "affinity" $affinity }}
{{- end }}

{{- /* Renders the watch's objects with the name .name, from the nightly job's pod template in .pod.
     The job's checksum of signet.yaml restarts the watch, so a finished rollout has the new file. */}}
{{- define "signet.watch" -}}
{{- $pod := deepCopy .pod }}
{{- $_ := set $pod.metadata.labels "app.kubernetes.io/component" "audit-watch" }}
{{- $_ := set $pod "spec" (omit $pod.spec "restartPolicy" "activeDeadlineSeconds") }}
{{- $container := first $pod.spec.containers }}
{{- /* Keep the job's flags that the watch also has. A value can be an argument of its own. */}}
{{- $args := list "audit" "watch" "--listen=:9095" }}
{{- $keep := false }}
{{- range $container.args }}
{{- if hasPrefix "-" . }}
{{- $keep = regexMatch "^--(config|vault-log|records|role|accept|audit-device|margin|temp-dir)(=|$)" . }}
{{- end }}
{{- if $keep }}{{ $args = append $args . }}{{ end }}
{{- end }}
{{- $_ := set $container "args" $args }}
{{- /* With a port named ops, the watch would join the replicas' Prometheus job. */}}
{{- $_ := set $container "ports" (list (dict "name" "watch" "containerPort" 9095)) }}
{{- $labels := print (include "signet.labels" .root) "\napp.kubernetes.io/component: audit-watch" -}}
# Raises alarms between the nightly runs.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ .name }}
  {{- include "signet.namespace" .root }}
  labels:
    {{- include "signet.objectLabels" .root | nindent 4 }}
spec:
  replicas: 1
  strategy: {type: Recreate} # a second watch would only wait for the first one's lock
  selector:
    matchLabels:
      {{- $labels | nindent 6 }}
  template:
    {{- toYaml $pod | nindent 4 }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ .name }}
  {{- include "signet.namespace" .root }}
  labels:
    {{- include "signet.objectLabels" .root | nindent 4 }}
    app.kubernetes.io/component: audit-watch
spec:
  clusterIP: None
  selector:
    {{- $labels | nindent 4 }}
  ports:
    - {name: watch, port: 9095, targetPort: watch}
{{- if .root.Values.serviceMonitor.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ .name }}
  {{- include "signet.namespace" .root }}
  labels:
    {{- include "signet.objectLabels" .root | nindent 4 }}
    {{- with .root.Values.serviceMonitor.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  selector:
    matchLabels:
      {{- $labels | nindent 6 }}
  endpoints:
    - {port: watch}
{{- end }}
{{- end }}
