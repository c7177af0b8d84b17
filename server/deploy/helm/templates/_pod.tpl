{{- /* What the pods of the nodes and of the jobs have in common. */ -}}
{{- define "meridian.pod" -}}
enableServiceLinks: false
securityContext:
  runAsNonRoot: true
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  seccompProfile: {type: RuntimeDefault}
imagePullSecrets: {{ toJson .Values.image.pullSecrets }}
nodeSelector: {{ toJson .Values.nodeSelector }}
tolerations: {{ toJson .Values.tolerations }}
{{- end -}}

{{- define "meridian.container" -}}
image: {{ include "meridian.image" . | quote }}
command: [/usr/bin/meridian]
{{ include "meridian.containerSecurity" . }}
{{- end -}}

{{- define "meridian.containerSecurity" -}}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end -}}

{{- define "meridian.certificatesVolume" -}}
- name: certificates
  secret:
    defaultMode: 288 # 0440
    {{- if .Values.tls.issuerRef }}
    secretName: {{ include "meridian.name" . }}-node
    items:
      - {key: ca.crt, path: ca.crt}
      - {key: tls.crt, path: node.crt}
      - {key: tls.key, path: node.key}
    {{- else }}
    secretName: {{ required "set tls.secretName or tls.issuerRef, or tls.enabled=false" .Values.tls.secretName | quote }}
    {{- end }}
{{- end -}}
