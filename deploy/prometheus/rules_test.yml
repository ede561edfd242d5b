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
      - {series: 'usher_ready{job="usher", instance="b"}', values: '1x11 stale'}
    alert_rule_test:
      - {alertname: UsherAllDown, eval_time: 110s, exp_alerts: []}
      - alertname: UsherAllDown
        eval_time: 180s
        exp_alerts:
          - exp_labels: {severity: critical, job: usher}
            exp_annotations:
              summary: All nodes are down
              description: Events are stored while NATS runs, but not evaluated. Partition alerts cannot fire.
              runbook_url: https://github.com/usher-audiences/usher/blob/main/docs/reference/alerts.md#UsherAllDown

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
              runbook_url: https://github.com/usher-audiences/usher/blob/main/docs/reference/alerts.md#UsherBuildsDisagree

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
              runbook_url: https://github.com/usher-audiences/usher/blob/main/docs/reference/alerts.md#UsherPartitionWithoutOwner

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
              runbook_url: https://github.com/usher-audiences/usher/blob/main/docs/reference/alerts.md#UsherCheckpointOld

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
              runbook_url: https://github.com/usher-audiences/usher/blob/main/docs/reference/alerts.md#UsherRejecting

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
              runbook_url: https://github.com/usher-audiences/usher/blob/main/docs/reference/alerts.md#log_gap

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
              runbook_url: https://github.com/usher-audiences/usher/blob/main/docs/reference/alerts.md#UsherApplyBlocked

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
              runbook_url: https://github.com/usher-audiences/usher/blob/main/docs/reference/alerts.md#UsherMembersDisagree

  - name: a finding alerts once for all nodes, a brief one does not, and a sync is never critical
    interval: 1m
    input_series:
      - {series: 'usher_doctor_findings{job="usher", instance="a", check="destinations", name="crm", severity="error"}', values: '1x20'}
      - {series: 'usher_doctor_findings{job="usher", instance="b", check="destinations", name="crm", severity="error"}', values: '1x20'}
      - {series: 'usher_doctor_findings{job="usher", instance="a", check="replicas", severity="error"}', values: '_x2 83x3 stale'}
      - {series: 'usher_doctor_findings{job="usher", instance="a", check="syncs", name="plans", severity="error"}', values: '1x20'}
      - {series: 'usher_doctor_findings{job="usher", instance="a", check="storage", severity="warning"}', values: '2x20'}
      - {series: 'usher_doctor_findings{job="usher", instance="a", check="version", severity="note"}', values: '1x20'}
    alert_rule_test:
      - alertname: UsherDoctorError
        eval_time: 5m30s
        exp_alerts:
          - exp_labels: {severity: critical, job: usher, check: destinations, name: crm}
            exp_annotations:
              summary: A health check finds an error
              description: 'Check destinations, crm: `usher doctor` gives the cause and the remedy.'
              runbook_url: https://github.com/usher-audiences/usher/blob/main/docs/reference/alerts.md#UsherDoctorError
      - {alertname: UsherDoctorWarning, eval_time: 14m, exp_alerts: []}
      - alertname: UsherDoctorWarning
        eval_time: 16m
        exp_alerts:
          - exp_labels: {severity: warning, job: usher, check: syncs, name: plans}
            exp_annotations:
              summary: A health check finds a problem
              description: 'Check syncs, plans: `usher doctor` gives the cause and the remedy.'
              runbook_url: https://github.com/usher-audiences/usher/blob/main/docs/reference/alerts.md#UsherDoctorWarning
          - exp_labels: {severity: warning, job: usher, check: storage}
            exp_annotations:
              summary: A health check finds a problem
              description: 'Check storage: `usher doctor` gives the cause and the remedy.'
              runbook_url: https://github.com/usher-audiences/usher/blob/main/docs/reference/alerts.md#UsherDoctorWarning

  - name: a check that hangs, or that a build lacks, is stale
    interval: 1m
    input_series:
      - {series: 'usher_doctor_age_seconds{job="usher", instance="a"}', values: '0+60x20'}
      - {series: 'usher_ready{job="usher", instance="b"}', values: '1x20'}
      - {series: 'usher_ready{job="usher", instance="c"}', values: '1x20'}
      - {series: 'usher_doctor_age_seconds{job="usher", instance="c"}', values: '60x20'}
    alert_rule_test:
      - alertname: UsherDoctorStale
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: warning, job: usher, instance: a}
            exp_annotations:
              summary: A node does not check its health
              description: 'a has no recent result, so faults may go unnoticed.'
              runbook_url: https://github.com/usher-audiences/usher/blob/main/docs/reference/alerts.md#UsherDoctorStale
          - exp_labels: {severity: warning, job: usher, instance: b}
            exp_annotations:
              summary: A node does not check its health
              description: 'b has no recent result, so faults may go unnoticed.'
              runbook_url: https://github.com/usher-audiences/usher/blob/main/docs/reference/alerts.md#UsherDoctorStale

  - name: nodes that leave service discovery are down, beside gateways and another installation
    interval: 1m
    input_series:
      - {series: 'up{job="usher", instance="a"}', values: '1x5 stale'}
      - {series: 'usher_ready{job="usher", instance="a"}', values: '1x5 stale'}
      - {series: 'up{job="usher-gateway", instance="g"}', values: '1x20'}
      - {series: 'usher_ready{job="usher-staging", instance="s"}', values: '1x20'}
    alert_rule_test:
      - {alertname: UsherAllDown, eval_time: 5m, exp_alerts: []}
      - alertname: UsherAllDown
        eval_time: 7m
        exp_alerts:
          - exp_labels: {severity: critical, job: usher}
            exp_annotations:
              summary: All nodes are down
              description: 'Events are stored while NATS runs, but not evaluated. Partition alerts cannot fire.'
              runbook_url: https://github.com/usher-audiences/usher/blob/main/docs/reference/alerts.md#UsherAllDown

  - name: nodes that were never discovered are down
    interval: 1m
    input_series:
      - {series: 'up{job="usher-gateway", instance="g"}', values: '1x5'}
    alert_rule_test:
      - alertname: UsherAllDown
        eval_time: 2m
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: All nodes are down
              description: 'Events are stored while NATS runs, but not evaluated. Partition alerts cannot fire.'
              runbook_url: https://github.com/usher-audiences/usher/blob/main/docs/reference/alerts.md#UsherAllDown

  - name: gateways are not nodes
    interval: 1m
    input_series:
      - {series: 'usher_ready{job="usher", instance="a"}', values: '1x5'}
      - {series: 'up{job="usher-gateway", instance="g"}', values: '0x5'}
    alert_rule_test:
      - {alertname: UsherAllDown, eval_time: 3m, exp_alerts: []}
      - {alertname: UsherDown, eval_time: 3m, exp_alerts: []}
      - alertname: UsherAllGatewaysDown
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: critical, job: usher-gateway}
            exp_annotations:
              summary: All gateways are down
              description: 'Events over HTTP are not accepted.'
              runbook_url: https://github.com/usher-audiences/usher/blob/main/docs/reference/alerts.md#UsherAllGatewaysDown

  - name: the alarm of a new series fires for 15 minutes
    interval: 1m
    input_series:
      - {series: 'usher_alarms_total{job="usher", instance="a", kind="log_tail_lost"}', values: '_x5 1x30'}
    alert_rule_test:
      - alertname: UsherAlarm
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: critical, job: usher, instance: a, kind: log_tail_lost}
            exp_annotations:
              summary: A partition raised an alarm
              description: 'Alarm log_tail_lost on a. The node log names the partition and the user.'
              runbook_url: https://github.com/usher-audiences/usher/blob/main/docs/reference/alerts.md#log_tail_lost
      - {alertname: UsherAlarm, eval_time: 22m, exp_alerts: []}

  - name: an alarm that a restarted node repeats fires again
    interval: 1m
    input_series:
      - {series: 'usher_alarms_total{job="usher", instance="a", kind="log_tail_lost"}', values: '1x60'}
      - {series: 'process_start_time_seconds{job="usher", instance="a"}', values: '0x29 1800x30'}
    alert_rule_test:
      - {alertname: UsherAlarm, eval_time: 29m, exp_alerts: []}
      - alertname: UsherAlarm
        eval_time: 31m
        exp_alerts:
          - exp_labels: {severity: critical, job: usher, instance: a, kind: log_tail_lost}
            exp_annotations:
              summary: A partition raised an alarm
              description: 'Alarm log_tail_lost on a. The node log names the partition and the user.'
              runbook_url: https://github.com/usher-audiences/usher/blob/main/docs/reference/alerts.md#log_tail_lost
      - {alertname: UsherAlarm, eval_time: 46m, exp_alerts: []}

  - name: only the volumes of NATS are watched
    interval: 1m
    input_series:
      - {series: 'kubelet_volume_stats_available_bytes{instance="k", persistentvolumeclaim="nats-js-nats-0"}', values: '2x9'}
      - {series: 'kubelet_volume_stats_capacity_bytes{instance="k", persistentvolumeclaim="nats-js-nats-0"}', values: '100x9'}
      - {series: 'kubelet_volume_stats_available_bytes{instance="k", persistentvolumeclaim="other"}', values: '2x9'}
      - {series: 'kubelet_volume_stats_capacity_bytes{instance="k", persistentvolumeclaim="other"}', values: '100x9'}
    alert_rule_test:
      - alertname: UsherDiskFilling
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: warning, instance: k, persistentvolumeclaim: nats-js-nats-0}
            exp_annotations:
              summary: The disk of a NATS server is nearly full
              description: 'nats-js-nats-0 on k has 2% free.'
              runbook_url: https://github.com/usher-audiences/usher/blob/main/docs/reference/alerts.md#UsherDiskFilling

  - name: a certificate alerts in the last twelfth of its validity, until it is renewed
    interval: 1m
    input_series:
      - {series: 'usher_certificate_remaining_seconds{job="usher", instance="a", flag="tls-cert"}', values: '5184000x9 63072000x9'}
      - {series: 'usher_certificate_validity_seconds{job="usher", instance="a", flag="tls-cert"}', values: '63072000x19'}
      - {series: 'usher_certificate_remaining_seconds{job="usher-gateway", instance="g", flag="https-cert"}', values: '2592000x19'}
      - {series: 'usher_certificate_validity_seconds{job="usher-gateway", instance="g", flag="https-cert"}', values: '7776000x19'}
    alert_rule_test:
      - alertname: UsherCertificateExpiring
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: warning, job: usher, instance: a, flag: tls-cert}
            exp_annotations:
              summary: A TLS certificate expires soon, or has expired
              description: 'The --tls-cert of a has 60d 0h 0m 0s left. After that, new connections fail.'
              runbook_url: https://github.com/usher-audiences/usher/blob/main/docs/reference/alerts.md#UsherCertificateExpiring
      - {alertname: UsherCertificateExpiring, eval_time: 11m, exp_alerts: []}
