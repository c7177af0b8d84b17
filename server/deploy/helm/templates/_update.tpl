{{- /*
Not empty while the StatefulSet still has the rolling updates of an earlier chart, and Helm manages it by server-side apply. Such an apply cannot remove
the defaulted field `rollingUpdate`, which OnDelete forbids. So this revision only stops rolling updates, and its job switches to OnDelete.
*/ -}}
{{- define "meridian.jobSwitchesStrategy" -}}
{{- $live := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "meridian.name" .) -}}
{{- if and (not .Values.manualUpdates) (eq (dig "spec" "updateStrategy" "type" "" $live) "RollingUpdate") -}}
{{- range dig "metadata" "managedFields" list $live -}}
{{- if eq .operation "Apply" }}true{{ end -}}
{{- end -}}
{{- end -}}
{{- end -}}
