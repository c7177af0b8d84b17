{{- /* Short enough for the suffixes that Kubernetes and this chart add. */ -}}
{{- define "meridian.name" -}}
{{- ternary .Release.Name (printf "%s-meridian" .Release.Name) (contains "meridian" .Release.Name) | trunc 50 | trimSuffix "-" -}}
{{- end -}}

{{- define "meridian.labels" -}}
app.kubernetes.io/name: meridian
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{- define "meridian.nodeLabels" -}}
{{ include "meridian.labels" . }}
app.kubernetes.io/component: node
{{- end -}}

{{- /* Each pod has a name in this domain. */ -}}
{{- define "meridian.peerDomain" -}}
{{ include "meridian.name" . }}-peers.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end -}}

{{- define "meridian.image" -}}
{{ required "image.repository is required" .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
{{- end -}}

{{- /* The first three pods, so that scaling does not change the command line and restart every node. */ -}}
{{- define "meridian.join" -}}
{{- $addresses := list -}}
{{- range $ordinal := until (min 3 .Values.replicas | int) -}}
{{- $addresses = append $addresses (printf "%s-%d.%s:26357" (include "meridian.name" $) $ordinal (include "meridian.peerDomain" $)) -}}
{{- end -}}
{{- concat $addresses .Values.join | join "," -}}
{{- end -}}
