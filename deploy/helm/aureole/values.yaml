# The first start takes the steps in docs/how-to/install.md. The number of nodes is no value: each node joins with a
# token of its own, and "kubectl scale" adds it.

image:
  repository: localhost/aureole
  tag: "" # the chart's appVersion if empty
  pullSecrets: [] # such as [{name: registry}]

storage: # of each node; cannot be changed by an upgrade
  size: 100Gi
  className: "" # the default class if empty

# Settings of the server, by the names of their flags. See docs/reference/settings.md.
settings:
  log-format: json
  # Passwords and the operator's actions cross the pods' network without TLS. Behind an Ingress that ends TLS, turn
  # this off and set trusted-proxy.
  trust-plain-http: true

# The name of a Secret with further settings as variables, such as AUREOLE_SMTP_PASSWORD.
settingsSecret: ""

resources:
  requests: {cpu: 500m, memory: 2Gi}
  limits: {memory: 2Gi}

# One node on each machine. Turn this off only for a trial.
antiAffinity: true

clusterDomain: cluster.local

# Selects the namespaces that may read health and metrics, which need no authentication. Empty selects all.
metricsNamespaces: {}

# Renders only the job that founds the cluster. Use it once, with "helm template", and never keep it in your values.
init: false
