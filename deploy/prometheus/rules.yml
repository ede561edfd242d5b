# Alert rules. Each runbook_url explains the cause and the remedy. Test them with:
#
#   promtool test rules deploy/prometheus/rules_test.yml
#
# A job's name starts with "usher". That of separate gateways also ends with "-gateway".
groups:
  - name: usher
    rules:
      - alert: UsherDoctorError
        expr: 'max by (job, check, name) (usher_doctor_findings{severity="error", check!="syncs"})'
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: 'A health check finds an error'
          description: 'Check {{ $labels.check }}{{ with $labels.name }}, {{ . }}{{ end }}: `usher doctor` gives the cause and the remedy.'
          runbook_url: 'https://github.com/usher-audiences/usher/blob/main/docs/reference/alerts.md#UsherDoctorError'
      # A failed sync is retried, and its traits keep their values meanwhile.
      - alert: UsherDoctorWarning
        expr: 'max by (job, check, name) (usher_doctor_findings{severity="warning"} or usher_doctor_findings{severity="error", check="syncs"})'
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: 'A health check finds a problem'
          description: 'Check {{ $labels.check }}{{ with $labels.name }}, {{ . }}{{ end }}: `usher doctor` gives the cause and the remedy.'
          runbook_url: 'https://github.com/usher-audiences/usher/blob/main/docs/reference/alerts.md#UsherDoctorWarning'
      - alert: UsherDoctorStale
        expr: 'usher_doctor_age_seconds > 300 or (usher_ready unless usher_doctor_age_seconds)'
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'A node does not check its health'
          description: '{{ $labels.instance }} has no recent result, so faults may go unnoticed.'
          runbook_url: 'https://github.com/usher-audiences/usher/blob/main/docs/reference/alerts.md#UsherDoctorStale'
      - alert: UsherLeaseExpired
        expr: 'usher_lease_remaining_seconds == 0'
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'A node cannot write to NATS'
          description: '{{ $labels.instance }} has had no lease for a minute: NATS is unreachable, full or without a majority.'
          runbook_url: 'https://github.com/usher-audiences/usher/blob/main/docs/reference/alerts.md#UsherLeaseExpired'
      # NATS does not report free disk space. Adapt the selectors to the volumes of your servers.
      - alert: UsherDiskFilling
        expr: 'node_filesystem_avail_bytes{mountpoint=~".*nats.*"} / node_filesystem_size_bytes < 0.1
          or kubelet_volume_stats_available_bytes{persistentvolumeclaim=~".*nats.*"} / kubelet_volume_stats_capacity_bytes < 0.1'
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'The disk of a NATS server is nearly full'
          description: '{{ $labels.mountpoint }}{{ $labels.persistentvolumeclaim }} on {{ $labels.instance }} has {{ $value | humanizePercentage }} free.'
          runbook_url: 'https://github.com/usher-audiences/usher/blob/main/docs/reference/alerts.md#UsherDiskFilling'
      # As in `usher doctor`: the last 60 days of two years. An automatic renewal happens earlier.
      - alert: UsherCertificateExpiring
        expr: 'usher_certificate_remaining_seconds < usher_certificate_validity_seconds / 12'
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'A TLS certificate expires soon, or has expired'
          description: 'The --{{ $labels.flag }} of {{ $labels.instance }} has {{ $value | humanizeDuration }} left. After that, new connections fail.'
          runbook_url: 'https://github.com/usher-audiences/usher/blob/main/docs/reference/alerts.md#UsherCertificateExpiring'
      - alert: UsherDown
        expr: 'up{job=~"usher.*", job!~".*-gateway"} == 0'
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 'A node is down'
          description: 'Node {{ $labels.instance }} has not responded to scrapes for a minute. Any other nodes have taken over its partitions.'
          runbook_url: 'https://github.com/usher-audiences/usher/blob/main/docs/reference/alerts.md#UsherDown'
      # A target that has left service discovery has no series. After a day, the alert loses its job label.
      - alert: UsherAllDown
        expr: '(group by (job) (up{job=~"usher.*", job!~".*-gateway"} == 0 or last_over_time(usher_ready[1d])) unless on (job) usher_ready)
          or (absent_over_time(usher_ready[1d]) unless on () up{job=~"usher.*", job!~".*-gateway"} == 0)'
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: 'All nodes are down'
          description: 'Events are stored while NATS runs, but not evaluated. Partition alerts cannot fire.'
          runbook_url: 'https://github.com/usher-audiences/usher/blob/main/docs/reference/alerts.md#UsherAllDown'
      - alert: UsherGatewayDown
        expr: 'up{job=~"usher.*-gateway"} == 0'
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 'A gateway is down'
          description: 'Gateway {{ $labels.instance }} has not responded to scrapes for a minute.'
          runbook_url: 'https://github.com/usher-audiences/usher/blob/main/docs/reference/alerts.md#UsherGatewayDown'
      - alert: UsherAllGatewaysDown
        expr: 'group by (job) (last_over_time(up{job=~"usher.*-gateway"}[1d])) unless on (job) up == 1'
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: 'All gateways are down'
          description: 'Events over HTTP are not accepted.'
          runbook_url: 'https://github.com/usher-audiences/usher/blob/main/docs/reference/alerts.md#UsherAllGatewaysDown'
      - alert: UsherPartitionWithoutOwner
        expr: 'sum by (job, partition) (usher_partition_owned) == 0'
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: 'A partition has no owner'
          description: 'Partition {{ $labels.partition }} has no owner: its events are stored and will be evaluated late.'
          runbook_url: 'https://github.com/usher-audiences/usher/blob/main/docs/reference/alerts.md#UsherPartitionWithoutOwner'
      - alert: UsherPartitionWithTwoOwners
        expr: 'sum by (job, partition) (usher_partition_owned) > 1'
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 'Two nodes run a partition'
          description: 'Partition {{ $labels.partition }} is run by {{ $value }} nodes. This wastes work but duplicates no transition.'
          runbook_url: 'https://github.com/usher-audiences/usher/blob/main/docs/reference/alerts.md#UsherPartitionWithTwoOwners'
      - alert: UsherNotReady
        expr: 'usher_ready == 0'
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'A node is not ready'
          description: 'Node {{ $labels.instance }} has not been ready for five minutes.'
          runbook_url: 'https://github.com/usher-audiences/usher/blob/main/docs/reference/alerts.md#UsherNotReady'
      - alert: UsherLagging
        expr: 'min_over_time(usher_partition_lag_messages[5m]) > 1000'
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'A partition is lagging'
          description: 'Partition {{ $labels.partition }} on {{ $labels.instance }} has been more than 1,000 messages behind for five minutes: now {{ $value }}.'
          runbook_url: 'https://github.com/usher-audiences/usher/blob/main/docs/reference/alerts.md#UsherLagging'
      - alert: UsherSlow
        expr: 'histogram_quantile(0.99, sum by (job, le) (rate(usher_transition_latency_seconds_bucket[5m]))) > 0.5'
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'Transitions are slow'
          description: 'The p99 event-to-transition latency is {{ $value | humanizeDuration }}.'
          runbook_url: 'https://github.com/usher-audiences/usher/blob/main/docs/reference/alerts.md#UsherSlow'
      - alert: UsherDeadlinesLate
        expr: 'histogram_quantile(0.99, sum by (job, le) (rate(usher_deadline_lateness_seconds_bucket[5m]))) > 1'
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'Time-based exits are late'
          description: 'The p99 delay after a deadline is {{ $value | humanizeDuration }}.'
          runbook_url: 'https://github.com/usher-audiences/usher/blob/main/docs/reference/alerts.md#UsherDeadlinesLate'
      - alert: UsherClock
        expr: 'abs(usher_nats_clock_ahead_seconds) > 1'
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'Clock skew between a node and NATS'
          description: 'The clock of NATS is {{ $value | humanizeDuration }} away from that of {{ $labels.instance }}.'
          runbook_url: 'https://github.com/usher-audiences/usher/blob/main/docs/reference/alerts.md#UsherClock'
      - alert: UsherCheckpointOld
        expr: 'usher_partition_checkpoint_age_seconds > 120 and usher_partition_replay_messages > 0'
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'A partition has a stale checkpoint'
          description: 'Partition {{ $labels.partition }} on {{ $labels.instance }} was saved {{ $value | humanizeDuration }} ago and has unsaved changes: a failover would be slow.'
          runbook_url: 'https://github.com/usher-audiences/usher/blob/main/docs/reference/alerts.md#UsherCheckpointOld'
      # increase() misses an alarm that precedes the first scrape of a new series or a restarted process.
      - alert: UsherAlarm
        expr: 'increase(usher_alarms_total{kind!~"apply_blocked|secret_unreadable"}[15m]) > 0
          or (usher_alarms_total{kind!~"apply_blocked|secret_unreadable"} > 0 unless
          (last_over_time(usher_alarms_total[1h] offset 15m) unless on (job, instance) time() - process_start_time_seconds < 900))'
        labels: {severity: critical}
        annotations:
          summary: 'A partition raised an alarm'
          description: 'Alarm {{ $labels.kind }} on {{ $labels.instance }}. The node log names the partition and the user.'
          runbook_url: 'https://github.com/usher-audiences/usher/blob/main/docs/reference/alerts.md#{{ $labels.kind }}'
      - alert: UsherApplyBlocked
        expr: 'usher_alarms_total{kind="apply_blocked"} > 0'
        labels: {severity: warning}
        annotations:
          summary: 'A node did not apply its start-up definitions'
          description: '{{ $labels.instance }} serves the stored definitions instead of its files. Its log names the obstacle.'
          runbook_url: 'https://github.com/usher-audiences/usher/blob/main/docs/reference/alerts.md#UsherApplyBlocked'
      - alert: UsherRejecting
        expr: 'sum by (job) (rate(usher_rejected_total{reason!="trait_ignored"}[10m])) > 0.01 * sum by (job) (rate(usher_messages_total[10m]))'
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'Producers are sending invalid messages'
          description: 'More than 1% of messages are rejected. `usher_rejected_total` has the reasons.'
          runbook_url: 'https://github.com/usher-audiences/usher/blob/main/docs/reference/alerts.md#UsherRejecting'
      - alert: UsherPartitionRestarting
        expr: 'increase(usher_partition_restarts_total[15m]) > 0'
        labels: {severity: warning}
        annotations:
          summary: 'A partition failed and was restarted'
          description: 'On {{ $labels.instance }}. The node exits after four failures in ten minutes.'
          runbook_url: 'https://github.com/usher-audiences/usher/blob/main/docs/reference/alerts.md#UsherPartitionRestarting'
      - alert: UsherFenced
        expr: 'increase(usher_fences_total[15m]) > 0'
        labels: {severity: warning}
        annotations:
          summary: 'A node was fenced'
          description: 'Node {{ $labels.instance }} missed its lease, was evicted and rejoined.'
          runbook_url: 'https://github.com/usher-audiences/usher/blob/main/docs/reference/alerts.md#UsherFenced'
      - alert: UsherForced
        expr: 'increase(usher_ownership_gap_seconds_count{cause="forced"}[15m]) > 0'
        labels: {severity: warning}
        annotations:
          summary: 'A partition was taken by force'
          description: 'A node did not hand a partition over within ten seconds.'
          runbook_url: 'https://github.com/usher-audiences/usher/blob/main/docs/reference/alerts.md#UsherForced'
      - alert: UsherMembersDisagree
        expr: 'max by (job) (usher_members{state="active"}) - min by (job) (usher_members{state="active"}) > 0'
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 'Nodes disagree about cluster membership'
          description: 'A node cannot read the node records, or has joined another installation.'
          runbook_url: 'https://github.com/usher-audiences/usher/blob/main/docs/reference/alerts.md#UsherMembersDisagree'
      # A rolling restart of five servers can reconnect a node five times.
      - alert: UsherNATSFlapping
        expr: 'increase(usher_nats_reconnects_total[15m]) > 6'
        labels: {severity: warning}
        annotations:
          summary: 'A NATS connection is flapping'
          description: 'Node {{ $labels.instance }} has reconnected {{ $value | humanize }} times in 15 minutes.'
          runbook_url: 'https://github.com/usher-audiences/usher/blob/main/docs/reference/alerts.md#UsherNATSFlapping'
      - alert: UsherInDoubt
        expr: 'rate(usher_publish_doubts_total[5m]) > 1'
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'NATS acknowledgements are timing out'
          description: 'Transitions of {{ $labels.instance }} are not acknowledged in time. They are verified and retried.'
          runbook_url: 'https://github.com/usher-audiences/usher/blob/main/docs/reference/alerts.md#UsherInDoubt'
      - alert: UsherBuildsDisagree
        expr: 'count by (job) (count by (job, version, commit) (usher_build_info)) > 1'
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: 'Nodes run different builds'
          description: 'Nodes of {{ $value }} builds have run side by side for an hour: an upgrade was not finished.'
          runbook_url: 'https://github.com/usher-audiences/usher/blob/main/docs/reference/alerts.md#UsherBuildsDisagree'
