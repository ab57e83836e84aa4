# Cases for "promtool test rules". In each, the alert must fire for the instance "bad", and none for any other.
rule_files: [../../../deploy/prometheus/alerts.yml]
evaluation_interval: 1m
tests:
  - interval: 1m
    input_series:
      - {series: 'up{job="aureole",instance="good"}', values: 1+0x70}
      - {series: 'up{job="aureole",instance="bad"}', values: 0+0x70}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 70m
        exp_samples: [{labels: '{alertname="AureoleDown",instance="bad"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'aureole_health_ready{job="aureole",instance="good"}', values: 1+0x70}
      - {series: 'aureole_health_ready{job="aureole",instance="bad"}', values: 0+0x70}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 70m
        exp_samples: [{labels: '{alertname="AureoleNotReady",instance="bad"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'aureole_health_problems{job="aureole",instance="good",kind="full"}', values: 0+0x70}
      - {series: 'aureole_health_problems{job="aureole",instance="bad",kind="full"}', values: 1+0x70}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 70m
        exp_samples: [{labels: '{alertname="AureoleProblem",instance="bad"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'aureole_health_tolerated_failures{job="aureole",instance="good"}', values: 1+0x70}
      - {series: 'aureole_cluster_member_up{job="aureole",instance="good",member="a"}', values: 1+0x70}
      - {series: 'aureole_health_tolerated_failures{job="aureole",instance="bad"}', values: 0+0x70}
      - {series: 'aureole_cluster_member_up{job="aureole",instance="bad",member="a"}', values: 1+0x70}
      - {series: 'aureole_health_tolerated_failures{job="aureole",instance="single"}', values: 0+0x70}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 70m
        exp_samples: [{labels: '{alertname="AureoleNoNodeMayFail",instance="bad"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'aureole_health_unprotected_volumes{job="aureole",instance="good",redundancy="single-copy"}', values: 1+0x70}
      - {series: 'aureole_health_unprotected_volumes{job="aureole",instance="bad",redundancy="degraded"}', values: 1+0x70}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 70m
        exp_samples: [{labels: '{alertname="AureoleVolumesDegraded",instance="bad"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'aureole_cluster_member_up{job="aureole",instance="good",member="b"}', values: 1+0x70}
      - {series: 'aureole_cluster_member_up{job="aureole",instance="bad",member="b"}', values: 0+0x70}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 70m
        exp_samples: [{labels: '{alertname="AureoleNodeUnreachable",instance="bad"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'aureole_cluster_has_leader{job="aureole",instance="good",shard="0"}', values: 1+0x70}
      - {series: 'aureole_cluster_has_leader{job="aureole",instance="good",shard="1"}', values: 1+0x70}
      - {series: 'aureole_cluster_has_leader{job="aureole",instance="bad",shard="0"}', values: 1+0x70}
      - {series: 'aureole_cluster_has_leader{job="aureole",instance="bad",shard="1"}', values: 0+0x70}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 70m
        exp_samples: [{labels: '{alertname="AureoleNoLeader",instance="bad"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'aureole_cluster_differing_shards{job="aureole",instance="good"}', values: 0+0x70}
      - {series: 'aureole_cluster_differing_shards{job="aureole",instance="bad"}', values: 1+0x70}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 70m
        exp_samples: [{labels: '{alertname="AureoleStoresDiffer",instance="bad"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'aureole_store_damaged_files{job="aureole",instance="good"}', values: 0+0x70}
      - {series: 'aureole_store_damaged_files{job="aureole",instance="bad"}', values: 1+0x70}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 70m
        exp_samples: [{labels: '{alertname="AureoleStoreDamaged",instance="bad"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'aureole_repair_lost_copies{job="aureole",instance="good"}', values: 0+0x70}
      - {series: 'aureole_repair_unrepairable_copies_total{job="aureole",instance="good"}', values: 3+0x70}
      - {series: 'aureole_repair_lost_copies{job="aureole",instance="bad"}', values: 0+0x70}
      - {series: 'aureole_repair_unrepairable_copies_total{job="aureole",instance="bad"}', values: 3+1x70}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 70m
        exp_samples: [{labels: '{alertname="AureoleReplicasLost",instance="bad"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'aureole_device_state{job="aureole",instance="good",health="healthy"}', values: 1+0x70}
      - {series: 'aureole_device_state{job="aureole",instance="bad",health="missing"}', values: 1+0x70}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 70m
        exp_samples: [{labels: '{alertname="AureoleDeviceUnhealthy",instance="bad"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'aureole_device_free_bytes{job="aureole",instance="good"}', values: 18+0x70}
      - {series: 'aureole_device_disk_bytes{job="aureole",instance="good"}', values: 100+0x70}
      - {series: 'aureole_device_free_bytes{job="aureole",instance="bad"}', values: 17+0x70}
      - {series: 'aureole_device_disk_bytes{job="aureole",instance="bad"}', values: 100+0x70}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 70m
        exp_samples: [{labels: '{alertname="AureoleDeviceAlmostFull",instance="bad"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'aureole_store_free_bytes{job="aureole",instance="good"}', values: 1100000000+0x70}
      - {series: 'aureole_store_free_bytes{job="aureole",instance="bad"}', values: 1000000000+0x70}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 70m
        exp_samples: [{labels: '{alertname="AureoleStoreAlmostFull",instance="bad"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'aureole_health_problems{job="aureole",instance="good",kind="requests"}', values: 0+0x70}
      - {series: 'aureole_health_problems{job="aureole",instance="bad",kind="requests"}', values: 1+0x70}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 70m
        exp_samples: [{labels: '{alertname="AureoleRequestsFail",instance="bad"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'aureole_health_problems{job="aureole",instance="good",kind="job"}', values: 0+0x70}
      - {series: 'aureole_health_problems{job="aureole",instance="bad",kind="job"}', values: 1+0x70}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 70m
        exp_samples: [{labels: '{alertname="AureoleBackgroundWorkFails",instance="bad"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'aureole_audit_lost_records_total{job="aureole",instance="good"}', values: 3+0x70}
      - {series: 'aureole_audit_lost_records_total{job="aureole",instance="bad"}', values: 3+1x70}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 70m
        exp_samples: [{labels: '{alertname="AureoleAuditLosesRecords",instance="bad"}', value: 1}]
