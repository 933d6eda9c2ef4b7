# docs/operating/kubernetes.md has the procedures that change these values.

image:
  repository: tikvactors
  # Empty: the chart's appVersion.
  tag: ""
  pullSecrets: []

# The number of pods. Each has a store.
replicas: 3

# To lower replicas, remove the nodes of the last pods (`tkv ctl cluster remove`), and confirm that here: [3, 4].
removedPods: []

# How many pods, counted from the first, bootstrap the cluster and keep PD's state. Later, `tkv ctl member` changes the PD nodes.
pdNodes: 3

tls:
  # A secret with tls.crt, tls.key and ca.crt. The certificate must be valid for servers and clients, and for
  # *.RELEASE.NAMESPACE.svc.cluster.local.
  secretName: ""
  # Permits a cluster without that secret. Every pod that reaches it can then read and change everything.
  allowPlaintext: false

# The volume of each pod. Kubernetes refuses later changes of these values: resize the claims themselves.
storage:
  size: 100Gi
  # Empty: the default class.
  className: ""

# A node derives its caches from the memory limit, which must be at least 1Gi.
resources:
  requests:
    cpu: 2
  limits:
    memory: 8Gi

# The maximum time for which a deleted pod keeps serving, until it is safe to stop.
stopWaitSeconds: 120

# Settings of all nodes, in HOCON. They override those of the chart, except for tikv.store.labels: use `tkv ctl store label`.
# A change restarts the pods one by one. Whoever can read the pods can read these settings.
config: ""

# Further environment variables, such as the credentials for backups to S3 or Azure. Each is as in a pod: {name: AWS_REGION, value: eu-west-1}.
env: []

# An existing service account, which can give the pods an identity in AWS or Azure. Empty: the namespace's default one.
serviceAccountName: ""

# Whether each pod needs a machine of its own.
onePodPerMachine: true
nodeSelector: {}
tolerations: []
podAnnotations: {}
podLabels: {}
clusterDomain: cluster.local
