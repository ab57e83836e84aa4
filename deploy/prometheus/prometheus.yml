# A whole configuration of Prometheus. To use one that you have, copy rule_files and the job into it.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - alerts.yml

scrape_configs:
  - job_name: aureole # the alert AureoleDown needs this name
    static_configs:
      # The admin listener of each node. A name other than localhost must be given to the node by --admin-host.
      - targets: ["127.0.0.1:9001"]
