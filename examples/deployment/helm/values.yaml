# An image of the package: ../Dockerfile makes one.
image: rotunda
pullPolicy: IfNotPresent

# Before you lower it, let the last pod leave. Afterwards delete its volume claim (docs/operate/kubernetes-changes.md#add-and-remove-pods).
replicas: 3
# Permits one upgrade to remove pods that a failed revision or kubectl has added. The chart's refusal names the number.
shrinkInRevision: 0

# A secret with a file of the name `secret`: kubectl create secret generic rotunda --from-file=secret
secretName: rotunda

# Clients need API tokens (docs/operate/tokens.md#api-tokens). With false, anyone who reaches a pod can read and write.
requireAuth: true

# Whether clients use TLS. With false, tokens and data travel unencrypted.
# A new release has TLS. For an upgrade of one without it, and for `helm template`, you must set true or false.
tls:

# A secret with the cluster's CA, as tls.crt and tls.key. Each pod issues its own certificate from it, and renews it.
caSecretName: rotunda-ca

# In place of the CA: a secret with a certificate of your own, as tls.crt and tls.key. cert-manager makes such secrets.
# It names localhost, RELEASE-clients and each pod, as RELEASE-0.RELEASE (docs/operate/kubernetes.md#a-certificate-of-your-own).
tlsSecretName:

storage:
  # To change it later: docs/operate/kubernetes-changes.md#enlarge-the-volumes
  size: 20Gi
  # Default: the cluster's own.
  className:

# Without a memory limit a node sizes itself by the machine. A new node takes a core for each GiB, within its CPU limit.
resources:
  requests: { cpu: 500m, memory: 1Gi }
  limits: { memory: 1Gi }

# Names by which clients call the nodes, besides their own and those of the service.
allowHosts: []
# The end of the service's full name, RELEASE-clients.NAMESPACE.svc.cluster.local.
clusterDomain: cluster.local

# A stopping node keeps serving for this many seconds, until clients are no longer routed to it.
drainSeconds: 10

# Copies of a key are spread over the zones of the machines. Kubernetes tells a pod its zone from 1.35 on (feature gate PodTopologyLabelsAdmission).
# It counts when a pod first joins. Members that exist warn, and keep their zone until `rotunda zone` changes it.
zones: false

# Has the Prometheus Operator ask the nodes for their metrics (a PodMonitor).
monitor:
  enabled: false
  # With requireAuth: a secret with an API token of scope `status` as `token`. docs/operate/kubernetes.md#metrics says how to make it.
  tokenSecretName: rotunda-metrics
  # The labels that your Prometheus selects, such as { release: prometheus }.
  labels: {}
  # With tlsSecretName: the key of the CA certificate in that secret. Empty: a publicly trusted CA.
  caKey: ca.crt

# A CronJob adds a point to a series of backups, in /backups/series on the volume claim RELEASE-backup (docs/operate/backup.md#every-hour).
# RELEASE-restore is the template of a job that restores it (docs/operate/kubernetes-backups.md#restore-in-a-job).
backup:
  enabled: false
  schedule: '0 * * * *'
  # Such as 48h, 7d, 4w or 6mo; m is minutes.
  keep: 7d
  # More flags of `rotunda backup`. Set --force or --adopt for one run only.
  flags: []
  # More flags of `rotunda restore`, such as --bucket=carts. They apply to every restore until you remove them.
  restoreFlags: []
  # The doctor and the alert warn when the last backup is older.
  overdueAfter: 3h
  # With requireAuth: a secret with an API token of scope `admin` as `token`. Make it like that of the monitor.
  tokenSecretName: rotunda-backup
  # With tlsSecretName: the key of the CA certificate in that secret. Empty: a publicly trusted CA.
  caKey: ca.crt
  storage:
    size: 50Gi
    className:
  resources:
    requests: { cpu: 250m, memory: 512Mi }
    limits: { memory: 1Gi }

# More flags of `rotunda start`, such as --cache-bytes=1GiB, or --tls-client-ca=/etc/rotunda-tls/ca.crt (docs/reference/certificates.md#client-certificates).
flags: []
