{{- if .Values.monitor.enabled -}}
{{- $tls := include "rotunda.tls" . -}}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ .Release.Name }}
  labels: {{- toYaml (merge (dict "app" .Release.Name) .Values.monitor.labels) | nindent 4 }}
spec:
  selector:
    matchLabels: { app: {{ .Release.Name }} }
  podMetricsEndpoints:
    - port: http
      path: /metrics
      {{- if .Values.requireAuth }}
      authorization:
        credentials: { name: {{ .Values.monitor.tokenSecretName }}, key: token }
      {{- end }}
      {{- if ne $tls "off" }}
      scheme: https
      tlsConfig:
        # Pods are scraped by IP address, which a certificate need not list.
        serverName: {{ .Release.Name }}-clients
        {{- with ternary "tls.crt" .Values.monitor.caKey (eq $tls "auto") }}
        ca: { secret: { name: {{ $.Values.tlsSecretName | default (include "rotunda.caSecretName" $) }}, key: {{ . }} } }
        {{- end }}
      {{- end }}
      relabelings:
        # The rules in examples/monitoring expect these labels.
        - { targetLabel: job, replacement: rotunda }
        - { targetLabel: release, replacement: {{ .Release.Name | quote }} }
        - { sourceLabels: [__meta_kubernetes_pod_name], targetLabel: instance }
{{- end }}
