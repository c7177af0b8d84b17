image:
  # Required: an image built from the package's Containerfile.
  repository: ""
  # Empty: the chart's appVersion.
  tag: ""
  pullSecrets: []

# Three nodes survive the loss of one. Decommission a node before you lower this.
replicas: 3

locality:
  # For instance region=eu-west.
  tiers: ""
  # Adds the tier `zone` from the pod's label topology.kubernetes.io/zone. The label must be there.
  zoneFromPodLabel: false

# DoNotSchedule keeps a pod waiting rather than let zones become uneven. ScheduleAnyway also works on hosts without a zone.
zoneSpread: DoNotSchedule

tls:
  # false runs the nodes with --insecure.
  enabled: true
  # A Secret with ca.crt, node.crt and node.key. Set this or issuerRef.
  secretName: ""
  # An issuer of cert-manager that fills in ca.crt, such as {kind: Issuer, name: meridian-ca}.
  issuerRef: {}

# A Secret whose key `password` becomes root's password if root has none.
rootPasswordSecret: ""

# Founds the cluster when the chart is installed. Set it to false for nodes that join another cluster.
init: true
# Node-to-node addresses of nodes outside this release.
join: []

# After each change a job evicts outdated pods, one at a time and only while all others are ready. true leaves that to you, and creates no Role.
manualUpdates: false
# The image of that job, with bash, curl and jq. Empty: the nodes' image.
updateImage: ""

storage:
  size: 100Gi
  # Empty: the default class.
  className: ""

# A node takes its memory budget and its number of threads from these limits.
resources:
  requests: {cpu: "2", memory: 8Gi}
  limits: {memory: 8Gi}

shutdown:
  # A stopping node reports that it is not ready for this long before it closes its port.
  delaySeconds: 10
  # Then open transactions get this long.
  drainSeconds: 10

service:
  type: ClusterIP

# A Secret whose key `key` encrypts the stores: --encryption-key. Backups then need `backup.keySecret`.
encryptionKeySecret: ""

backup:
  # An existing volume claim that all nodes can mount (ReadWriteMany): --backup-dir.
  claimName: ""
  # A Secret whose key `s3.conf` lists the buckets: --backup-s3-config.
  s3ConfigSecret: ""
  # A Secret whose key `key` encrypts the backups: --backup-key-file.
  keySecret: ""

# An existing service account of the nodes, for instance one with a web identity for S3. Empty: the namespace's default.
serviceAccountName: ""

# More flags of `meridian start`.
extraArgs: []
# More variables, volumes and mounts of the nodes' container, in Kubernetes' own form.
extraEnv: []
extraVolumes: []
extraVolumeMounts: []
podAnnotations: {}
nodeSelector: {}
tolerations: []
clusterDomain: cluster.local
