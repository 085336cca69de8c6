{{- /* For every pod: the first one that mounts a volume may decide who can write to it. */ -}}
{{- define "rotunda.podSecurity" -}}
runAsNonRoot: true
runAsUser: 1000
fsGroup: 1000
fsGroupChangePolicy: OnRootMismatch
seccompProfile: { type: RuntimeDefault }
{{- end }}
