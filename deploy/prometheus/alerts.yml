# Alerts for a cluster of TiKvActors. docs/reference/metrics.md explains the metrics.
groups:
  - name: tikv-availability
    rules:
      - alert: TikvProcessDown
        expr: up{job="tikv"} == 0
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "Prometheus cannot reach {{ $labels.instance }}."
          action: "Start the process if it has ended; its log says why it did. Otherwise check the network, and the certificate of Prometheus."

      - alert: TikvPdUnavailable
        expr: absent(pd_tso_role == 1)
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "No node runs PD, so transactions cannot begin."
          action: "Start the PD nodes that are down; PD needs a majority of them. `tkv ctl diagnose` works without PD."

      - alert: TikvRegionsWithoutLeader
        expr: pd_regions_status{type="no-leader-region-count"} > 0
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "{{ $value }} regions have no leader, and serve no requests."
          action: "Start the stores that are down. `tkv ctl region check` names the regions."

      - alert: TikvReplicasWithoutLeader
        expr: tikv_raftstore_leader_missing > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value }} replicas on {{ $labels.node }} know no leader."
          action: "Check that the node reaches the other stores, and that a majority of them runs."

      - alert: TikvLinkFailed
        expr: tikv_node_failed_links > 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.node }} cannot reach {{ $value }} nodes that are running."
          action: "`tkv ctl diagnose` names the links. Check the routes and firewalls between their ends."

      - alert: TikvStoreUnavailable
        expr: pd_cluster_status{type=~"store_disconnected_count|store_down_count"} > 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value }} stores send no heartbeats to PD ({{ $labels.type }})."
          action: "`tkv ctl store list` names them. Start them, or remove those that are permanently lost with `tkv ctl store remove`."

      - alert: TikvMembersUnreachable
        expr: akka_cluster_unreachable_members > 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.node }} cannot reach {{ $value }} members of the Akka cluster."
          action: "`tkv ctl cluster show` names them. Check their processes and the network."

      - alert: TikvRegionsLackReplicas
        expr: pd_regions_status{type="miss-peer-region-count"} > 0
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value }} regions have fewer replicas than they should."
          action: "`tkv ctl store list` says what the repair waits for. Usually a store has to be added."

      - alert: TikvCertificateExpires
        expr: tikv_certificate_expiring == 1
        labels:
          severity: warning
        annotations:
          summary: "The certificate or a CA of node {{ $labels.node }} expires soon."
          action: "`tkv ctl diagnose` says when. Replace its files."

  - name: tikv-storage
    rules:
      - alert: TikvStoreClosed
        expr: tikv_store_open == 0
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "The engines of {{ $labels.node }} are closed."
          action: "Read the reason in the node's log or at /ready, and repair the disk. The store reopens by itself unless its files are damaged."

      - alert: TikvDiskFull
        expr: tikv_store_disk_full == 1
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.node }} refuses writes, because its disk is almost full."
          action: "Free space on the disk, delete data, or add a store."

      - alert: TikvDiskFillsUp
        expr: tikv_store_size_bytes{type="available"} / ignoring (type) tikv_store_size_bytes{type="capacity"} < 0.2
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "Only {{ $value | humanizePercentage }} of the disk of {{ $labels.node }} is available."
          action: "Add a store, enlarge the disk, or delete data."

      - alert: TikvStoreDamaged
        expr: tikv_store_damaged == 1
        labels:
          severity: critical
        annotations:
          summary: "An SST file of {{ $labels.node }} is damaged."
          action: "Check the disk, start a new store, and remove this one with `tkv ctl store remove`."

      - alert: TikvReplicasDiffer
        expr: tikv_pd_inconsistent_regions > 0
        labels:
          severity: critical
        annotations:
          summary: "The replicas of {{ $value }} regions differ."
          action: "`tkv ctl region check` names the regions. Replace the wrong replicas with `tkv ctl region replace-replica`."

      - alert: TikvWritesStall
        expr: rate(tikv_engine_stall_micro_seconds[5m]) > 50000
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Writes to the {{ $labels.db }} engine of {{ $labels.node }} wait for compactions."
          action: "The disk does not keep up. Lower the rate of writes, add a store, or use a faster disk."

      - alert: TikvNodeDegraded
        expr: avg_over_time(tikv_node_degraded{cause!="disk space"}[5m]) > 0.2
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.node }} is much slower than the other nodes. The cause: {{ $labels.cause }}."
          action: "Healthy nodes lead its regions meanwhile. `tkv ctl diagnose` shows the delay, and what to look for."

      - alert: TikvNodeSlow
        expr: avg_over_time(tikv_node_slow[5m]) > 0.5
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.node }} is slow, but keeps its leaders. The cause: {{ $labels.cause }}."
          action: "`tkv ctl diagnose` shows the delay, and what to look for."

  - name: tikv-requests
    rules:
      - alert: TikvRequestsFail
        expr: >-
          sum by (node) (rate(tikv_grpc_msg_fail_total[5m])) / sum by (node) (rate(tikv_requests_total[5m])) > 0.05
          and sum by (node) (rate(tikv_grpc_msg_fail_total[5m])) > 1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value | humanizePercentage }} of the requests to {{ $labels.node }} fail."
          action: "Look at the results in the dashboard. server_is_busy means overload, and not_leader means elections."

      - alert: TikvRequestsSlow
        expr: histogram_quantile(0.99, sum by (le, node) (rate(tikv_grpc_msg_duration_seconds_bucket{type!="kv_pessimistic_lock"}[5m]))) > 1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "One in a hundred requests to {{ $labels.node }} takes more than {{ $value | humanizeDuration }}."
          action: "The node's slow log and the dashboard name the stage in which the time goes."

      - alert: TikvMailboxGrows
        expr: akka_mailbox_messages > 100000
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value }} messages wait for the actor {{ $labels.actor }} of {{ $labels.node }}."
          action: "Check whether the node lacks CPU, or its disk hangs."

      - alert: TikvGcHeldBack
        expr: pd_gc_safepoint_age_seconds > 6 * 3600
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "The GC safe point is {{ $value | humanizeDuration }} old, so old versions pile up."
          action: "`tkv ctl gc` says what holds it back. If tikv.gc.life-time is that long, raise the limit of this rule."

  - name: tikv-backups
    rules:
      - alert: TikvBackupFails
        expr: max by (schedule) (pd_backup_failures) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "The last {{ $value }} attempts of the backup schedule {{ $labels.schedule }} have failed."
          action: "`tkv backup schedule list` says why. Remove the cause on all PD nodes."

      # Also fires for a schedule that has never succeeded.
      - alert: TikvBackupOverdue
        expr: max by (schedule) (pd_backup_age_seconds) and max by (schedule) (pd_backup_overdue) == 1
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "The schedule {{ $labels.schedule }} has made no good backup for {{ $value | humanizeDuration }}."
          action: "`tkv backup schedule list` says whether its backups fail or take too long."

      - alert: TikvLogBackupLags
        expr: max by (task) (pd_log_backup_lag_seconds) > 300
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "Log backup task {{ $labels.task }} is {{ $value | humanizeDuration }} behind."
          action: "`tkv backup log status` says whether it is paused, fails, or what it waits for. Meanwhile old versions pile up."

      - alert: TikvLogBackupFails
        expr: max by (task) (pd_log_backup_failing) == 1
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "Log backup task {{ $labels.task }} cannot write its log or its full backup."
          action: "`tkv backup log status` says why. Remove the cause on all PD nodes."

  # Applications export these gauges, from the meter TiKvActors.Client. docs/coding/jobs.md explains them.
  - name: tikv-queues
    rules:
      - alert: TikvQueueLags
        expr: max by (db_namespace, messaging_destination_name) (tikv_queue_backlog_age_seconds) > 600
        labels:
          severity: warning
        annotations:
          summary: "A job of queue {{ $labels.messaging_destination_name }} has been due for {{ $value | humanizeDuration }}."
          action: "`tkv queue list` says whether it is paused or has no worker. Otherwise its workers are too few, or hang."

      - alert: TikvQueueHasDeadLetters
        expr: max by (db_namespace, messaging_destination_name) (tikv_queue_dead_letters) > 0
        labels:
          severity: warning
        annotations:
          summary: "Queue {{ $labels.messaging_destination_name }} has {{ $value }} dead letters."
          action: "`tkv queue jobs` shows their errors. Remove the cause, and retry or discard them."

  # Applications export this gauge too. docs/coding/persistence.md explains it.
  - name: tikv-projections
    rules:
      - alert: TikvProjectionLags
        expr: max by (db_namespace, tikv_projection_name) (tikv_projection_delay_seconds) > 60
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Projection {{ $labels.tikv_projection_name }} is {{ $value | humanizeDuration }} behind."
          action: "Its health check and the console show an error. Otherwise its handler is too slow."
