# Alert rules. Each runbook_url explains the cause and the remedy. Test them with:
#
#   promtool test rules deploy/prometheus/rules_test.yml
groups:
  - name: usher
    rules:
      - alert: UsherDown
        expr: 'up{job=~"usher.*"} == 0'
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 'A node is down'
          description: 'Node {{ $labels.instance }} has not responded to scrapes for a minute. Any other nodes have taken over its partitions.'
          runbook_url: 'https://github.com/usher-audiences/usher/blob/main/docs/operations.md#UsherDown'
      - alert: UsherAllDown
        expr: 'sum by (job) (up{job=~"usher.*"}) == 0'
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: 'All nodes are down'
          description: 'Events are stored while NATS runs, but not evaluated. Partition alerts cannot fire.'
          runbook_url: 'https://github.com/usher-audiences/usher/blob/main/docs/operations.md#UsherAllDown'
      - alert: UsherPartitionWithoutOwner
        expr: 'sum by (job, partition) (usher_partition_owned) == 0'
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: 'A partition has no owner'
          description: 'Partition {{ $labels.partition }} has no owner: its events are stored and will be evaluated late.'
          runbook_url: 'https://github.com/usher-audiences/usher/blob/main/docs/operations.md#UsherPartitionWithoutOwner'
      - alert: UsherPartitionWithTwoOwners
        expr: 'sum by (job, partition) (usher_partition_owned) > 1'
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 'Two nodes run a partition'
          description: 'Partition {{ $labels.partition }} is run by {{ $value }} nodes. This wastes work but duplicates no transition.'
          runbook_url: 'https://github.com/usher-audiences/usher/blob/main/docs/operations.md#UsherPartitionWithTwoOwners'
      - alert: UsherNotReady
        expr: 'usher_ready == 0'
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'A node is not ready'
          description: 'Node {{ $labels.instance }} has not been ready for five minutes.'
          runbook_url: 'https://github.com/usher-audiences/usher/blob/main/docs/operations.md#UsherNotReady'
      - alert: UsherLagging
        expr: 'min_over_time(usher_partition_lag_messages[5m]) > 1000'
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'A partition is lagging'
          description: 'Partition {{ $labels.partition }} on {{ $labels.instance }} has been more than 1,000 messages behind for five minutes: now {{ $value }}.'
          runbook_url: 'https://github.com/usher-audiences/usher/blob/main/docs/operations.md#UsherLagging'
      - alert: UsherSlow
        expr: 'histogram_quantile(0.99, sum by (job, le) (rate(usher_transition_latency_seconds_bucket[5m]))) > 0.5'
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'Transitions are slow'
          description: 'The p99 event-to-transition latency is {{ $value | humanizeDuration }}.'
          runbook_url: 'https://github.com/usher-audiences/usher/blob/main/docs/operations.md#UsherSlow'
      - alert: UsherDeadlinesLate
        expr: 'histogram_quantile(0.99, sum by (job, le) (rate(usher_deadline_lateness_seconds_bucket[5m]))) > 1'
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'Time-based exits are late'
          description: 'The p99 delay after a deadline is {{ $value | humanizeDuration }}.'
          runbook_url: 'https://github.com/usher-audiences/usher/blob/main/docs/operations.md#UsherDeadlinesLate'
      - alert: UsherClock
        expr: 'abs(usher_nats_clock_ahead_seconds) > 1'
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'Clock skew between a node and NATS'
          description: 'The clock of NATS is {{ $value | humanizeDuration }} away from that of {{ $labels.instance }}.'
          runbook_url: 'https://github.com/usher-audiences/usher/blob/main/docs/operations.md#UsherClock'
      - alert: UsherCheckpointOld
        expr: 'usher_partition_checkpoint_age_seconds > 120 and usher_partition_replay_messages > 0'
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'A partition has a stale checkpoint'
          description: 'Partition {{ $labels.partition }} on {{ $labels.instance }} was saved {{ $value | humanizeDuration }} ago and has unsaved changes: a failover would be slow.'
          runbook_url: 'https://github.com/usher-audiences/usher/blob/main/docs/operations.md#UsherCheckpointOld'
      - alert: UsherAlarm
        expr: 'increase(usher_alarms_total{kind!="apply_blocked"}[15m]) > 0'
        labels: {severity: critical}
        annotations:
          summary: 'A partition raised an alarm'
          description: 'Alarm {{ $labels.kind }} on {{ $labels.instance }}. The node log names the partition and the user.'
          runbook_url: 'https://github.com/usher-audiences/usher/blob/main/docs/operations.md#{{ $labels.kind }}'
      - alert: UsherApplyBlocked
        expr: 'usher_alarms_total{kind="apply_blocked"} > 0'
        labels: {severity: warning}
        annotations:
          summary: 'A node did not apply its start-up definitions'
          description: '{{ $labels.instance }} serves the stored definitions instead of its files. Its log names the obstacle.'
          runbook_url: 'https://github.com/usher-audiences/usher/blob/main/docs/operations.md#UsherApplyBlocked'
      - alert: UsherRejecting
        expr: 'sum by (job) (rate(usher_rejected_total{reason!="trait_ignored"}[10m])) > 0.01 * sum by (job) (rate(usher_messages_total[10m]))'
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'Producers are sending invalid messages'
          description: 'More than 1% of messages are rejected. `usher_rejected_total` has the reasons.'
          runbook_url: 'https://github.com/usher-audiences/usher/blob/main/docs/operations.md#UsherRejecting'
      - alert: UsherPartitionRestarting
        expr: 'increase(usher_partition_restarts_total[15m]) > 0'
        labels: {severity: warning}
        annotations:
          summary: 'A partition failed and was restarted'
          description: 'On {{ $labels.instance }}. The node exits after four failures in ten minutes.'
          runbook_url: 'https://github.com/usher-audiences/usher/blob/main/docs/operations.md#UsherPartitionRestarting'
      - alert: UsherFenced
        expr: 'increase(usher_fences_total[15m]) > 0'
        labels: {severity: warning}
        annotations:
          summary: 'A node was fenced'
          description: 'Node {{ $labels.instance }} missed its lease, was evicted and rejoined.'
          runbook_url: 'https://github.com/usher-audiences/usher/blob/main/docs/operations.md#UsherFenced'
      - alert: UsherForced
        expr: 'increase(usher_ownership_gap_seconds_count{cause="forced"}[15m]) > 0'
        labels: {severity: warning}
        annotations:
          summary: 'A partition was taken by force'
          description: 'A node did not hand a partition over within ten seconds.'
          runbook_url: 'https://github.com/usher-audiences/usher/blob/main/docs/operations.md#UsherForced'
      - alert: UsherMembersDisagree
        expr: 'max by (job) (usher_members{state="active"}) - min by (job) (usher_members{state="active"}) > 0'
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 'Nodes disagree about cluster membership'
          description: 'A node cannot read the node records, or has joined another installation.'
          runbook_url: 'https://github.com/usher-audiences/usher/blob/main/docs/operations.md#UsherMembersDisagree'
      - alert: UsherNATSDisconnected
        expr: 'usher_nats_connected == 0'
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: 'A node has no connection to NATS'
          description: 'Node {{ $labels.instance }} can neither read nor publish.'
          runbook_url: 'https://github.com/usher-audiences/usher/blob/main/docs/operations.md#UsherNATSDisconnected'
      - alert: UsherNATSFlapping
        expr: 'increase(usher_nats_reconnects_total[15m]) > 3'
        labels: {severity: warning}
        annotations:
          summary: 'A NATS connection is flapping'
          description: 'Node {{ $labels.instance }} has reconnected {{ $value | humanize }} times in 15 minutes.'
          runbook_url: 'https://github.com/usher-audiences/usher/blob/main/docs/operations.md#UsherNATSFlapping'
      - alert: UsherInDoubt
        expr: 'rate(usher_publish_doubts_total[5m]) > 1'
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'NATS acknowledgements are timing out'
          description: 'Transitions of {{ $labels.instance }} are not acknowledged in time. They are verified and retried.'
          runbook_url: 'https://github.com/usher-audiences/usher/blob/main/docs/operations.md#UsherInDoubt'
      - alert: UsherBuildsDisagree
        expr: 'count by (job) (count by (job, version, commit) (usher_build_info)) > 1'
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: 'Nodes run different builds'
          description: 'Nodes of {{ $value }} builds have run side by side for an hour: an upgrade was not finished.'
          runbook_url: 'https://github.com/usher-audiences/usher/blob/main/docs/operations.md#UsherBuildsDisagree'
      - alert: UsherDestinationFailing
        expr: 'max by (job, destination, kind, audience, state) (usher_destination_state{state=~"blocked|disabled|stopped"}) == 1'
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: 'A destination has stopped sending'
          description: 'Destination {{ $labels.destination }} is {{ $labels.state }}. Its transitions are kept.'
          runbook_url: 'https://github.com/usher-audiences/usher/blob/main/docs/operations.md#UsherDestinationFailing'
      - alert: UsherDestinationLagging
        expr: 'max by (job, destination, kind, audience) (usher_destination_lag_seconds) > 1800
          unless max by (job, destination, kind, audience) (usher_destination_state{state="paused"}) == 1'
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'A destination is behind'
          description: 'A transition has waited over 30 minutes for {{ $labels.destination }}.'
          runbook_url: 'https://github.com/usher-audiences/usher/blob/main/docs/operations.md#UsherDestinationLagging'
      - alert: UsherDeadLetters
        expr: 'max by (job, destination, kind, audience) (usher_destination_dead_letters) > 0'
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'A destination has dead letters'
          description: 'Destination {{ $labels.destination }} has {{ $value }} dead letters.'
          runbook_url: 'https://github.com/usher-audiences/usher/blob/main/docs/operations.md#UsherDeadLetters'
      - alert: UsherSyncFailing
        expr: 'max by (job, sync) (usher_sync_consecutive_failures) > 0'
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: 'A stored sync is failing'
          description: 'Failed runs of sync {{ $labels.sync }} in a row: {{ $value }}. Its traits are going stale.'
          runbook_url: 'https://github.com/usher-audiences/usher/blob/main/docs/operations.md#UsherSyncFailing'
      - alert: UsherSyncStale
        expr: 'time() - max by (job, sync) (usher_sync_stale_timestamp_seconds) > 0'
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'A stored sync is stale'
          description: 'The last success of sync {{ $labels.sync }} is {{ $value | humanizeDuration }} older than its schedule allows.'
          runbook_url: 'https://github.com/usher-audiences/usher/blob/main/docs/operations.md#UsherSyncStale'
