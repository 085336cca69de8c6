{{- /*
Where the pods get their certificates: "auto" (each issues its own from the CA), "own" (tlsSecretName) or "off".
TLS would cut off the clients of a release without it. So unless the operator has chosen, it is turned on only where
the cluster shows that the release is new, or has it already. `helm template` sees no cluster, and cannot tell.
*/ -}}
{{- define "rotunda.tls" -}}
{{- $chosen := ternary "" (toString .Values.tls) (kindIs "invalid" .Values.tls) -}}
{{- if not (has $chosen (list "" "true" "false")) -}}
{{- fail (printf "tls must be true or false, not %s." $chosen) -}}
{{- else if and .Values.tlsSecretName (eq $chosen "false") -}}
{{- fail "tlsSecretName needs TLS, but tls is false. Remove one of the two." -}}
{{- else if .Values.tlsSecretName -}}
own
{{- else if $chosen -}}
{{- ternary "auto" "off" (eq $chosen "true") -}}
{{- else -}}
{{- $running := lookup "v1" "ConfigMap" .Release.Namespace .Release.Name -}}
{{- if eq (dig "data" "tls" "" $running) "auto" -}}
auto
{{- else if or $running .Release.IsUpgrade -}}
{{- fail "This upgrade would turn on TLS with a new CA, and cut off the clients of this release. Nothing was changed. Add --set tls=false to go on without TLS, or keep your tlsSecretName. To turn TLS on, see docs/operate/kubernetes.md#turn-tls-on." -}}
{{- else if lookup "v1" "ConfigMap" .Release.Namespace "" -}}
auto
{{- else -}}
{{- fail "Without a cluster to ask, the chart cannot tell a new release from one whose clients TLS would cut off. Add --set tls=true for a new one, or --set tls=false for one that runs without TLS." -}}
{{- end -}}
{{- end -}}
{{- end }}

{{- /* With --reuse-values there may be no caSecretName. */ -}}
{{- define "rotunda.caSecretName" -}}
{{- default "rotunda-ca" .Values.caSecretName -}}
{{- end }}
