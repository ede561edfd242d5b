# promtool test rules deploy/prometheus/rules_test.yml
rule_files:
  - rules.yml
evaluation_interval: 10s

tests:
  - name: one node of two that is away is no outage, both are
    interval: 10s
    input_series:
      - {series: 'up{job="usher", instance="a"}', values: '1 1 1 0x20'}
      - {series: 'up{job="usher", instance="b"}', values: '1x11 0x12'}
    alert_rule_test:
      - {alertname: UsherAllDown, eval_time: 110s, exp_alerts: []}
      - alertname: UsherAllDown
        eval_time: 180s
        exp_alerts:
          - exp_labels: {severity: critical, job: usher}
            exp_annotations:
              summary: All nodes are down
              description: Events are stored while NATS runs, but not evaluated. Partition alerts cannot fire.
              runbook_url: https://github.com/usher-audiences/usher/blob/main/docs/operations.md#UsherAllDown

  - name: an upgrade that stays half done
    interval: 1m
    input_series:
      - {series: 'usher_build_info{job="usher", instance="a", version="v1", commit="", evaluation="1"}', values: '1x90'}
      - {series: 'usher_build_info{job="usher", instance="b", version="v2", commit="", evaluation="1"}', values: '_x10 1x80'}
    alert_rule_test:
      - {alertname: UsherBuildsDisagree, eval_time: 65m, exp_alerts: []}
      - alertname: UsherBuildsDisagree
        eval_time: 75m
        exp_alerts:
          - exp_labels: {severity: warning, job: usher}
            exp_annotations:
              summary: Nodes run different builds
              description: "Nodes of 2 builds have run side by side for an hour: an upgrade was not finished."
              runbook_url: https://github.com/usher-audiences/usher/blob/main/docs/operations.md#UsherBuildsDisagree

  - name: a partition that two nodes hand over is without an owner for a moment only
    interval: 10s
    input_series:
      - {series: 'usher_partition_owned{job="usher", instance="a", partition="0"}', values: '1 1 1 0 0 0 0 0 0 0'}
      - {series: 'usher_partition_owned{job="usher", instance="b", partition="0"}', values: '0 0 0 0 1 1 1 1 1 1'}
      - {series: 'usher_partition_owned{job="usher", instance="a", partition="1"}', values: '1 1 1 0 0 0 0 0 0 0'}
      - {series: 'usher_partition_owned{job="usher", instance="b", partition="1"}', values: '0x9'}
    alert_rule_test:
      - alertname: UsherPartitionWithoutOwner
        eval_time: 80s
        exp_alerts:
          - exp_labels: {severity: critical, job: usher, partition: "1"}
            exp_annotations:
              summary: A partition has no owner
              description: "Partition 1 has no owner: its events are stored and will be evaluated late."
              runbook_url: https://github.com/usher-audiences/usher/blob/main/docs/operations.md#UsherPartitionWithoutOwner

  - name: an old checkpoint matters only if there is something to save
    interval: 1m
    input_series:
      - {series: 'usher_partition_checkpoint_age_seconds{job="usher", instance="a", partition="0"}', values: '0+60x20'}
      - {series: 'usher_partition_replay_messages{job="usher", instance="a", partition="0"}', values: '0x20'}
      - {series: 'usher_partition_checkpoint_age_seconds{job="usher", instance="a", partition="1"}', values: '0+60x20'}
      - {series: 'usher_partition_replay_messages{job="usher", instance="a", partition="1"}', values: '0+100x20'}
    alert_rule_test:
      - alertname: UsherCheckpointOld
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: warning, job: usher, instance: a, partition: "1"}
            exp_annotations:
              summary: A partition has a stale checkpoint
              description: "Partition 1 on a was saved 10m 0s ago and has unsaved changes: a failover would be slow."
              runbook_url: https://github.com/usher-audiences/usher/blob/main/docs/operations.md#UsherCheckpointOld

  - name: one bad message in a hundred is too many
    interval: 1m
    input_series:
      - {series: 'usher_messages_total{job="usher", instance="a", partition="0"}', values: '0+1000x40'}
      - {series: 'usher_messages_total{job="usher", instance="b", partition="1"}', values: '0+1000x40'}
      - {series: 'usher_rejected_total{job="usher", instance="a", reason="no_key"}', values: '0+15x20 300+60x20'}
      - {series: 'usher_rejected_total{job="usher", instance="b", reason="no_key"}', values: '0x40'}
    alert_rule_test:
      - {alertname: UsherRejecting, eval_time: 20m, exp_alerts: []}
      - alertname: UsherRejecting
        eval_time: 40m
        exp_alerts:
          - exp_labels: {severity: warning, job: usher}
            exp_annotations:
              summary: Producers are sending invalid messages
              description: More than 1% of messages are rejected. `usher_rejected_total` has the reasons.
              runbook_url: https://github.com/usher-audiences/usher/blob/main/docs/operations.md#UsherRejecting

  - name: the first alarm of a kind is noticed
    interval: 1m
    input_series:
      - {series: 'usher_alarms_total{job="usher", instance="a", kind="log_gap"}', values: '0 0 0 1 1 1'}
      - {series: 'usher_alarms_total{job="usher", instance="a", kind="step_panicked"}', values: '0x5'}
    alert_rule_test:
      - alertname: UsherAlarm
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: critical, job: usher, instance: a, kind: log_gap}
            exp_annotations:
              summary: A partition raised an alarm
              description: Alarm log_gap on a. The node log names the partition and the user.
              runbook_url: https://github.com/usher-audiences/usher/blob/main/docs/operations.md#log_gap

  - name: an alarm from before the first scrape is noticed
    interval: 1m
    input_series:
      - {series: 'usher_alarms_total{job="usher", instance="a", kind="apply_blocked"}', values: '1x30'}
    alert_rule_test:
      - alertname: UsherApplyBlocked
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, job: usher, instance: a, kind: apply_blocked}
            exp_annotations:
              summary: A node did not apply its start-up definitions
              description: a serves the stored definitions instead of its files. Its log names the obstacle.
              runbook_url: https://github.com/usher-audiences/usher/blob/main/docs/operations.md#UsherApplyBlocked

  - name: a node that is cut off sees others than the rest do
    interval: 10s
    input_series:
      - {series: 'usher_members{job="usher", instance="a", state="active"}', values: '3 3 2 2 2 2 2 2 2 2 2 2'}
      - {series: 'usher_members{job="usher", instance="b", state="active"}', values: '3 3 2 2 2 2 2 2 2 2 2 2'}
      - {series: 'usher_members{job="usher", instance="c", state="active"}', values: '3x11'}
      - {series: 'usher_members{job="other", instance="d", state="active"}', values: '1x11'}
    alert_rule_test:
      - alertname: UsherMembersDisagree
        eval_time: 100s
        exp_alerts:
          - exp_labels: {severity: warning, job: usher}
            exp_annotations:
              summary: Nodes disagree about cluster membership
              description: A node cannot read the node records, or has joined another installation.
              runbook_url: https://github.com/usher-audiences/usher/blob/main/docs/operations.md#UsherMembersDisagree

  - name: destinations alert once for all nodes, and a paused one does not lag
    interval: 1m
    input_series:
      - {series: 'usher_destination_state{job="usher", instance="a", destination="crm", kind="stored", audience="cart", state="blocked"}', values: '1x10'}
      - {series: 'usher_destination_state{job="usher", instance="b", destination="crm", kind="stored", audience="cart", state="blocked"}', values: '1x10'}
      - {series: 'usher_destination_state{job="usher", instance="a", destination="crm", kind="stored", audience="cart", state="paused"}', values: '0x10'}
      - {series: 'usher_destination_state{job="usher", instance="a", destination="mail", kind="stored", audience="cart", state="blocked"}', values: '0x10'}
      - {series: 'usher_destination_state{job="usher", instance="a", destination="mail", kind="stored", audience="cart", state="paused"}', values: '1x10'}
      - {series: 'usher_destination_lag_seconds{job="usher", instance="a", destination="crm", kind="stored", audience="cart"}', values: '2000x10'}
      - {series: 'usher_destination_lag_seconds{job="usher", instance="a", destination="mail", kind="stored", audience="cart"}', values: '2000x10'}
      - {series: 'usher_destination_dead_letters{job="usher", instance="a", destination="crm", kind="stored", audience="cart"}', values: '3000x10'}
      - {series: 'usher_destination_dead_letters{job="usher", instance="b", destination="crm", kind="stored", audience="cart"}', values: '3000x10'}
      - {series: 'usher_destination_dead_letters{job="usher", instance="a", destination="mail", kind="stored", audience="cart"}', values: '0x10'}
    alert_rule_test:
      - alertname: UsherDestinationFailing
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: critical, job: usher, destination: crm, kind: stored, audience: cart, state: blocked}
            exp_annotations:
              summary: A destination has stopped sending
              description: Destination crm is blocked. Its transitions are kept.
              runbook_url: https://github.com/usher-audiences/usher/blob/main/docs/operations.md#UsherDestinationFailing
      - alertname: UsherDestinationLagging
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: warning, job: usher, destination: crm, kind: stored, audience: cart}
            exp_annotations:
              summary: A destination is behind
              description: A transition has waited over 30 minutes for crm.
              runbook_url: https://github.com/usher-audiences/usher/blob/main/docs/operations.md#UsherDestinationLagging
      - alertname: UsherDeadLetters
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: warning, job: usher, destination: crm, kind: stored, audience: cart}
            exp_annotations:
              summary: A destination has dead letters
              description: Destination crm has 3000 dead letters.
              runbook_url: https://github.com/usher-audiences/usher/blob/main/docs/operations.md#UsherDeadLetters

  - name: a sync alerts once for all nodes, and not if it recovers
    interval: 1m
    input_series:
      - {series: 'usher_sync_consecutive_failures{job="usher", instance="a", sync="crm", code="failed"}', values: '2x20'}
      - {series: 'usher_sync_consecutive_failures{job="usher", instance="b", sync="crm", code="failed"}', values: '2x20'}
      - {series: 'usher_sync_consecutive_failures{job="usher", instance="a", sync="plans", code="failed"}', values: '1x5 stale'}
      - {series: 'usher_sync_consecutive_failures{job="usher", instance="a", sync="plans"}', values: '_x6 0x14'}
    alert_rule_test:
      - alertname: UsherSyncFailing
        eval_time: 16m
        exp_alerts:
          - exp_labels: {severity: warning, job: usher, sync: crm}
            exp_annotations:
              summary: A stored sync is failing
              description: 'Failed runs of sync crm in a row: 2. Its traits are going stale.'
              runbook_url: https://github.com/usher-audiences/usher/blob/main/docs/operations.md#UsherSyncFailing

  - name: a sync without a recent success alerts, although no run has failed
    interval: 1m
    input_series:
      - {series: 'usher_sync_stale_timestamp_seconds{job="usher", instance="a", sync="crm"}', values: '1800x40'}
      - {series: 'usher_sync_stale_timestamp_seconds{job="usher", instance="b", sync="crm"}', values: '1800x40'}
      - {series: 'usher_sync_stale_timestamp_seconds{job="usher", instance="a", sync="plans"}', values: '1800+60x40'}
    alert_rule_test:
      - {alertname: UsherSyncStale, eval_time: 30m, exp_alerts: []}
      - alertname: UsherSyncStale
        eval_time: 40m
        exp_alerts:
          - exp_labels: {severity: warning, job: usher, sync: crm}
            exp_annotations:
              summary: A stored sync is stale
              description: The last success of sync crm is 10m 0s older than its schedule allows.
              runbook_url: https://github.com/usher-audiences/usher/blob/main/docs/operations.md#UsherSyncStale
