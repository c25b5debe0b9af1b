# Run with: promtool test rules alerts_test.yml
# Series have one value a minute. Cluster "b" comes close to each condition, but has no alert.
rule_files:
  - alerts.yml

tests:
  - name: no member serves, or none answers; one that serves is enough
    interval: 1m
    input_series:
      - series: up{cluster="a",instance="a1",job="replog"}
        values: 1x30
      - series: replog_serving{cluster="a",instance="a1"}
        values: 0x30
      - series: up{cluster="b",instance="b1",job="replog"}
        values: 1x30
      - series: replog_serving{cluster="b",instance="b1"}
        values: 1x30
      - series: replog_serving{cluster="b",instance="b2"}
        values: 0x30
      - series: up{cluster="c",instance="c1",job="replog"}
        values: 0x30
    alert_rule_test:
      - {alertname: ReplogNoLeader, eval_time: 0m, exp_alerts: []}
      - alertname: ReplogNoLeader
        eval_time: 1m
        exp_alerts:
          - exp_labels: {cluster: a, severity: critical}
            exp_annotations:
              summary: No member reports a leader, so appends probably fail.
              runbook: docs/operate/runbooks.md#there-is-no-leader
          - exp_labels: {cluster: c, severity: critical}
            exp_annotations:
              summary: No member reports a leader, so appends probably fail.
              runbook: docs/operate/runbooks.md#there-is-no-leader

  - name: a target is down; other jobs do not count
    interval: 1m
    input_series:
      - series: up{cluster="a",instance="a1",job="replog"}
        values: 0x30
      - series: up{cluster="b",instance="b1",job="node"}
        values: 0x30
    alert_rule_test:
      - {alertname: ReplogScrapeFailing, eval_time: 4m, exp_alerts: []}
      - alertname: ReplogScrapeFailing
        eval_time: 5m
        exp_alerts:
          - exp_labels: {cluster: a, instance: a1, job: replog, severity: warning}
            exp_annotations:
              summary: Prometheus cannot read the metrics of a1.
              runbook: docs/operate/runbooks.md#prometheus-cannot-reach-a-member

  - name: a member stays away while the leader changes
    interval: 1m
    input_series:
      - series: replog_peer_online{cluster="a",instance="a1",peer="2"}
        values: 0 0 0 stale
      - series: replog_peer_online{cluster="a",instance="a3",peer="2"}
        values: _ _ _ 0x30
      - series: replog_peer_online{cluster="b",instance="b1",peer="2"}
        values: 1x30
    alert_rule_test:
      - {alertname: ReplogMemberAway, eval_time: 4m, exp_alerts: []}
      - alertname: ReplogMemberAway
        eval_time: 5m
        exp_alerts:
          - exp_labels: {cluster: a, peer: "2", severity: warning}
            exp_annotations:
              summary: Member 2 does not answer the leader.
              runbook: docs/operate/runbooks.md#one-machine-is-down

  - name: one member does not serve; a cluster without a leader has another alert
    interval: 1m
    input_series:
      - series: replog_serving{cluster="a",instance="a1"}
        values: 0x30
      - series: replog_serving{cluster="a",instance="a2"}
        values: 1x30
      - series: replog_serving{cluster="b",instance="b1"}
        values: 0x30
    alert_rule_test:
      - {alertname: ReplogMemberNotServing, eval_time: 4m, exp_alerts: []}
      - alertname: ReplogMemberNotServing
        eval_time: 5m
        exp_alerts:
          - exp_labels: {cluster: a, instance: a1, severity: warning}
            exp_annotations:
              summary: a1 serves no clients, although there is a leader.
              runbook: docs/operate/runbooks.md#a-member-does-not-serve

  - name: a member falls behind; a short lag and an absent member do not count
    interval: 1m
    input_series:
      - series: replog_commit_seq{cluster="a",instance="a1"}
        values: 100+100x30
      - series: replog_peer_match_seq{cluster="a",instance="a1",peer="2"}
        values: 0+50x30
      - series: replog_peer_online{cluster="a",instance="a1",peer="2"}
        values: 1x30
      - series: replog_peer_match_seq{cluster="a",instance="a1",peer="3"}
        values: 0x30
      - series: replog_peer_online{cluster="a",instance="a1",peer="3"}
        values: 0x30
      - series: replog_commit_seq{cluster="b",instance="b1"}
        values: 10+10x30
      - series: replog_peer_match_seq{cluster="b",instance="b1",peer="2"}
        values: 5+10x30
      - series: replog_peer_online{cluster="b",instance="b1",peer="2"}
        values: 1x30
    alert_rule_test:
      - {alertname: ReplogMemberLagging, eval_time: 10m, exp_alerts: []}
      - alertname: ReplogMemberLagging
        eval_time: 11m
        exp_alerts:
          - exp_labels: {cluster: a, peer: "2", severity: warning}
            exp_annotations:
              summary: Member 2 is more than a minute behind the leader.
              runbook: docs/operate/runbooks.md#a-member-lags

  - name: a standby is away, as the leader or its own region sees it; it raises no other alert
    interval: 1m
    input_series:
      - series: replog_peer_online{cluster="a",instance="a1",peer="4"}
        values: 0x90
      - series: replog_standby_lag_seconds{cluster="a",instance="a1",peer="4"}
        values: 0+60x90
      - series: replog_truncation_held_by{cluster="a",instance="a1",peer="4"}
        values: 7x90
      - series: replog_standby_lag_seconds{cluster="c",instance="c4",peer="4"}
        values: 0+60x90
      - series: replog_standby{cluster="c",instance="c4"}
        values: 1x90
      - series: replog_leader{cluster="c",instance="c4"}
        values: 0x90
      - series: replog_serving{cluster="c",instance="c4"}
        values: 0x90
      - series: replog_rights_doubtful{cluster="c",instance="c4"}
        values: 1x90
      - series: replog_rights_unconfirmed{cluster="c",instance="c4"}
        values: 1x90
      - series: replog_serving{cluster="c",instance="c5"}
        values: 1x90
      - series: replog_leader{cluster="c",instance="c5"}
        values: 1x90
    alert_rule_test:
      - {alertname: ReplogStandbyAway, eval_time: 4m, exp_alerts: []}
      - alertname: ReplogStandbyAway
        eval_time: 5m
        exp_alerts:
          - exp_labels: {cluster: a, peer: "4", severity: warning}
            exp_annotations:
              summary: Standby 4 has no contact with the leader.
              runbook: docs/operate/runbooks.md#a-standby-is-away-or-lags
          - exp_labels: {cluster: c, peer: "4", severity: warning}
            exp_annotations:
              summary: Standby 4 has no contact with the leader.
              runbook: docs/operate/runbooks.md#a-standby-is-away-or-lags
      - {alertname: ReplogStandbyLagging, eval_time: 80m, exp_alerts: []}
      - {alertname: ReplogStandbysCutOff, eval_time: 80m, exp_alerts: []}
      - {alertname: ReplogMemberAway, eval_time: 80m, exp_alerts: []}
      - {alertname: ReplogMemberNotServing, eval_time: 80m, exp_alerts: []}
      - {alertname: ReplogTruncationHeldByMember, eval_time: 80m, exp_alerts: []}
      - {alertname: ReplogRightsDoubtful, eval_time: 80m, exp_alerts: []}
      - {alertname: ReplogRightsUnconfirmed, eval_time: 80m, exp_alerts: []}

  - name: a standby lags, as the leader or only itself sees it; an unknown lag counts
    interval: 1m
    input_series:
      - series: replog_standby_lag_seconds{cluster="a",instance="a1",peer="4"}
        values: 61x30
      - series: replog_commit_seq{cluster="a",instance="a1"}
        values: 100+100x30
      - series: replog_peer_match_seq{cluster="a",instance="a1",peer="4"}
        values: 0x30
      - series: replog_peer_online{cluster="a",instance="a1",peer="4"}
        values: 1x30
      - series: replog_standby_lag_seconds{cluster="b",instance="b1",peer="4"}
        values: 60x30
      - series: replog_standby_lag_seconds{cluster="c",instance="c4",peer="4"}
        values: Inf Inf Inf Inf Inf Inf
    alert_rule_test:
      - {alertname: ReplogStandbyLagging, eval_time: 4m, exp_alerts: []}
      - alertname: ReplogStandbyLagging
        eval_time: 5m
        exp_alerts:
          - exp_labels: {cluster: a, peer: "4", severity: warning}
            exp_annotations:
              summary: Standby 4 may lack more than the last minute of records.
              runbook: docs/operate/runbooks.md#a-standby-is-away-or-lags
          - exp_labels: {cluster: c, peer: "4", severity: warning}
            exp_annotations:
              summary: Standby 4 may lack more than the last minute of records.
              runbook: docs/operate/runbooks.md#a-standby-is-away-or-lags
      - {alertname: ReplogMemberLagging, eval_time: 20m, exp_alerts: []}
      - {alertname: ReplogStandbyAway, eval_time: 20m, exp_alerts: []}

  - name: only standbys are seen, cut off or down; then with a voter, and after a switch
    interval: 1m
    input_series:
      - series: up{cluster="a",instance="a4",job="replog"}
        values: 1x30
      - series: replog_standby{cluster="a",instance="a4"}
        values: 1x30
      - series: replog_leader{cluster="a",instance="a4"}
        values: 0x30
      - series: up{cluster="b",instance="b4",job="replog"}
        values: 1 0x30
      - series: replog_standby{cluster="b",instance="b4"}
        values: 1 stale
      - series: up{cluster="c",instance="c1",job="replog"}
        values: 0x30
      - series: up{cluster="c",instance="c4",job="replog"}
        values: 1x30
      - series: replog_standby{cluster="c",instance="c4"}
        values: 1x30
      - series: up{cluster="d",instance="d4",job="replog"}
        values: 1x30
      - series: replog_standby{cluster="d",instance="d4"}
        values: 1 0x30
    alert_rule_test:
      - {alertname: ReplogStandbysCutOff, eval_time: 0m, exp_alerts: []}
      - alertname: ReplogStandbysCutOff
        eval_time: 10m
        exp_alerts:
          - exp_labels: {cluster: a, severity: critical}
            exp_annotations:
              summary: "No standby reaches a leader: the voters or the link to them have failed."
              runbook: docs/operate/runbooks.md#the-standbys-reach-no-leader
      - alertname: ReplogNoLeader
        eval_time: 10m
        exp_alerts:
          - exp_labels: {cluster: c, severity: critical}
            exp_annotations:
              summary: No member reports a leader, so appends probably fail.
              runbook: docs/operate/runbooks.md#there-is-no-leader
          - exp_labels: {cluster: d, severity: critical}
            exp_annotations:
              summary: No member reports a leader, so appends probably fail.
              runbook: docs/operate/runbooks.md#there-is-no-leader

  - name: the fourth restart; other jobs do not count
    interval: 1m
    input_series:
      - series: process_start_time_seconds{cluster="a",instance="a1",job="replog"}
        values: 0+60x30
      - series: process_start_time_seconds{cluster="b",instance="b1",job="node"}
        values: 0+60x30
    alert_rule_test:
      - {alertname: ReplogMemberRestarting, eval_time: 3m, exp_alerts: []}
      - alertname: ReplogMemberRestarting
        eval_time: 4m
        exp_alerts:
          - exp_labels: {cluster: a, instance: a1, job: replog, severity: warning}
            exp_annotations:
              summary: a1 has restarted more than 3 times in an hour.
              runbook: docs/operate/runbooks.md#a-member-stops-by-itself

  - name: the sixth election; a new member that adopts the term does not count
    interval: 1m
    input_series:
      - series: replog_term{cluster="a",instance="a1"}
        values: 1+1x30
      - series: replog_term{cluster="a",instance="a2"}
        values: 1+1x30
      - series: replog_term{cluster="b",instance="b1"}
        values: 0 90x30
    alert_rule_test:
      - {alertname: ReplogFrequentElections, eval_time: 5m, exp_alerts: []}
      - alertname: ReplogFrequentElections
        eval_time: 6m
        exp_alerts:
          - exp_labels: {cluster: a, severity: warning}
            exp_annotations:
              summary: There were more than 5 elections in an hour.
              runbook: docs/operate/runbooks.md#the-leader-changes-often

  - name: below two reserves or 5 percent; a full disk has another alert
    interval: 1m
    input_series:
      - series: replog_disk_free_bytes{cluster="a",instance="a1"}
        values: 199x30
      - series: replog_disk_reserve_bytes{cluster="a",instance="a1"}
        values: 100x30
      - series: replog_disk_size_bytes{cluster="a",instance="a1"}
        values: 1000x30
      - series: replog_space_low{cluster="a",instance="a1"}
        values: 0x30
      - series: replog_disk_free_bytes{cluster="a",instance="a2"}
        values: 49x30
      - series: replog_disk_reserve_bytes{cluster="a",instance="a2"}
        values: 10x30
      - series: replog_disk_size_bytes{cluster="a",instance="a2"}
        values: 1000x30
      - series: replog_space_low{cluster="a",instance="a2"}
        values: 0x30
      - series: replog_disk_free_bytes{cluster="b",instance="b1"}
        values: 50x30
      - series: replog_disk_reserve_bytes{cluster="b",instance="b1"}
        values: 25x30
      - series: replog_disk_size_bytes{cluster="b",instance="b1"}
        values: 1000x30
      - series: replog_space_low{cluster="b",instance="b1"}
        values: 0x30
      - series: replog_disk_free_bytes{cluster="b",instance="b2"}
        values: 1x30
      - series: replog_disk_reserve_bytes{cluster="b",instance="b2"}
        values: 25x30
      - series: replog_disk_size_bytes{cluster="b",instance="b2"}
        values: 1000x30
      - series: replog_space_low{cluster="b",instance="b2"}
        values: 1x30
    alert_rule_test:
      - {alertname: ReplogDiskNearlyFull, eval_time: 4m, exp_alerts: []}
      - alertname: ReplogDiskNearlyFull
        eval_time: 5m
        exp_alerts:
          - exp_labels: {cluster: a, instance: a1, severity: warning}
            exp_annotations:
              summary: The disk of a1 is nearly full.
              runbook: docs/operate/runbooks.md#a-disk-is-full
          - exp_labels: {cluster: a, instance: a2, severity: warning}
            exp_annotations:
              summary: The disk of a2 is nearly full.
              runbook: docs/operate/runbooks.md#a-disk-is-full

  - name: a store lags; a short lag does not count
    interval: 1m
    input_series:
      - series: replog_store_lag_seconds{cluster="a",instance="a1"}
        values: 3x30
      - series: replog_store_lag_seconds{cluster="a",instance="a2"}
        values: 3 0.2x30
    alert_rule_test:
      - {alertname: ReplogStoreLagging, eval_time: 4m, exp_alerts: []}
      - alertname: ReplogStoreLagging
        eval_time: 5m
        exp_alerts:
          - exp_labels: {cluster: a, instance: a1, severity: warning}
            exp_annotations:
              summary: The store of a1 is seconds behind its log.
              runbook: docs/operate/runbooks.md#a-store-lags

  - name: a disk stays full
    interval: 1m
    input_series:
      - series: replog_space_low{cluster="a",instance="a1"}
        values: 1x30
      - series: replog_space_low{cluster="b",instance="b1"}
        values: 1 0x30
    alert_rule_test:
      - {alertname: ReplogDiskFull, eval_time: 0m, exp_alerts: []}
      - alertname: ReplogDiskFull
        eval_time: 1m
        exp_alerts:
          - exp_labels: {cluster: a, instance: a1, severity: critical}
            exp_annotations:
              summary: The disk of a1 is full.
              runbook: docs/operate/runbooks.md#a-disk-is-full

  - name: slow syncs; faster ones and an idle member do not count
    interval: 1m
    input_series:
      - series: replog_sync_seconds_sum{cluster="a",instance="a1"}
        values: 0+3x30
      - series: replog_sync_seconds_count{cluster="a",instance="a1"}
        values: 0+10x30
      - series: replog_sync_seconds_sum{cluster="b",instance="b1"}
        values: 0+2x30
      - series: replog_sync_seconds_count{cluster="b",instance="b1"}
        values: 0+10x30
      - series: replog_sync_seconds_sum{cluster="c",instance="c1"}
        values: 0+0x30
      - series: replog_sync_seconds_count{cluster="c",instance="c1"}
        values: 0+0x30
    alert_rule_test:
      - {alertname: ReplogDiskSlow, eval_time: 10m, exp_alerts: []}
      - alertname: ReplogDiskSlow
        eval_time: 11m
        exp_alerts:
          - exp_labels: {cluster: a, instance: a1, severity: warning}
            exp_annotations:
              summary: An fsync of a1 takes more than 250 ms on average.
              runbook: docs/operate/runbooks.md#disks-are-slow

  - name: 5 percent of the appends are slow, and not only 0.5
    interval: 1m
    input_series:
      - series: replog_append_seconds_bucket{cluster="a",instance="a1",le="0.8192"}
        values: 0+950x30
      - series: replog_append_seconds_bucket{cluster="a",instance="a1",le="1.6384"}
        values: 0+1000x30
      - series: replog_append_seconds_bucket{cluster="a",instance="a1",le="+Inf"}
        values: 0+1000x30
      - series: replog_append_seconds_bucket{cluster="b",instance="b1",le="0.8192"}
        values: 0+995x30
      - series: replog_append_seconds_bucket{cluster="b",instance="b1",le="1.6384"}
        values: 0+1000x30
      - series: replog_append_seconds_bucket{cluster="b",instance="b1",le="+Inf"}
        values: 0+1000x30
    alert_rule_test:
      - {alertname: ReplogAppendsSlow, eval_time: 10m, exp_alerts: []}
      - alertname: ReplogAppendsSlow
        eval_time: 11m
        exp_alerts:
          - exp_labels: {cluster: a, severity: warning}
            exp_annotations:
              summary: More than 1 % of the appends take longer than a second.
              runbook: docs/operate/runbooks.md#appends-are-slow

  - name: rejections go on; a burst and other statuses do not count
    interval: 1m
    input_series:
      - series: replog_rpc_handled_total{cluster="a",instance="a1",status="RESOURCE_EXHAUSTED"}
        values: 1+1x30
      - series: replog_rpc_handled_total{cluster="b",instance="b1",status="RESOURCE_EXHAUSTED"}
        values: 1 500x30
      - series: replog_rpc_handled_total{cluster="b",instance="b1",status="ABORTED"}
        values: 1+9x30
    alert_rule_test:
      - {alertname: ReplogCallsRejected, eval_time: 10m, exp_alerts: []}
      - alertname: ReplogCallsRejected
        eval_time: 11m
        exp_alerts:
          - exp_labels: {cluster: a, severity: warning}
            exp_annotations:
              summary: Calls keep failing with RESOURCE_EXHAUSTED.
              runbook: docs/operate/runbooks.md#calls-are-rejected

  - name: Kafka's requests keep failing; a burst and the errors of sound clients do not count
    interval: 1m
    input_series:
      - series: >-
          replog_kafka_errors_total{cluster="a",api="Produce",
          error="INVALID_RECORD"}
        values: 1+1x30
      - series: >-
          replog_kafka_errors_total{cluster="b",api="Produce",
          error="REQUEST_TIMED_OUT"}
        values: 1 500x30
      - series: >-
          replog_kafka_errors_total{cluster="b",api="ApiVersions",
          error="UNSUPPORTED_VERSION"}
        values: 1+9x30
      - series: >-
          replog_kafka_errors_total{cluster="b",api="CreateTopics",
          error="TOPIC_ALREADY_EXISTS"}
        values: 1+9x30
      - series: >-
          replog_kafka_errors_total{cluster="b",api="DescribeAcls",
          error="SECURITY_DISABLED"}
        values: 1+9x30
      - series: >-
          replog_kafka_errors_total{cluster="b",api="Metadata",
          error="UNKNOWN_TOPIC_OR_PARTITION"}
        values: 1+9x30
      - series: >-
          replog_kafka_errors_total{cluster="b",api="Fetch",
          error="NOT_LEADER_OR_FOLLOWER"}
        values: 1+9x30
      - series: >-
          replog_kafka_errors_total{cluster="b",api="Fetch",
          error="FETCH_SESSION_ID_NOT_FOUND"}
        values: 1+9x30
      - series: >-
          replog_kafka_errors_total{cluster="b",api="Heartbeat",
          error="REBALANCE_IN_PROGRESS"}
        values: 1+9x30
      - series: >-
          replog_kafka_errors_total{cluster="b",api="OffsetCommit",
          error="STALE_MEMBER_EPOCH"}
        values: 1+9x30
    alert_rule_test:
      - {alertname: ReplogKafkaRequestsFail, eval_time: 10m, exp_alerts: []}
      - alertname: ReplogKafkaRequestsFail
        eval_time: 11m
        exp_alerts:
          - exp_labels: {cluster: a, api: Produce, error: INVALID_RECORD, severity: warning}
            exp_annotations:
              summary: Produce requests keep failing with INVALID_RECORD.
              runbook: docs/operate/runbooks.md#kafka-requests-fail

  - name: the checkpoint of a member stands still; one that advances does not count
    interval: 1m
    input_series:
      - series: replog_truncation_held_by{cluster="a",instance="a1",peer="2"}
        values: 0x70
      - series: replog_truncation_held_by{cluster="b",instance="b1",peer="2"}
        values: 0+1x70
      - series: replog_truncation_held_by{cluster="b",instance="b1",consumer="mailer"}
        values: 7x70
    alert_rule_test:
      - {alertname: ReplogTruncationHeldByMember, eval_time: 64m, exp_alerts: []}
      - alertname: ReplogTruncationHeldByMember
        eval_time: 65m
        exp_alerts:
          - exp_labels: {cluster: a, peer: "2", severity: warning}
            exp_annotations:
              summary: Member 2 holds back truncation, so the log grows.
              runbook: docs/operate/runbooks.md#one-machine-is-down

  - name: one alert for a consumer that several members report
    interval: 1m
    input_series:
      - series: replog_truncation_held_by{cluster="a",instance="a1",consumer="mailer"}
        values: 7x70
      - series: replog_truncation_held_by{cluster="a",instance="a2",consumer="mailer"}
        values: 7x70
      - series: replog_truncation_held_by{cluster="b",instance="b1",peer="2"}
        values: 7x70
    alert_rule_test:
      - {alertname: ReplogTruncationHeldByConsumer, eval_time: 59m, exp_alerts: []}
      - alertname: ReplogTruncationHeldByConsumer
        eval_time: 60m
        exp_alerts:
          - exp_labels: {cluster: a, consumer: mailer, severity: warning}
            exp_annotations:
              summary: Consumer mailer holds back truncation, so the log grows.
              runbook: docs/operate/runbooks.md#a-consumer-holds-back-the-log

  - name: consumers that have stopped or fall behind, but not busy, idle or recovering ones
    interval: 1m
    input_series:
      - series: replog_consumer_lag_seqs{cluster="a",instance="a1",consumer="stopped"}
        values: 3x50
      - series: replog_consumer_next_seq{cluster="a",instance="a1",consumer="stopped"}
        values: 7x50
      - series: replog_consumer_lag_seqs{cluster="a",instance="a1",consumer="slow"}
        values: 0+9000x50
      - series: replog_consumer_next_seq{cluster="a",instance="a1",consumer="slow"}
        values: 1+10x50
      - series: replog_consumer_lag_seqs{cluster="a",instance="a1",consumer="busy"}
        values: 500x50
      - series: replog_consumer_next_seq{cluster="a",instance="a1",consumer="busy"}
        values: 1+9000x50
      - series: replog_consumer_lag_seqs{cluster="a",instance="a1",consumer="idle"}
        values: 0x50
      - series: replog_consumer_next_seq{cluster="a",instance="a1",consumer="idle"}
        values: 7x50
      - series: replog_consumer_lag_seqs{cluster="a",instance="a1",consumer="recovering"}
        values: 900000-1000x50
      - series: replog_consumer_next_seq{cluster="a",instance="a1",consumer="recovering"}
        values: 1+9000x50
    alert_rule_test:
      - {alertname: ReplogConsumerFallsBehind, eval_time: 29m, exp_alerts: []}
      - alertname: ReplogConsumerFallsBehind
        eval_time: 45m
        exp_alerts:
          - exp_labels: {cluster: a, consumer: slow, severity: warning}
            exp_annotations:
              summary: Consumer slow has stopped, or cannot keep up.
              runbook: docs/operate/runbooks.md#a-consumer-falls-behind
          - exp_labels: {cluster: a, consumer: stopped, severity: warning}
            exp_annotations:
              summary: Consumer stopped has stopped, or cannot keep up.
              runbook: docs/operate/runbooks.md#a-consumer-falls-behind

  - name: consumers of named logs that are stopped, slow, busy, idle and recovering
    interval: 1m
    input_series:
      - series: replog_named_log_lag_records{cluster="a",instance="a1",log_id="1"}
        values: 3+2x50
      - series: replog_named_log_appended_records_total{cluster="a",instance="a1",log_id="1"}
        values: 7+2x50
      - series: replog_named_log_lag_records{cluster="a",instance="a1",log_id="2"}
        values: 0+9000x50
      - series: replog_named_log_appended_records_total{cluster="a",instance="a1",log_id="2"}
        values: 0+9010x50
      - series: replog_named_log_lag_records{cluster="a",instance="a1",log_id="3"}
        values: 500x50
      - series: replog_named_log_appended_records_total{cluster="a",instance="a1",log_id="3"}
        values: 500+9000x50
      - series: replog_named_log_lag_records{cluster="a",instance="a1",log_id="4"}
        values: 0x50
      - series: replog_named_log_appended_records_total{cluster="a",instance="a1",log_id="4"}
        values: 7x50
      - series: replog_named_log_lag_records{cluster="a",instance="a1",log_id="5"}
        values: 900000-1000x50
      - series: replog_named_log_appended_records_total{cluster="a",instance="a1",log_id="5"}
        values: 900000x50
    alert_rule_test:
      - {alertname: ReplogNamedLogLags, eval_time: 29m, exp_alerts: []}
      - alertname: ReplogNamedLogLags
        eval_time: 45m
        exp_alerts:
          - exp_labels: {cluster: a, log_id: "1", severity: warning}
            exp_annotations:
              summary: A consumer of the log with id 1 has stopped, or is too slow.
              runbook: docs/operate/runbooks.md#a-consumer-falls-behind
          - exp_labels: {cluster: a, log_id: "2", severity: warning}
            exp_annotations:
              summary: A consumer of the log with id 2 has stopped, or is too slow.
              runbook: docs/operate/runbooks.md#a-consumer-falls-behind

  - name: one alert for a held named log, also across a change of the leader
    interval: 1m
    input_series:
      - series: replog_named_log_held_bytes{cluster="a",instance="a1",log_id="7"}
        values: 500x30 0x50
      - series: replog_named_log_held_bytes{cluster="a",instance="a2",log_id="7"}
        values: 0x30 500x39 0x10
    alert_rule_test:
      - {alertname: ReplogNamedLogHeldByConsumer, eval_time: 59m, exp_alerts: []}
      - alertname: ReplogNamedLogHeldByConsumer
        eval_time: 62m
        exp_alerts:
          - exp_labels: {cluster: a, log_id: "7", severity: warning}
            exp_annotations:
              summary: A consumer holds back the log with id 7, so it grows.
              runbook: docs/operate/runbooks.md#a-consumer-holds-back-the-log
      - {alertname: ReplogNamedLogHeldByConsumer, eval_time: 75m, exp_alerts: []}

  - name: one alert for a lost consumer, until it is moved; a new member does not know it yet
    interval: 1m
    input_series:
      - series: replog_named_logs_lost_consumers{cluster="a",instance="a1"}
        values: 1x9 0x5
      - series: replog_named_logs_lost_consumers{cluster="a",instance="a2"}
        values: 1x9 0x5
      - series: replog_named_logs_lost_consumers{cluster="a",instance="a3"}
        values: 0x15
      - series: replog_named_logs_lost_consumers{cluster="b",instance="b1"}
        values: 0x15
    alert_rule_test:
      - {alertname: ReplogNamedLogConsumerLost, eval_time: 4m, exp_alerts: []}
      - alertname: ReplogNamedLogConsumerLost
        eval_time: 6m
        exp_alerts:
          - exp_labels: {cluster: a, severity: warning}
            exp_annotations:
              summary: Records of a named log were dropped before a consumer had processed them.
              runbook: docs/operate/runbooks.md#a-consumer-is-lost
      - {alertname: ReplogNamedLogConsumerLost, eval_time: 11m, exp_alerts: []}

  - name: one alert for parked jobs, until they are retried; also without names
    interval: 1m
    input_series:
      - series: replog_consumer_jobs_parked{cluster="a",instance="a1",log_id="0",consumer="w"}
        values: 1x9 0x5
      - series: replog_consumer_jobs_parked{cluster="a",instance="a2",log_id="0",consumer="w"}
        values: 1x9 0x5
      - series: replog_consumer_jobs_parked{cluster="a",instance="a1",log_id="7",consumer_id="8"}
        values: 2x9 0x5
      - series: replog_consumer_jobs_parked{cluster="a",instance="a1",log_id="9",consumer_id="10"}
        values: 0x15
    alert_rule_test:
      - {alertname: ReplogJobsParked, eval_time: 4m, exp_alerts: []}
      - alertname: ReplogJobsParked
        eval_time: 6m
        exp_alerts:
          - exp_labels: {cluster: a, log_id: "0", consumer: w, severity: warning}
            exp_annotations:
              summary: Consumer w of the log with id 0 has parked jobs.
              runbook: docs/operate/runbooks.md#jobs-are-parked
          - exp_labels: {cluster: a, log_id: "7", severity: warning}
            exp_annotations:
              summary: Consumer (name hidden) of the log with id 7 has parked jobs.
              runbook: docs/operate/runbooks.md#jobs-are-parked
      - {alertname: ReplogJobsParked, eval_time: 11m, exp_alerts: []}

  - name: consumers at a limit with old or parked jobs, but not a busy one
    interval: 1m
    input_series:
      - series: replog_consumer_jobs_at_limit{cluster="a",log_id="0",consumer="old"}
        values: 1x10
      - series: replog_consumer_jobs_oldest_seconds{cluster="a",log_id="0",consumer="old"}
        values: 300+60x10
      - series: replog_consumer_jobs_parked{cluster="a",log_id="0",consumer="old"}
        values: 0x10
      - series: replog_consumer_jobs_at_limit{cluster="a",log_id="0",consumer="broken"}
        values: 1x10
      - series: replog_consumer_jobs_oldest_seconds{cluster="a",log_id="0",consumer="broken"}
        values: 0x10
      - series: replog_consumer_jobs_parked{cluster="a",log_id="0",consumer="broken"}
        values: 16384x10
      - series: replog_consumer_jobs_at_limit{cluster="a",log_id="0",consumer="busy"}
        values: 1x10
      - series: replog_consumer_jobs_oldest_seconds{cluster="a",log_id="0",consumer="busy"}
        values: 2x10
      - series: replog_consumer_jobs_parked{cluster="a",log_id="0",consumer="busy"}
        values: 0x10
    alert_rule_test:
      - {alertname: ReplogJobsAtLimit, eval_time: 4m, exp_alerts: []}
      - alertname: ReplogJobsAtLimit
        eval_time: 7m
        exp_alerts:
          - exp_labels: {cluster: a, log_id: "0", consumer: broken, severity: warning}
            exp_annotations:
              summary: Consumer broken of the log with id 0 opens no further jobs.
              runbook: docs/operate/runbooks.md#a-consumer-opens-no-further-jobs
          - exp_labels: {cluster: a, log_id: "0", consumer: old, severity: warning}
            exp_annotations:
              summary: Consumer old of the log with id 0 opens no further jobs.
              runbook: docs/operate/runbooks.md#a-consumer-opens-no-further-jobs
      - {alertname: ReplogJobsParked, eval_time: 5m, exp_alerts: []}
      - {alertname: ReplogJobsParked, eval_time: 7m, exp_alerts: []}

  - name: a paused consumer only causes an alert if its log grows
    interval: 1m
    input_series:
      - series: replog_consumer_jobs_paused{cluster="a",log_id="7",consumer="w"}
        values: 1x65 0x10
      - series: replog_consumer_jobs_at_limit{cluster="a",log_id="7",consumer="w"}
        values: 1x75
      - series: replog_consumer_jobs_parked{cluster="a",log_id="7",consumer="w"}
        values: 16384x75
      - series: replog_named_log_lag_records{cluster="a",log_id="7"}
        values: 20000x75
      - series: replog_named_log_appended_records_total{cluster="a",log_id="7"}
        values: 20000x75
      - series: replog_named_log_held_bytes{cluster="a",log_id="7"}
        values: 5000x75
    alert_rule_test:
      - {alertname: ReplogJobsAtLimit, eval_time: 65m, exp_alerts: []}
      - {alertname: ReplogJobsParked, eval_time: 65m, exp_alerts: []}
      - {alertname: ReplogNamedLogLags, eval_time: 65m, exp_alerts: []}
      - alertname: ReplogNamedLogHeldByConsumer
        eval_time: 65m
        exp_alerts:
          - exp_labels: {cluster: a, log_id: "7", severity: warning}
            exp_annotations:
              summary: A consumer holds back the log with id 7, so it grows.
              runbook: docs/operate/runbooks.md#a-consumer-holds-back-the-log
      - alertname: ReplogJobsAtLimit
        eval_time: 73m
        exp_alerts:
          - exp_labels: {cluster: a, log_id: "7", consumer: w, severity: warning}
            exp_annotations:
              summary: Consumer w of the log with id 7 opens no further jobs.
              runbook: docs/operate/runbooks.md#a-consumer-opens-no-further-jobs

  - name: jobs on their way to a dead-letter log do not count, unless they stay
    interval: 30s
    input_series:
      - series: replog_consumer_jobs_parked{cluster="a",log_id="7",consumer="few"}
        values: 0x11 1 0 0
      - series: replog_consumer_jobs_parked{cluster="a",log_id="7",consumer="many"}
        values: 4 9 2 7 3 3 8 1 5 2 6 4 9 2 5
      - series: replog_consumer_jobs_parked{cluster="a",log_id="7",consumer="w"}
        values: 1x5 2 1x7
    alert_rule_test:
      - alertname: ReplogJobsParked
        eval_time: 6m
        exp_alerts:
          - exp_labels: {cluster: a, log_id: "7", consumer: w, severity: warning}
            exp_annotations:
              summary: Consumer w of the log with id 7 has parked jobs.
              runbook: docs/operate/runbooks.md#jobs-are-parked

  - name: a parked job causes no other alert; a shared consumer without workers falls behind
    interval: 1m
    input_series:
      - series: replog_consumer_jobs_parked{cluster="a",log_id="0",consumer="parks"}
        values: 1x70
      - series: replog_consumer_jobs_parked{cluster="a",log_id="0",consumer="idle"}
        values: 0x70
      - series: replog_consumer_jobs_parked{cluster="a",log_id="7",consumer="idle"}
        values: 1x70
      - series: replog_consumer_lag_seqs{cluster="a",consumer="parks"}
        values: 3+2x70
      - series: replog_consumer_next_seq{cluster="a",consumer="parks"}
        values: 7x70
      - series: replog_truncation_held_by{cluster="a",consumer="parks"}
        values: 6x70
      - series: replog_consumer_lag_seqs{cluster="a",consumer="idle"}
        values: 3+2x70
      - series: replog_consumer_next_seq{cluster="a",consumer="idle"}
        values: 7x70
      - series: replog_truncation_held_by{cluster="a",consumer="idle"}
        values: 6x70
      - series: replog_named_log_lag_records{cluster="a",log_id="7"}
        values: 3x70
      - series: replog_named_log_appended_records_total{cluster="a",log_id="7"}
        values: 3x70
      - series: replog_named_log_lag_records{cluster="a",log_id="9"}
        values: 3x70
      - series: replog_named_log_appended_records_total{cluster="a",log_id="9"}
        values: 3x70
    alert_rule_test:
      - alertname: ReplogConsumerFallsBehind
        eval_time: 65m
        exp_alerts:
          - exp_labels: {cluster: a, consumer: idle, severity: warning}
            exp_annotations:
              summary: Consumer idle has stopped, or cannot keep up.
              runbook: docs/operate/runbooks.md#a-consumer-falls-behind
      - alertname: ReplogTruncationHeldByConsumer
        eval_time: 65m
        exp_alerts:
          - exp_labels: {cluster: a, consumer: idle, severity: warning}
            exp_annotations:
              summary: Consumer idle holds back truncation, so the log grows.
              runbook: docs/operate/runbooks.md#a-consumer-holds-back-the-log
      - alertname: ReplogNamedLogLags
        eval_time: 65m
        exp_alerts:
          - exp_labels: {cluster: a, log_id: "9", severity: warning}
            exp_annotations:
              summary: A consumer of the log with id 9 has stopped, or is too slow.
              runbook: docs/operate/runbooks.md#a-consumer-falls-behind

  - name: new damage; an old count and a restart do not count
    interval: 1m
    input_series:
      - series: replog_scrub_errors_total{cluster="a",instance="a1"}
        values: 0 0 1x30
      - series: replog_scrub_errors_total{cluster="b",instance="b1"}
        values: 1 1 0x30
    alert_rule_test:
      - {alertname: ReplogDamageFound, eval_time: 1m, exp_alerts: []}
      - alertname: ReplogDamageFound
        eval_time: 2m
        exp_alerts:
          - exp_labels: {cluster: a, instance: a1, severity: warning}
            exp_annotations:
              summary: The disk of a1 has returned wrong data.
              runbook: docs/operate/runbooks.md#a-disk-returns-wrong-data

  - name: damage lasts; a repair in time does not count
    interval: 1m
    input_series:
      - series: replog_damaged{cluster="a",instance="a1"}
        values: 1x30
      - series: replog_damaged{cluster="b",instance="b1"}
        values: 1 1 0x30
    alert_rule_test:
      - {alertname: ReplogDamageNotRepaired, eval_time: 4m, exp_alerts: []}
      - alertname: ReplogDamageNotRepaired
        eval_time: 5m
        exp_alerts:
          - exp_labels: {cluster: a, instance: a1, severity: critical}
            exp_annotations:
              summary: The log of a1 is damaged, and has not been repaired.
              runbook: docs/operate/runbooks.md#a-disk-returns-wrong-data

  - name: a reader has found damage, which was repaired
    interval: 1m
    input_series:
      - series: replog_scrub_errors_total{cluster="a",instance="a1"}
        values: 0x30
      - series: replog_repairs_total{cluster="a",instance="a1"}
        values: 0 0 1x30
    alert_rule_test:
      - {alertname: ReplogDamageFound, eval_time: 1m, exp_alerts: []}
      - alertname: ReplogDamageFound
        eval_time: 2m
        exp_alerts:
          - exp_labels: {cluster: a, instance: a1, severity: warning}
            exp_annotations:
              summary: The disk of a1 has returned wrong data.
              runbook: docs/operate/runbooks.md#a-disk-returns-wrong-data

  - name: lost records give one alert for the cluster; a brief loss does not count
    interval: 1m
    input_series:
      - series: replog_lost_ranges{cluster="a",instance="a1"}
        values: 1x30
      - series: replog_lost_ranges{cluster="a",instance="a2"}
        values: 2x30
      - series: replog_lost_ranges{cluster="b",instance="b1"}
        values: 1 0x30
    alert_rule_test:
      - {alertname: ReplogRecordsLost, eval_time: 0m, exp_alerts: []}
      - alertname: ReplogRecordsLost
        eval_time: 1m
        exp_alerts:
          - exp_labels: {cluster: a, severity: critical}
            exp_annotations:
              summary: No member can read some records. 'replog status' names them.
              runbook: docs/operate/runbooks.md#a-disk-returns-wrong-data

  - name: a scrub is 49 hours old; 47 hours do not count, nor does one that ends in time
    interval: 1m
    input_series:
      - series: replog_scrub_age_seconds{cluster="a",instance="a1"}
        values: 176400+60x30
      - series: replog_scrub_age_seconds{cluster="a",instance="a2"}
        values: 169200+60x30
      - series: replog_scrub_age_seconds{cluster="a",instance="a3"}
        values: 176400+60x10 0+60x20
    alert_rule_test:
      - {alertname: ReplogScrubOverdue, eval_time: 14m, exp_alerts: []}
      - alertname: ReplogScrubOverdue
        eval_time: 15m
        exp_alerts:
          - exp_labels: {cluster: a, instance: a1, severity: warning}
            exp_annotations:
              summary: a1 has not finished a scrub for 48 hours.
              runbook: docs/operate/runbooks.md#the-scrub-is-overdue

  - name: a member doubts its rights; an election does not count, nor a cluster without a leader
    interval: 1m
    input_series:
      - series: replog_rights_doubtful{cluster="a",instance="a1"}
        values: 1x30
      - series: replog_rights_doubtful{cluster="a",instance="a2"}
        values: 1 0x29
      - series: replog_serving{cluster="a",instance="a2"}
        values: 1x30
      - series: replog_rights_doubtful{cluster="b",instance="b1"}
        values: 1x30
      - series: replog_serving{cluster="b",instance="b1"}
        values: 0x30
    alert_rule_test:
      - {alertname: ReplogRightsDoubtful, eval_time: 4m, exp_alerts: []}
      - alertname: ReplogRightsDoubtful
        eval_time: 5m
        exp_alerts:
          - exp_labels: {cluster: a, instance: a1, severity: warning}
            exp_annotations:
              summary: a1 cannot confirm the users and ACLs, and uses none.
              runbook: docs/operate/runbooks.md#users-and-acls-do-not-count

  - name: unconfirmed rights raise one alert for their cluster, until they are confirmed
    interval: 1m
    input_series:
      - series: replog_rights_unconfirmed{cluster="a",instance="a1"}
        values: 3x10 0x20
      - series: replog_rights_unconfirmed{cluster="a",instance="a2"}
        values: 3x10 0x20
    alert_rule_test:
      - {alertname: ReplogRightsUnconfirmed, eval_time: 4m, exp_alerts: []}
      - {alertname: ReplogRightsUnconfirmed, eval_time: 11m, exp_alerts: []}
      - alertname: ReplogRightsUnconfirmed
        eval_time: 5m
        exp_alerts:
          - exp_labels: {cluster: a, severity: warning}
            exp_annotations:
              summary: 3 passwords and ACLs were made without TLS, and do not count.
              runbook: docs/operate/runbooks.md#users-and-acls-do-not-count

  - name: 13 days are left, and not 15
    interval: 1m
    input_series:
      - series: replog_certificate_expiry_timestamp_seconds{cluster="a",instance="a1"}
        values: 1123200x30
      - series: replog_certificate_expiry_timestamp_seconds{cluster="b",instance="b1"}
        values: 1296000x30
    alert_rule_test:
      - {alertname: ReplogCertificateExpiresSoon, eval_time: 4m, exp_alerts: []}
      - alertname: ReplogCertificateExpiresSoon
        eval_time: 5m
        exp_alerts:
          - exp_labels: {cluster: a, instance: a1, severity: warning}
            exp_annotations:
              summary: The certificate of a1 has less than 14 days left.
              runbook: docs/operate/runbooks.md#a-certificate-expires

  - name: timers are late; a burst and a follower do not count
    interval: 1m
    input_series:
      - series: replog_named_logs_timer_late_seconds{cluster="a",instance="a1"}
        values: 6+60x30
      - series: replog_role{cluster="a",instance="a1",role="leader"}
        values: 1x30
      - series: replog_named_logs_timer_late_seconds{cluster="b",instance="b1"}
        values: 30 90 0.1x30
      - series: replog_role{cluster="b",instance="b1",role="leader"}
        values: 1x30
      - series: replog_named_logs_timer_late_seconds{cluster="c",instance="c1"}
        values: 6+60x30
      - series: replog_role{cluster="c",instance="c1",role="leader"}
        values: 0x30
    alert_rule_test:
      - {alertname: ReplogTimersLate, eval_time: 4m, exp_alerts: []}
      - alertname: ReplogTimersLate
        eval_time: 5m
        exp_alerts:
          - exp_labels: {cluster: a, severity: warning}
            exp_annotations:
              summary: Records for later, or expiries of keys, are more than 5 seconds late.
              runbook: docs/operate/runbooks.md#timers-are-late

  - name: a clock differs from the cluster's time; a brief or small difference does not count
    interval: 1m
    input_series:
      - series: replog_member_clock_offset_seconds{cluster="a",instance="a1",member="1"}
        values: 0.9x30
      - series: replog_member_clock_offset_seconds{cluster="a",instance="a1",member="2"}
        values: -3600x30
      - series: replog_member_clock_offset_seconds{cluster="a",instance="a1",member="3"}
        values: 3600x10 0x20
    alert_rule_test:
      - {alertname: ReplogClockDiffers, eval_time: 14m, exp_alerts: []}
      - alertname: ReplogClockDiffers
        eval_time: 15m
        exp_alerts:
          - exp_labels: {cluster: a, member: "2", severity: warning}
            exp_annotations:
              summary: The clock of member 2 differs from the cluster's time.
              runbook: docs/operate/runbooks.md#a-clock-is-wrong

  - name: a topic lacks a partition; one that is being deleted does not count
    interval: 1m
    input_series:
      - series: replog_topics_incomplete{cluster="a",instance="a1"}
        values: 1x30
      - series: replog_role{cluster="a",instance="a1",role="leader"}
        values: 1x30
      - series: replog_topics_incomplete{cluster="b",instance="b1"}
        values: 1 0x30
      - series: replog_role{cluster="b",instance="b1",role="leader"}
        values: 1x30
    alert_rule_test:
      - {alertname: ReplogTopicIncomplete, eval_time: 4m, exp_alerts: []}
      - alertname: ReplogTopicIncomplete
        eval_time: 5m
        exp_alerts:
          - exp_labels: {cluster: a, severity: warning}
            exp_annotations:
              summary: A topic lacks a partition.
              runbook: docs/operate/runbooks.md#a-topic-lacks-a-partition

  - name: a group stands in one topic; topics in which it moves, or has no lag, do not count
    interval: 1m
    input_series:
      - series: replog_role{cluster="a",instance="a1",role="leader"}
        values: 1x30
      - series: >-
          replog_kafka_group_topic_lag_records{cluster="a",group_id="1",topic_id="7",instance="a1"}
        values: 7x30
      - series: >-
          replog_kafka_group_topic_position{cluster="a",group_id="1",topic_id="7",instance="a1"}
        values: 50x30
      - series: >-
          replog_kafka_group_topic_lag_records{cluster="a",group_id="1",topic_id="8",instance="a1"}
        values: 7x30
      - series: >-
          replog_kafka_group_topic_position{cluster="a",group_id="1",topic_id="8",instance="a1"}
        values: 50+1x30
      - series: >-
          replog_kafka_group_topic_lag_records{cluster="a",group_id="5",topic_id="7",instance="a1"}
        values: 0x30
      - series: >-
          replog_kafka_group_topic_position{cluster="a",group_id="5",topic_id="7",instance="a1"}
        values: 50x30
    alert_rule_test:
      - {alertname: ReplogKafkaGroupStalled, eval_time: 9m, exp_alerts: []}
      - alertname: ReplogKafkaGroupStalled
        eval_time: 15m
        exp_alerts:
          - exp_labels: {cluster: a, group_id: "1", topic_id: "7", severity: warning}
            exp_annotations:
              summary: A group of Kafka's clients has records to read, and commits no progress.
              runbook: docs/operate/runbooks.md#a-kafka-group-makes-no-progress

  - name: records of a share group keep failing
    interval: 1m
    input_series:
      - series: replog_role{cluster="a",instance="a1",role="leader"}
        values: 1x40
      - series: replog_kafka_group_failing_records{cluster="a",group_id="1",instance="a1"}
        values: 2x40
      - series: replog_kafka_group_failing_records{cluster="a",group_id="2",instance="a1"}
        values: 2x19 0 2x19
    alert_rule_test:
      - {alertname: ReplogShareGroupFailing, eval_time: 29m, exp_alerts: []}
      - alertname: ReplogShareGroupFailing
        eval_time: 35m
        exp_alerts:
          - exp_labels: {cluster: a, group_id: "1", severity: warning}
            exp_annotations:
              summary: A share group always has unfinished records whose delivery has failed.
              runbook: docs/operate/runbooks.md#a-kafka-group-makes-no-progress

  - name: groups with members lack metrics
    interval: 1m
    input_series:
      - series: replog_kafka_groups_omitted{cluster="a",instance="a1"}
        values: 0x14 2x15
    alert_rule_test:
      - {alertname: ReplogKafkaGroupsOmitted, eval_time: 20m, exp_alerts: []}
      - alertname: ReplogKafkaGroupsOmitted
        eval_time: 26m
        exp_alerts:
          - exp_labels: {cluster: a, severity: warning}
            exp_annotations:
              summary: Some groups with members have no metrics, so no alert watches their lag.
              runbook: docs/operate/runbooks.md#a-kafka-group-makes-no-progress

  - name: a transaction stays open; successive ones and a member that lags do not count
    interval: 1m
    input_series:
      - series: replog_transactions_oldest_seconds{cluster="a",instance="a1"}
        values: 0+60x30
      - series: replog_role{cluster="a",instance="a1",role="leader"}
        values: 1x30
      - series: replog_transactions_oldest_seconds{cluster="b",instance="b1"}
        values: 30+60x7 30+60x7
      - series: replog_role{cluster="b",instance="b1",role="leader"}
        values: 1x30
      - series: replog_transactions_oldest_seconds{cluster="b",instance="b2"}
        values: 0+60x30
    alert_rule_test:
      - {alertname: ReplogTransactionOpen, eval_time: 10m, exp_alerts: []}
      - alertname: ReplogTransactionOpen
        eval_time: 11m
        exp_alerts:
          - exp_labels: {cluster: a, severity: warning}
            exp_annotations:
              summary: A transaction has held readers back for more than 10 minutes.
              runbook: docs/operate/runbooks.md#a-transaction-stays-open

  - name: the archive fails, lags or is damaged; a short outage does not count
    interval: 1m
    input_series:
      - series: replog_archive_condition{cluster="a",instance="a1",condition="failing"}
        values: 1x30
      - series: replog_archive_lag_seconds{cluster="a",instance="a1"}
        values: 61+60x30
      - series: replog_archive_condition{cluster="b",instance="b1",condition="failing"}
        values: 1 1 0x30
      - series: replog_archive_lag_seconds{cluster="b",instance="b1"}
        values: 61 121 5x30
      - series: replog_archive_condition{cluster="c",instance="c1",condition="damaged"}
        values: 0 1x30
    alert_rule_test:
      - {alertname: ReplogArchiveFails, eval_time: 4m, exp_alerts: []}
      - alertname: ReplogArchiveFails
        eval_time: 5m
        exp_alerts:
          - exp_labels: {cluster: a, instance: a1, condition: failing, severity: warning}
            exp_annotations:
              summary: The archive of a1 is failing.
              runbook: docs/operate/runbooks.md#the-archive-fails
      - {alertname: ReplogArchiveLags, eval_time: 4m, exp_alerts: []}
      - alertname: ReplogArchiveLags
        eval_time: 5m
        exp_alerts:
          - exp_labels: {cluster: a, severity: warning}
            exp_annotations:
              summary: The backup in the archive lacks more than the last 10 seconds.
              runbook: docs/operate/runbooks.md#the-archive-fails
      - {alertname: ReplogArchiveDamaged, eval_time: 0m, exp_alerts: []}
      - alertname: ReplogArchiveDamaged
        eval_time: 1m
        exp_alerts:
          - exp_labels: {cluster: c, instance: c1, condition: damaged, severity: critical}
            exp_annotations:
              summary: c1 has found a missing or damaged object in the archive.
              runbook: docs/operate/runbooks.md#the-archive-is-damaged
