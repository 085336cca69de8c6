{{- $name := .Release.Name -}}
{{- $tls := include "rotunda.tls" . -}}
{{- $scheme := ternary "http" "https" (eq $tls "off") -}}
{{- $join := list -}}
{{- range $number := until (int .Values.replicas) -}}
{{- $join = append $join (printf "%s-%d.%s:7500" $name $number $name) -}}
{{- end -}}
{{- /* Other namespaces use longer names. With --reuse-values there may be no clusterDomain. */ -}}
{{- $hosts := list (printf "%s-clients" $name) -}}
{{- range $ending := list "" ".svc" (printf ".svc.%s" (default "cluster.local" .Values.clusterDomain)) -}}
{{- range $host := list (printf "%s-clients" $name) (printf "$(POD).%s" $name) -}}
{{- $hosts = append $hosts (printf "%s.%s%s" $host $.Release.Namespace $ending) -}}
{{- end -}}
{{- end -}}
{{- $grownIn := .Release.Revision -}}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace $name -}}
{{- $running := int .spec.replicas -}}
{{- $listed := dig "data" "join" "" (lookup "v1" "ConfigMap" $.Release.Namespace $name) -}}
{{- /* The number that Helm last applied. It knows nothing of `kubectl scale`. */ -}}
{{- $applied := ternary (len (splitList "," $listed)) $running (ne $listed "") -}}
{{- if le (int $.Values.replicas) $applied -}}
{{- $grownIn = int (default (sub $.Release.Revision 1) (dig "metadata" "annotations" "rotunda/grown-in-revision" "" .)) -}}
{{- end -}}
{{- /* Fewer replicas stop members, so they must not be the side effect of another change. */ -}}
{{- if lt (int $.Values.replicas) $running -}}
{{- /* `helm upgrade --set image=…` forgets all earlier values. */ -}}
{{- $image := (first .spec.template.spec.containers).image -}}
{{- if ne $.Values.image $image -}}
{{- fail (printf "This upgrade changes the image, and also lowers replicas from %d to %d. To keep your values, add --reset-then-reuse-values --set replicas=%[1]d. To remove nodes, lower replicas first, with image=%[3]s." $running (int $.Values.replicas) $image) -}}
{{- end -}}
{{- /* Helm reuses the values of the last revision that succeeded. It prunes any other, but never that one. */ -}}
{{- $isKnown := false -}}
{{- range untilStep $grownIn $.Release.Revision 1 -}}
{{- $revision := lookup "v1" "Secret" $.Release.Namespace (printf "sh.helm.release.v1.%s.v%d" $name .) -}}
{{- $isKnown = or $isKnown (eq (dig "metadata" "labels" "status" "" $revision) "deployed") -}}
{{- end -}}
{{- /* The permit names a revision, because Helm keeps values for later upgrades. */ -}}
{{- if and (or (not $isKnown) (lt $applied $running)) (ne (int $.Values.shrinkInRevision) $.Release.Revision) -}}
{{- fail (printf "This upgrade lowers replicas from %d to %d, perhaps only because Helm does not reuse their number: the pods were added by a failed revision or by kubectl. To keep them, add --set replicas=%[1]d. To remove nodes, let them leave, and add --set shrinkInRevision=%[3]d." $running (int $.Values.replicas) $.Release.Revision) -}}
{{- end -}}
{{- end -}}
{{- end -}}
# A pod reads the list when it starts. It is kept out of the pods' template, so that scaling restarts none.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  labels: { app: {{ $name }} }
data:
  join: {{ join "," $join | quote }}
  # For the check of the next upgrade.
  tls: {{ $tls | quote }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: { app: {{ $name }} }
  # For the check of the next upgrade.
  annotations: { rotunda/grown-in-revision: '{{ $grownIn }}' }
spec:
  serviceName: {{ $name }}
  replicas: {{ .Values.replicas }}
  # A new cluster begins when all its nodes are there.
  podManagementPolicy: Parallel
  selector:
    matchLabels: { app: {{ $name }} }
  template:
    metadata:
      labels: { app: {{ $name }} }
      {{- if not .Values.requireAuth }}
      # Scrapers that use these annotations have no token.
      annotations: { prometheus.io/scrape: 'true', prometheus.io/port: '7400', prometheus.io/scheme: {{ $scheme }} }
      {{- end }}
    spec:
      terminationGracePeriodSeconds: {{ add .Values.drainSeconds 35 }}
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext: {{- include "rotunda.podSecurity" . | nindent 8 }}
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: DoNotSchedule
          # Otherwise a tainted machine, such as a control plane, counts as empty, and no other may take a second pod.
          nodeTaintsPolicy: Honor
          labelSelector: { matchLabels: { app: {{ $name }} } }
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          nodeTaintsPolicy: Honor
          labelSelector: { matchLabels: { app: {{ $name }} } }
      containers:
        - name: rotunda
          image: {{ .Values.image | quote }}
          imagePullPolicy: {{ .Values.pullPolicy }}
          args:
            - start
            - --name=$(POD)
            - --data=/data
            - --listen=0.0.0.0:7400
            - --peer-listen=0.0.0.0:7500
            - --advertise=$(POD).{{ $name }}:7400
            - --peer-advertise=$(POD).{{ $name }}:7500
            - --join=$(JOIN)
            - --secret-file=/etc/rotunda/secret
            - --allow-host={{ join "," (concat $hosts .Values.allowHosts) }}
            - --drain={{ .Values.drainSeconds }}
            {{- if eq $tls "auto" }}
            # The certificate names the pod and the hosts of --allow-host.
            - --tls=auto
            - --tls-ca=/etc/rotunda-tls/tls.crt
            - --tls-ca-key=/etc/rotunda-tls/tls.key
            {{- else if eq $tls "own" }}
            - --tls-cert=/etc/rotunda-tls/tls.crt
            - --tls-key=/etc/rotunda-tls/tls.key
            {{- end }}
            {{- if .Values.requireAuth }}
            - --require-auth
            {{- end }}
            {{- range .Values.flags }}
            - {{ . | quote }}
            {{- end }}
          env:
            - name: POD
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: JOIN
              valueFrom: { configMapKeyRef: { name: {{ $name }}, key: join } }
            {{- if eq $tls "auto" }}
            # For commands that are run in the pod.
            - { name: ROTUNDA_URL, value: 'https://localhost:7400' }
            - { name: ROTUNDA_CA, value: /etc/rotunda-tls/tls.crt }
            {{- end }}
            {{- if eq (toString .Values.requireAuth) "false" }}
            # A variable, so that --require-auth in `flags` can override it.
            - { name: ROTUNDA_REQUIRE_AUTH, value: 'false' }
            {{- end }}
            {{- if .Values.zones }}
            - name: ROTUNDA_ZONE
              valueFrom: { fieldRef: { fieldPath: "metadata.labels['topology.kubernetes.io/zone']" } }
            {{- end }}
          ports:
            - { name: http, containerPort: 7400 }
            - { name: peers, containerPort: 7500 }
          # Upgrades and the disruption budget wait for this. It also fails on a node that is empty or sick, or lacks a link.
          readinessProbe:
            httpGet: { path: '/health/settled?probe=readiness', port: http, scheme: {{ upper $scheme }} }
            periodSeconds: 2
            failureThreshold: 3
            successThreshold: 1
            timeoutSeconds: 3
          livenessProbe:
            httpGet: { path: /health/live, port: http, scheme: {{ upper $scheme }} }
            periodSeconds: 10
            timeoutSeconds: 3
            failureThreshold: 6
          resources: {{- toYaml .Values.resources | nindent 12 }}
          securityContext: { allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: { drop: [ALL] } }
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: secret, mountPath: /etc/rotunda, readOnly: true }
            {{- if ne $tls "off" }}
            - { name: tls, mountPath: /etc/rotunda-tls, readOnly: true }
            {{- end }}
            - { name: tmp, mountPath: /tmp }
      volumes:
        - name: secret
          secret: { secretName: {{ .Values.secretName }}, defaultMode: 0440 }
        {{- if ne $tls "off" }}
        - name: tls
          secret: { secretName: {{ .Values.tlsSecretName | default (include "rotunda.caSecretName" .) }}, defaultMode: 0440 }
        {{- end }}
        - name: tmp
          emptyDir: {}
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ . }}
        {{- end }}
        resources: { requests: { storage: {{ .Values.storage.size }} } }
