image:
  repository: "" # required: where you pushed the image
  tag: ""        # default: the chart's version
  pullSecrets: []

# The name that devices and browsers use. Required.
domain: ""

# 1 is a single server, and 3 or more a cluster; see docs/guides/kubernetes.md.
replicas: 1

cluster:
  # An existing Secret with the key `secret`, by which the nodes recognise each other. If empty, the chart makes
  # one. Name your own if you deploy the output of `helm template`, which makes a new one every time.
  secret: ""
  # With true, a pod waits rather than make the spread over zones and hosts uneven. Every Kubernetes node then
  # needs the label topology.kubernetes.io/zone.
  strictSpread: false
  # Opens the cluster port only to the nodes and the brokers.
  networkPolicy: true
  # Allows the upgrade to this one revision although a node is not ready. The refusal gives the number.
  repairRevision: 0

# Pods that hold the MQTT connections of a cluster, and store nothing; see docs/guides/brokers.md.
# They get none of `secrets`, `env` and `serviceAccountName`.
brokers:
  replicas: 0
  # Above `replicas`, an autoscaler keeps their number between the two. It needs the metrics server.
  maxReplicas: 0
  # What the autoscaler aims at, in percent of the requests. 0 ignores that resource.
  targetCPU: 70
  targetMemory: 80
  # An existing Secret with the key `secret`, with which brokers join; like `cluster.secret`, but another one.
  secret: ""
  resources:
    requests: {cpu: 500m, memory: 512Mi}
  # Where they run. If empty, the values at the top level apply.
  nodeSelector: {}
  tolerations: []
  # Of the Service RELEASE-mqtt. Those of `service` are not copied, as they may name an address.
  serviceAnnotations: {}

# For the Prometheus Operator.
serviceMonitor:
  enabled: false
  secret: "" # an existing Secret with the keys `token`, from `keepmq monitor create`, and `ca.pem`
  labels: {}

# More keys of keepmq.yaml; `keepmq serve --help` lists them.
config: {}

# Names of Secrets to mount at /etc/keepmq/secrets/NAME, for keys such as tls.key or store.dsn_file.
secrets: []

# Environment variables of the server, as in a pod, such as those of a key service; see docs/guides/keys.md.
env: []

# An existing service account for the server, such as one with an EKS role for the key service.
serviceAccountName: ""

service:
  type: LoadBalancer
  annotations: {}
  mqttPort: 8883
  httpsPort: 8443

storage:
  size: 20Gi
  className: ""

resources:
  requests: {cpu: 250m, memory: 512Mi}

nodeSelector: {}
tolerations: []

# Runs each role in a process of its own; see docs/guides/separate-roles.md. Above, `secrets`, `env`,
# `serviceAccountName`, `storage` and `resources` are then identity's.
roles:
  separate: false
  # With false, create the Secrets RELEASE-link-ROLE yourself, each with the key `secret`.
  # Do that if you deploy the output of `helm template`, which makes new ones every time.
  generateSecrets: true
  broker:
    storage: 20Gi
    resources: {requests: {cpu: 250m, memory: 256Mi}}
  console:
    resources: {requests: {cpu: 50m, memory: 64Mi}}
  history:
    storage: 20Gi
    resources: {requests: {cpu: 100m, memory: 256Mi}}
  backup:
    claim: "" # an existing PersistentVolumeClaim to mount at /backups
    resources: {requests: {cpu: 50m, memory: 64Mi}}
  ca:
    storage: 1Gi
    secrets: [] # like `secrets` above, for ca.pkcs11.pin_file
    resources: {requests: {cpu: 50m, memory: 64Mi}}
