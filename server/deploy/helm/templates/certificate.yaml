{{- if and .Values.tls.enabled .Values.tls.issuerRef -}}
# Nodes read a renewed certificate without a restart.
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ include "meridian.name" . }}-node
  labels: {{- include "meridian.labels" . | nindent 4 }}
spec:
  secretName: {{ include "meridian.name" . }}-node
  issuerRef: {{ toJson .Values.tls.issuerRef }}
  commonName: node
  uris: ["meridian:node"]
  dnsNames:
    - {{ printf "*.%s" (include "meridian.peerDomain" .) | quote }}
    - {{ include "meridian.name" . }}
    - {{ include "meridian.name" . }}.{{ .Release.Namespace }}.svc
    - {{ include "meridian.name" . }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
    - localhost
  usages: [digital signature, server auth, client auth]
  privateKey: {algorithm: ECDSA, size: 256, encoding: PKCS8, rotationPolicy: Always}
{{- end }}
