image:
  repository: "" # required: where you pushed the image
  tag: ""        # default: the chart's version
  pullSecrets: []

# The name that devices and browsers use. Required.
domain: ""

# More keys of keepmq.yaml; `keepmq serve --help` lists them.
config: {}

# Names of Secrets to mount at /etc/keepmq/secrets/NAME, for keys such as tls.key or store.dsn_file.
secrets: []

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

# Runs each role in a process of its own; see docs/roles.md. Above, `secrets`, `storage` and
# `resources` are then identity's.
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
