{{- /* With --reuse-values Helm takes the defaults of the installed chart, and that of 0.2.0 has no `backup`. */ -}}
{{- if (.Values.backup).enabled }}
{{- range list "schedule" "keep" "overdueAfter" "storage" -}}
{{- if not (hasKey $.Values.backup .) -}}
{{- fail (printf "backup.%s is not set. Use --reset-then-reuse-values: --reuse-values leaves out the defaults of a newer chart." .) -}}
{{- end -}}
{{- end -}}
{{- $name := printf "%s-backup" .Release.Name -}}
{{- $tls := include "rotunda.tls" . -}}
{{- $scheme := ternary "http" "https" (eq $tls "off") -}}
{{- $caKey := ternary "tls.crt" .Values.backup.caKey (eq $tls "auto") -}}
{{- $hasCa := and (ne $tls "off") $caKey -}}
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ $name }}
  labels: { app: {{ $name }} }
  # The backups outlive the release.
  annotations: { helm.sh/resource-policy: keep }
spec:
  accessModes: [ReadWriteOnce]
  {{- with .Values.backup.storage.className }}
  storageClassName: {{ . }}
  {{- end }}
  resources: { requests: { storage: {{ .Values.backup.storage.size }} } }
---
# Most storage classes bind a claim only when a pod uses it, so `helm --wait` would wait for the first backup. This job
# mounts the claim and exits. A job cannot be changed, so its name changes with its pod.
{{- $pod := include "rotunda.claimPod" . }}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-{{ sha256sum $pod | trunc 8 }}
  labels: { app: {{ $name }} }
spec:
  template: {{- $pod | nindent 4 }}
{{- range $command := list "backup" "restore" }}
{{- $isBackup := eq $command "backup" }}
{{- with $ }}
---
apiVersion: batch/v1
kind: CronJob
metadata:
  # The name of a CronJob has at most 52 characters.
  name: {{ printf "%s-%s" .Release.Name $command | trunc 52 }}
  labels: { app: {{ $name }} }
spec:
  {{- if $isBackup }}
  schedule: {{ .Values.backup.schedule | quote }}
  {{- else }}
  # Only a template for `kubectl create job --from`. Even if it is resumed, 31 February never comes.
  suspend: true
  schedule: '0 0 31 2 *'
  {{- end }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      # The next run is the retry.
      backoffLimit: 0
      template:
        metadata:
          # Not the label of the nodes, by which the services and the disruption budget select.
          labels: { app: {{ $name }} }
        spec:
          restartPolicy: Never
          automountServiceAccountToken: false
          enableServiceLinks: false
          securityContext: {{- include "rotunda.podSecurity" . | nindent 12 }}
          containers:
            - name: {{ $command }}
              image: {{ .Values.image | quote }}
              imagePullPolicy: {{ .Values.pullPolicy }}
              args:
                - {{ $command }}
                - /backups/series
                {{- if $isBackup }}
                - --series
                - --keep={{ .Values.backup.keep }}
                {{- end }}
                - --overdue-after={{ .Values.backup.overdueAfter }}
                - --url={{ $scheme }}://{{ .Release.Name }}-clients:7400
                {{- if .Values.requireAuth }}
                - --token-file=/etc/rotunda-token/token
                {{- end }}
                {{- if $hasCa }}
                - --ca=/etc/rotunda-tls/ca.crt
                {{- end }}
                {{- range ternary .Values.backup.flags .Values.backup.restoreFlags $isBackup }}
                - {{ . | quote }}
                {{- end }}
              resources: {{- toYaml .Values.backup.resources | nindent 16 }}
              securityContext: { allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: { drop: [ALL] } }
              volumeMounts:
                - { name: backups, mountPath: /backups }
                - { name: tmp, mountPath: /tmp }
                {{- if .Values.requireAuth }}
                - { name: token, mountPath: /etc/rotunda-token, readOnly: true }
                {{- end }}
                {{- if $hasCa }}
                - { name: tls, mountPath: /etc/rotunda-tls, readOnly: true }
                {{- end }}
          volumes:
            - name: backups
              persistentVolumeClaim: { claimName: {{ $name }} }
            - name: tmp
              emptyDir: {}
            {{- if .Values.requireAuth }}
            - name: token
              secret: { secretName: {{ .Values.backup.tokenSecretName }}, defaultMode: 0440 }
            {{- end }}
            {{- if $hasCa }}
            - name: tls
              # Only the certificate: a job gets no private key.
              secret: { secretName: {{ .Values.tlsSecretName | default (include "rotunda.caSecretName" .) }}, items: [{ key: {{ $caKey }}, path: ca.crt }] }
            {{- end }}
{{- end }}
{{- end }}
{{- end }}

{{- define "rotunda.claimPod" -}}
metadata:
  labels: { app: {{ .Release.Name }}-backup }
spec:
  restartPolicy: Never
  automountServiceAccountToken: false
  enableServiceLinks: false
  securityContext: {{- include "rotunda.podSecurity" . | nindent 4 }}
  containers:
    - name: bind
      image: {{ .Values.image | quote }}
      imagePullPolicy: {{ .Values.pullPolicy }}
      args: [--version]
      # As for a backup, so that the volume is made where a backup can run.
      resources: {{- toYaml .Values.backup.resources | nindent 8 }}
      securityContext: { allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: { drop: [ALL] } }
      volumeMounts:
        - { name: backups, mountPath: /backups }
  volumes:
    - name: backups
      persistentVolumeClaim: { claimName: {{ .Release.Name }}-backup }
{{- end }}
