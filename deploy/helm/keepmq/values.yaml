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
