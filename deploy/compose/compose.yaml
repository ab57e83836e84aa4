# One server for S3, IAM and KMS, without real guests. See docs/how-to/install.md.
name: aureole

services:
  aureole:
    image: localhost/aureole:latest # from "docker load"
    pull_policy: never
    restart: unless-stopped
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    stop_grace_period: 30s # requests in flight get 20s
    healthcheck:
      test: [CMD, aureole, cluster, status] # fails until the server has started
      interval: 5s
      start_period: 1m
    environment:
      AUREOLE_DOMAIN: aureole # the name that other containers use
      # To the server, this machine's clients come from Docker's network. Remove this line and turn TLS on before you
      # publish the ports at another address than 127.0.0.1.
      AUREOLE_TRUST_PLAIN_HTTP: "true"
    ports:
      - 127.0.0.1:9000:9000 # the endpoint
      - 127.0.0.1:9001:9001 # health and metrics, without authentication
      - 127.0.0.1:9003:9003 # the web console
    volumes:
      - data:/var/lib/aureole

volumes:
  data:
