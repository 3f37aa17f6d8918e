# The objects are named after the release, written NAME below. The chart creates no passwords, keys or certificates.

image:
  # Required: where you pushed the image of deploy/Dockerfile.
  repository: ""
  # Default: the chart's appVersion. Another version must have the same node protocol.
  tag: ""
  # The names of secrets for a private registry.
  pullSecrets: []

# Before you lower this, run `kvs ring leave` for the last pod.
replicas: 3
# A fixed N,W,R for a new cluster: replicas of each key, write quorum and read quorum. By default the quorum follows the
# pods, and is 3,2,2 from the third.
quorum: ""

safeToStop:
  # How long a stopping pod waits until `kvs ring status` shows `safe to stop  yes`. Then it stops anyway. 0 turns the wait off.
  # The default is a year, because Kubernetes needs a limit.
  podSeconds: 31536000

# A job that restarts all pods together if an upgrade changes the node protocol. It may list pods, and delete those of this release.
restartJob:
  # An image with kubectl. If this is empty, the chart has neither the job nor its role, and you must delete the pods yourself.
  image: registry.k8s.io/kubectl:v1.34.0

# The secret with the entries `cluster.key` and `password`. It is mounted at /etc/kvs. Default: NAME.
secret: ""

# Other flags of `kvs serve`. A value can use $(POD_NAME) and $(POD_IP).
settings:
  log-format: json
  # token-key-file: /etc/kvs/token.key

# Each pod's volume. Kubernetes refuses to change these after the installation.
storage:
  size: 20Gi
  # Default: the cluster's default class.
  className: ""

resources:
  requests: { cpu: "1", memory: 2Gi }
  # The node sizes its caches and buffers to fit.
  limits: { memory: 2Gi }

zones:
  # Tells a joining node its zone, from the pod's label topology.kubernetes.io/zone. Kubernetes sets it from 1.35 on.
  enabled: false
  # Leaves a pod pending if it would make the spread over zones uneven. The machines must have the label.
  requireSpread: false

# Lets clients connect without TLS, so that passwords cross the cluster's network in clear text. Set this or `tls.clients.secret`.
trustedNetwork: false

# Each secret has the entries `tls.crt`, `tls.key` and `ca.crt`.
tls:
  clients:
    # Makes the Redis and HTTP ports accept only TLS.
    secret: ""
    # A name in the certificate that leads to the service, for the jobs and Prometheus. Default: NAME.NAMESPACE.svc.
    serverName: ""
  nodes:
    # Mutual TLS between nodes. The certificate must be valid for the name `kvs`, as a server and as a client.
    # Turning this on or off needs a stop of all pods. Without it, the cluster key encrypts that traffic.
    secret: ""

# Users that a job creates or updates after each installation and upgrade. The fields are the flags of `kvs user add`.
# The job disables a user that you drop from this list.
users: {}
  # game:
  #   access: write          # none, read, write or admin
  #   prefixes: ["game:"]    # default: all keys
  #   home: 1
  #   databases: [1, 2]
  #   rules: [-flushdb]
# The secret that has each user's password under the user's name. Default: NAME-users.
usersSecret: ""

# A ReadWriteMany claim for the archives that HTTP jobs and the console save. Without it, they can't save any.
archiveClaim: ""

backup:
  # Turns scheduled backups on: s3://BUCKET/PREFIX, pipe:COMMAND, or /backups with `claim`.
  to: ""
  every: 1d
  keep: 7
  # Also ships the logs, for restores to any time and for a standby. Not with pipe:.
  continuous: false
  # Default: Amazon S3.
  s3Endpoint: ""
  # A secret whose entries become environment variables, such as AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.
  credentialsSecret: ""
  # A secret with the entry backup.key, from `kvs dump keygen`. It encrypts backups, and decrypts them on a standby.
  # With backup.to or standby.of, `kvs dump` in a pod uses it too. Otherwise, pass --backup-key-file=/backup-key/backup.key.
  keySecret: ""
  # A ReadWriteMany claim that all pods mount at /backups.
  claim: ""

# Makes a new cluster a standby. It reaches the primary's backup with the s3Endpoint, credentialsSecret and claim of `backup`.
# A standby has its primary's users, so `users` applies only after you have promoted it and cleared these values.
standby:
  # The primary's backup.to. The pods become ready once they have loaded a base from there.
  of: ""
  # How far to stay behind, such as 1h.
  delay: ""
  # The primary's ID, if the location has the backups of several clusters.
  cluster: ""
  # The server and the region of the primary's bucket, if they differ from those of `backup`. For other credentials, add
  # KVS_STANDBY_AWS_ACCESS_KEY_ID and KVS_STANDBY_AWS_SECRET_ACCESS_KEY to backup.credentialsSecret.
  s3Endpoint: ""
  s3Region: ""

metrics:
  # Adds a PodMonitor for the Prometheus Operator, and the user `prometheus`, which can read no keys. Put its password
  # into `usersSecret`.
  podMonitor: false
  interval: 15s
  # The labels by which your Prometheus selects monitors.
  labels: {}

serviceAccountName: ""
podAnnotations: {}
nodeSelector: {}
tolerations: []
