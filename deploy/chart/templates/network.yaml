{{- $labels := include "signet.labels" . }}
{{- $mtls := dig "listen" "mtls" nil .Values.config }}
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}
  {{- include "signet.namespace" $ }}
  labels:
    {{- include "signet.objectLabels" . | nindent 4 }}
spec:
  selector:
    {{- $labels | nindent 4 }}
    app.kubernetes.io/component: serve
  ports:
    - {name: http, port: 8080, targetPort: http}
    {{- if $mtls }}
    - {name: mtls, port: 8443, targetPort: mtls, appProtocol: tls} # proxies must pass TLS through
    {{- end }}
---
# Exposes metrics from the replicas and the keeper.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-metrics
  {{- include "signet.namespace" $ }}
  labels:
    {{- include "signet.objectLabels" . | nindent 4 }}
    app.kubernetes.io/component: metrics
spec:
  clusterIP: None
  selector:
    {{- $labels | nindent 4 }}
  ports:
    - {name: ops, port: 9090, targetPort: ops}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ .Release.Name }}
  {{- include "signet.namespace" $ }}
  labels:
    {{- include "signet.objectLabels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- $labels | nindent 6 }}
  policyTypes: [Ingress{{ if .Values.networkPolicy.egress }}, Egress{{ end }}]
  ingress:
    - ports: [{port: http}]
    {{- if $mtls }}
    - ports: [{port: mtls}]
      {{- with .Values.networkPolicy.mtlsFrom }}
      from:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    {{- end }}
    {{- with .Values.networkPolicy.metricsFrom }}
    - ports: [{port: ops}{{ if ($.Values.reconcile).watch }}, {port: watch}{{ end }}]
      from:
        {{- toYaml . | nindent 8 }}
    {{- end }}
  {{- with .Values.networkPolicy.egress }}
  egress:
    {{- toYaml . | nindent 4 }}
  {{- end }}
{{- if .Values.ingress.enabled }}
{{- $host := (urlParse .Values.config.issuer).hostname }}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: {{ .Release.Name }}
  {{- include "signet.namespace" $ }}
  labels:
    {{- include "signet.objectLabels" . | nindent 4 }}
  annotations:
    {{- toYaml .Values.ingress.annotations | nindent 4 }}
spec:
  {{- with .Values.ingress.className }}
  ingressClassName: {{ . }}
  {{- end }}
  {{- with .Values.ingress.tlsSecret }}
  tls: [{hosts: [{{ $host }}], secretName: {{ . }}}]
  {{- end }}
  rules:
    - host: {{ $host }}
      http:
        paths:
          {{- range .Values.ingress.paths | default (list "/") }}
          - path: {{ toYaml . }}
            pathType: Prefix
            backend: {service: {name: {{ $.Release.Name }}, port: {name: http}}}
          {{- end }}
{{- end }}
{{- if .Values.serviceMonitor.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ .Release.Name }}
  {{- include "signet.namespace" $ }}
  labels:
    {{- include "signet.objectLabels" . | nindent 4 }}
    {{- with .Values.serviceMonitor.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  selector:
    matchLabels:
      {{- $labels | nindent 6 }}
      app.kubernetes.io/component: metrics
  endpoints:
    - {port: ops}
{{- end }}
