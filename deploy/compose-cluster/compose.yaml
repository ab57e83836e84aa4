# Three nodes on one machine, to try a cluster. They share the machine's disk, so they do not protect against its loss.
#
# A plain "docker compose up" does not found the cluster, because an empty volume may also be that of a node which has
# lost its data. The first start takes the steps in docs/how-to/install.md.
name: aureole-cluster

x-node: &node
  image: localhost/aureole:latest # from "docker load"
  pull_policy: never
  restart: unless-stopped
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  stop_grace_period: 30s # requests in flight get 20s
  healthcheck:
    test: [CMD, aureole, cluster, status] # fails until the node has started
    interval: 5s
    start_period: 1m

x-settings: &settings # of all nodes
  AUREOLE_JOIN: ${AUREOLE_JOIN:-} # a token, for the first start of a node
  AUREOLE_DOMAIN: a,b,c # the names that other containers use
  # To a node, this machine's clients come from Docker's network. Remove this line and turn TLS on before you publish
  # the ports at another address than 127.0.0.1.
  AUREOLE_TRUST_PLAIN_HTTP: "true"

services:
  a:
    <<: *node
    environment:
      <<: *settings
      AUREOLE_NODE_NAME: a
      AUREOLE_CLUSTER_ADDRESS: a:9002
    ports: ["127.0.0.1:9000:9000", "127.0.0.1:9001:9001", "127.0.0.1:9003:9003"]
    volumes: ["data-a:/var/lib/aureole"]
  b:
    <<: *node
    environment:
      <<: *settings
      AUREOLE_NODE_NAME: b
      AUREOLE_CLUSTER_ADDRESS: b:9002
    ports: ["127.0.0.1:9010:9000", "127.0.0.1:9011:9001"]
    volumes: ["data-b:/var/lib/aureole"]
  c:
    <<: *node
    environment:
      <<: *settings
      AUREOLE_NODE_NAME: c
      AUREOLE_CLUSTER_ADDRESS: c:9002
    ports: ["127.0.0.1:9020:9000", "127.0.0.1:9021:9001"]
    volumes: ["data-c:/var/lib/aureole"]

volumes:
  data-a:
  data-b:
  data-c:
