# Alert rules for Prometheus. See docs/how-to/monitor.md.
# In the copy of this file that comes with a release, each runbook_url leads to the published site.
groups:
  - name: aureole
    rules:
      - alert: AureoleDown
        expr: up{job="aureole"} == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} does not respond to Prometheus."
          description: Start the server, or read its log. If scrapes get HTTP 421, add the host name to --admin-host.
          runbook_url: "docs/problems/process.md"

      - alert: AureoleNotReady
        expr: aureole_health_ready == 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot serve requests."
          description: Check /readyz or run "aureole cluster status" for the reasons.
          runbook_url: "docs/problems/README.md"

      - alert: AureoleProblem
        expr: aureole_health_problems{kind!~"requests|job|queue"} > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} reports a problem of kind {{ $labels.kind }}."
          description: '"aureole cluster status" lists each problem with its remedy.'
          runbook_url: "docs/problems/{{ $labels.kind }}.md"

      # Only in a cluster: a single server has no aureole_cluster_member_up.
      - alert: AureoleNoNodeMayFail
        expr: aureole_health_tolerated_failures == 0 and on (job, instance) aureole_cluster_member_up
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The cluster of {{ $labels.instance }} would not survive the loss of a node."
          description: Do not stop any node. Run "aureole cluster status" to see why redundancy is reduced.
          runbook_url: "docs/problems/README.md"

      - alert: AureoleVolumesDegraded
        expr: aureole_health_unprotected_volumes{redundancy="degraded"} > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "Mirrored volumes in the cluster of {{ $labels.instance }} have only one good copy."
          description: Do not stop any host. "aureole admin volume unprotected" lists the volumes.
          runbook_url: "docs/problems/instance.md"

      - alert: AureoleNodeUnreachable
        expr: aureole_cluster_member_up == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot reach the node {{ $labels.member }}."
          description: Start that node, or check the network. If it is permanently lost, run "aureole cluster remove --force".
          runbook_url: "docs/problems/unreachable.md"

      - alert: AureoleNoLeader
        expr: min by (job, instance) (aureole_cluster_has_leader) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} sees a metadata shard without a Raft leader."
          description: Check that a majority of the nodes are running and can reach each other.
          runbook_url: "docs/problems/leader.md"

      - alert: AureoleStoresDiffer
        expr: aureole_cluster_differing_shards > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has found inconsistent metadata replicas."
          description: Make a backup, check the disks and the memory, and run "aureole admin scrub".
          runbook_url: "docs/problems/store.md"

      - alert: AureoleStoreDamaged
        expr: aureole_store_damaged_files > 0
        labels: {severity: critical}
        annotations:
          summary: "The metadata store on {{ $labels.instance }} has corrupt files."
          description: Check the disk. On a standalone server, stop the server and run "aureole repair".
          runbook_url: "docs/problems/store.md"

      - alert: AureoleReplicasLost
        expr: aureole_repair_lost_copies > 0 or increase(aureole_repair_unrepairable_copies_total[1h]) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has corrupt object data with no healthy replica."
          description: Run "aureole admin scrub", and restore the objects from a backup.
          runbook_url: "docs/problems/loss.md"

      - alert: AureoleDeviceUnhealthy
        expr: aureole_device_state{health!="healthy"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The device {{ $labels.path }} of {{ $labels.instance }} is {{ $labels.health }}."
          description: Mount or replace the disk. "aureole ring" shows the devices.
          runbook_url: "docs/problems/device.md"

      - alert: AureoleDeviceAlmostFull
        expr: aureole_device_free_bytes / (aureole_device_free_bytes + aureole_device_disk_bytes) < 0.15
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The device {{ $labels.path }} of {{ $labels.instance }} has less than 15% free."
          description: Add a disk with "aureole ring add", or delete objects and run "aureole admin compact".
          runbook_url: "docs/problems/nearly_full.md"

      - alert: AureoleStoreAlmostFull
        expr: aureole_store_free_bytes < 1024 * 1024 * 1024
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The metadata store on {{ $labels.instance }} has less than 1 GiB free."
          description: Free space on the metadata disks. Writes stop at 128 MiB.
          runbook_url: "docs/problems/full.md"

      # Unlike the counters of 5xx and of failed jobs, these problems leave out what tenants cause themselves.
      - alert: AureoleRequestsFail
        expr: aureole_health_problems{kind="requests"} > 0
        for: 3m
        labels: {severity: critical}
        annotations:
          summary: "Requests keep failing or hanging in the region of {{ $labels.instance }}."
          description: '"aureole status" shows the nodes, the operations and the cause.'
          runbook_url: "docs/problems/requests.md"

      - alert: AureoleBackgroundWorkFails
        expr: aureole_health_problems{kind=~"job|queue"} > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Background jobs are failing or delayed in the region of {{ $labels.instance }}."
          description: '"aureole status" shows the node, the job and the cause.'
          runbook_url: "docs/problems/{{ $labels.kind }}.md"

      - alert: AureoleAuditLosesRecords
        expr: increase(aureole_audit_lost_records_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "The audit log on {{ $labels.instance }} has lost records ({{ $labels.reason }})."
          description: Check the free space and --audit-bucket, or raise --audit-size.
          runbook_url: "docs/problems/audit.md"
