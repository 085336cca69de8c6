{{- if .Values.monitor.enabled -}}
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
      {{- if .Values.tlsSecretName }}
      scheme: https
      tlsConfig:
        # Pods are scraped by IP address, which no certificate lists.
        serverName: {{ .Release.Name }}-clients
        {{- with .Values.monitor.caKey }}
        ca: { secret: { name: {{ $.Values.tlsSecretName }}, key: {{ . }} } }
        {{- end }}
      {{- end }}
      relabelings:
        # The rules in examples/monitoring expect these labels.
        - { targetLabel: job, replacement: rotunda }
        - { targetLabel: release, replacement: {{ .Release.Name | quote }} }
        - { sourceLabels: [__meta_kubernetes_pod_name], targetLabel: instance }
{{- end }}
