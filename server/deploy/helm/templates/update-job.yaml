{{- if not .Values.manualUpdates -}}
{{- $name := printf "%s-update" (include "meridian.name" .) -}}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  labels: {{- include "meridian.labels" . | nindent 4 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}
  labels: {{- include "meridian.labels" . | nindent 4 }}
rules:
  - apiGroups: [apps]
    resources: [statefulsets]
    resourceNames: [{{ include "meridian.name" . }}]
    verbs: [get{{ if include "meridian.jobSwitchesStrategy" . }}, patch{{ end }}]
  - {apiGroups: [""], resources: [pods], verbs: [list]}
  - apiGroups: [""]
    resources: [pods/eviction]
    verbs: [create]
    resourceNames:
      {{- range $ordinal := until (max 1 .Values.replicas | int) }}
      - {{ include "meridian.name" $ }}-{{ $ordinal }}
      {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}
  labels: {{- include "meridian.labels" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}, namespace: {{ quote .Release.Namespace }}}
---
# Not a hook: an update may wait for a missing pod for longer than Helm waits for hooks. It is part of the first revision too, for rollbacks to it.
apiVersion: batch/v1
kind: Job
metadata:
  # A job runs once and cannot be changed, so each revision has its own.
  name: {{ $name }}-{{ list .Release.Revision .Chart.Version .Chart.AppVersion .Values | toJson | sha256sum | trunc 5 }}
  labels: {{- include "meridian.labels" . | nindent 4 }}
spec:
  backoffLimit: 20
  template:
    metadata:
      labels: {{- include "meridian.labels" . | nindent 8 }}
    spec:
      {{- include "meridian.pod" . | nindent 6 }}
      serviceAccountName: {{ $name }}
      automountServiceAccountToken: true
      restartPolicy: OnFailure
      containers:
        - name: update
          image: {{ .Values.updateImage | default (include "meridian.image" .) | quote }}
          {{- include "meridian.containerSecurity" . | nindent 10 }}
          command: [bash, -c]
          args:
            {{- /* Kubernetes expands $(NAME) in arguments, and turns $$ into $. */}}
            - {{ .Files.Get "files/update-pods.sh" | replace "$" "$$" | quote }}
            - update-pods.sh
            - {{ include "meridian.name" . }}
            - app.kubernetes.io/name=meridian,app.kubernetes.io/instance={{ .Release.Name }},app.kubernetes.io/component=node
{{- end }}
