{{- $tiers := compact (list .Values.locality.tiers (ternary "zone=$(ZONE)" "" .Values.locality.zoneFromPodLabel)) -}}
{{- /* `helm upgrade --reuse-values` leaves out the values that an earlier chart did not have. */ -}}
{{- $backup := .Values.backup | default dict -}}
{{- $secretFiles := list
  (dict "flag" "encryption-key" "secret" .Values.encryptionKeySecret "file" "key")
  (dict "flag" "backup-s3-config" "secret" $backup.s3ConfigSecret "file" "s3.conf")
  (dict "flag" "backup-key-file" "secret" $backup.keySecret "file" "key") -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "meridian.name" . }}
  labels: {{- include "meridian.nodeLabels" . | nindent 4 }}
spec:
  serviceName: {{ include "meridian.name" . }}-peers
  replicas: {{ .Values.replicas }}
  # No node is ready before a majority runs, so they must start together.
  podManagementPolicy: Parallel
  # Under Parallel a rolling update stops a pod while another is down, whatever the disruption budget says. The update job evicts pods instead.
  updateStrategy:
    {{- if include "meridian.jobSwitchesStrategy" . }}
    type: RollingUpdate
    # Above every pod's number.
    rollingUpdate: {partition: 100000}
    {{- else }}
    type: OnDelete
    # Removes the default that Kubernetes has filled in for earlier charts.
    rollingUpdate: null
    {{- end }}
  # Time for a restarted node's replicas to catch up before the next one stops.
  minReadySeconds: 30
  selector:
    matchLabels: {{- include "meridian.nodeLabels" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "meridian.nodeLabels" . | nindent 8 }}
      annotations: {{ toJson .Values.podAnnotations }}
    spec:
      {{- include "meridian.pod" . | nindent 6 }}
      {{- with .Values.serviceAccountName }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: {{ add .Values.shutdown.delaySeconds .Values.shutdown.drainSeconds 30 }}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {{- include "meridian.nodeLabels" . | nindent 18 }}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: {{ .Values.zoneSpread }}
          labelSelector:
            matchLabels: {{- include "meridian.nodeLabels" . | nindent 14 }}
      containers:
        - name: meridian
          {{- include "meridian.container" . | nindent 10 }}
          args:
            - start
            - --data-dir=/var/lib/meridian/data
            - --listen=0.0.0.0:26257
            - --rpc-listen=0.0.0.0:26357
            - --http=0.0.0.0:8080
            - --advertise=$(POD_NAME).{{ include "meridian.peerDomain" . }}:26357
            - {{ printf "--join=%s" (include "meridian.join" .) | quote }}
            - --shutdown-delay={{ .Values.shutdown.delaySeconds }}s
            - --drain-time={{ .Values.shutdown.drainSeconds }}s
            - {{ ternary "--certs-dir=/etc/meridian/certs" "--insecure" .Values.tls.enabled }}
            {{- if $tiers }}
            - {{ printf "--locality=%s" (join "," $tiers) | quote }}
            {{- end }}
            {{- if .Values.rootPasswordSecret }}
            - --root-password-file=/etc/meridian/root/password
            {{- end }}
            {{- range $secretFiles }}{{ if .secret }}
            - --{{ .flag }}=/etc/meridian/{{ .flag }}/{{ .file }}
            {{- end }}{{ end }}
            {{- if $backup.claimName }}
            - --backup-dir=/var/lib/meridian-backups
            {{- end }}
            {{- range .Values.extraArgs }}
            - {{ quote . }}
            {{- end }}
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            {{- if .Values.locality.zoneFromPodLabel }}
            - name: ZONE
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}
            {{- end }}
            {{- range .Values.extraEnv }}
            - {{ toJson . }}
            {{- end }}
          ports:
            - {name: sql, containerPort: 26257}
            - {name: rpc, containerPort: 26357}
            - {name: http, containerPort: 8080}
          # A large store can take minutes to open.
          startupProbe:
            httpGet: {path: /health/live, port: http}
            periodSeconds: 5
            failureThreshold: 360
          livenessProbe:
            httpGet: {path: /health/live, port: http}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /health/ready, port: http}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 2
          resources: {{ toJson .Values.resources }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/meridian}
            {{- if .Values.tls.enabled }}
            - {name: certificates, mountPath: /etc/meridian/certs, readOnly: true}
            {{- end }}
            {{- if .Values.rootPasswordSecret }}
            - {name: root-password, mountPath: /etc/meridian/root, readOnly: true}
            {{- end }}
            {{- range $secretFiles }}{{ if .secret }}
            - {name: {{ .flag }}, mountPath: /etc/meridian/{{ .flag }}, readOnly: true}
            {{- end }}{{ end }}
            {{- if $backup.claimName }}
            - {name: backups, mountPath: /var/lib/meridian-backups}
            {{- end }}
            {{- range .Values.extraVolumeMounts }}
            - {{ toJson . }}
            {{- end }}
      volumes:
        {{- if .Values.tls.enabled }}
        {{- include "meridian.certificatesVolume" . | nindent 8 }}
        {{- end }}
        {{- if .Values.rootPasswordSecret }}
        - name: root-password
          secret: {secretName: {{ quote .Values.rootPasswordSecret }}, defaultMode: 288}
        {{- end }}
        {{- range $secretFiles }}{{ if .secret }}
        - name: {{ .flag }}
          secret: {secretName: {{ quote .secret }}, defaultMode: 288}
        {{- end }}{{ end }}
        {{- with $backup.claimName }}
        - name: backups
          persistentVolumeClaim: {claimName: {{ quote . }}}
        {{- end }}
        {{- range .Values.extraVolumes }}
        - {{ toJson . }}
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: {storage: {{ quote .Values.storage.size }}}
