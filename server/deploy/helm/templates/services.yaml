# For clients: ready nodes only.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "meridian.name" . }}
  labels: {{- include "meridian.labels" . | nindent 4 }}
spec:
  type: {{ .Values.service.type }}
  selector: {{- include "meridian.nodeLabels" . | nindent 4 }}
  ports:
    - {name: sql, port: 26257, targetPort: sql}
---
# Gives each node a name. Nodes must find each other before any of them is ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "meridian.name" . }}-peers
  labels: {{- include "meridian.labels" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "meridian.nodeLabels" . | nindent 4 }}
  ports:
    - {name: rpc, port: 26357, targetPort: rpc}
    - {name: http, port: 8080, targetPort: http}
