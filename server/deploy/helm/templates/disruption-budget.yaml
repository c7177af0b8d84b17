# A range has three replicas, so any two missing nodes can cost it its majority.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "meridian.name" . }}
  labels: {{- include "meridian.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "meridian.nodeLabels" . | nindent 6 }}
