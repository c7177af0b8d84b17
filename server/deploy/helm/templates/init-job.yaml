{{- if and .Values.init .Release.IsInstall -}}
# Not a hook: `helm install --wait` runs hooks after the pods are ready, and they are ready only after this job.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "meridian.name" . }}-init
  labels: {{- include "meridian.labels" . | nindent 4 }}
spec:
  # Each attempt waits 30 s for a majority of the nodes, whose volumes may take minutes.
  backoffLimit: 20
  template:
    metadata:
      labels: {{- include "meridian.labels" . | nindent 8 }}
    spec:
      {{- include "meridian.pod" . | nindent 6 }}
      automountServiceAccountToken: false
      restartPolicy: OnFailure
      containers:
        - name: init
          {{- include "meridian.container" . | nindent 10 }}
          args:
            - init
            - --require-majority
            - --host={{ include "meridian.name" . }}-0.{{ include "meridian.peerDomain" . }}:26357
      {{- if .Values.tls.enabled }}
            - --certs-dir=/etc/meridian/certs
          volumeMounts:
            - {name: certificates, mountPath: /etc/meridian/certs, readOnly: true}
      volumes:
        {{- include "meridian.certificatesVolume" . | nindent 8 }}
      {{- end }}
{{- end }}
