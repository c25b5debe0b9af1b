# Alerts for any number of replog clusters. They need the labels that prometheus.yml sets.
# "runbook" names the instructions; the Debian package installs them in /usr/share/doc/replog.
groups:
  - name: replog
    rules:
      # A Prometheus that sees only standbys has ReplogStandbysCutOff instead.
      - alert: ReplogNoLeader
        expr: |
          count by (cluster) (up{job="replog"}
            unless on (cluster, instance) last_over_time(replog_standby[24h]) == 1)
          unless count by (cluster) (replog_serving == 1)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "No member reports a leader, so appends probably fail."
          runbook: docs/operate/runbooks.md#there-is-no-leader

      - alert: ReplogScrapeFailing
        expr: up{job="replog"} == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Prometheus cannot read the metrics of {{ $labels.instance }}."
          runbook: docs/operate/runbooks.md#prometheus-cannot-reach-a-member

      - alert: ReplogMemberAway
        expr: |
          max by (cluster, peer) (replog_peer_online) == 0
          unless on (cluster, peer) replog_standby_lag_seconds
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Member {{ $labels.peer }} does not answer the leader."
          runbook: docs/operate/runbooks.md#one-machine-is-down

      - alert: ReplogMemberNotServing
        expr: |
          replog_serving == 0 and on (cluster) replog_serving == 1
          unless on (cluster, instance) replog_standby == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} serves no clients, although there is a leader."
          runbook: docs/operate/runbooks.md#a-member-does-not-serve

      - alert: ReplogMemberLagging
        expr: |
          max by (cluster, peer) (replog_peer_match_seq and replog_peer_online == 1)
          < on (cluster) group_left () max by (cluster) (replog_commit_seq offset 1m)
          unless on (cluster, peer) replog_standby_lag_seconds
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Member {{ $labels.peer }} is more than a minute behind the leader."
          runbook: docs/operate/runbooks.md#a-member-lags

      # The leader and the standby itself each notice this and the lag, so one region is enough.
      - alert: ReplogStandbyAway
        expr: |
          max by (cluster, peer) (replog_peer_online == 0 and replog_standby_lag_seconds)
          or count by (cluster, peer) (replog_standby_lag_seconds
            and on (cluster, instance) replog_leader == 0 and on (cluster) replog_serving == 1)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Standby {{ $labels.peer }} has no contact with the leader."
          runbook: docs/operate/runbooks.md#a-standby-is-away-or-lags

      # The limit is STANDBY_LAG_MS of server/status/health.c.
      - alert: ReplogStandbyLagging
        expr: |
          max by (cluster, peer) (replog_standby_lag_seconds) > 60
          unless on (cluster, peer) ALERTS{alertname="ReplogStandbyAway"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Standby {{ $labels.peer }} may lack more than the last minute of records."
          runbook: docs/operate/runbooks.md#a-standby-is-away-or-lags

      # Critical, because the Prometheus of the voters may be lost with them.
      - alert: ReplogStandbysCutOff
        expr: |
          count by (cluster) (replog_standby == 1)
          unless on (cluster) replog_leader > 0
          unless on (cluster) ALERTS{alertname="ReplogNoLeader"}
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "No standby reaches a leader: the voters or the link to them have failed."
          runbook: docs/operate/runbooks.md#the-standbys-reach-no-leader

      - alert: ReplogStoreLagging
        expr: replog_store_lag_seconds > 2
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The store of {{ $labels.instance }} is seconds behind its log."
          runbook: docs/operate/runbooks.md#a-store-lags

      - alert: ReplogMemberRestarting
        expr: changes(process_start_time_seconds{job="replog"}[1h]) > 3
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has restarted more than 3 times in an hour."
          runbook: docs/operate/runbooks.md#a-member-stops-by-itself

      - alert: ReplogFrequentElections
        expr: max by (cluster) (changes(replog_term[1h])) > 5
        labels: {severity: warning}
        annotations:
          summary: "There were more than 5 elections in an hour."
          runbook: docs/operate/runbooks.md#the-leader-changes-often

      - alert: ReplogDiskNearlyFull
        expr: |
          (replog_disk_free_bytes < 2 * replog_disk_reserve_bytes
            or replog_disk_free_bytes < 2 * replog_disk_reserve_bytes + replog_store_room_bytes
            or replog_disk_free_bytes < 0.05 * replog_disk_size_bytes)
          unless replog_space_low == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} is nearly full."
          runbook: docs/operate/runbooks.md#a-disk-is-full

      - alert: ReplogDiskFull
        expr: replog_space_low == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The disk of {{ $labels.instance }} is full."
          runbook: docs/operate/runbooks.md#a-disk-is-full

      - alert: ReplogDiskSlow
        expr: rate(replog_sync_seconds_sum[5m]) / rate(replog_sync_seconds_count[5m]) > 0.25
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "An fsync of {{ $labels.instance }} takes more than 250 ms on average."
          runbook: docs/operate/runbooks.md#disks-are-slow

      - alert: ReplogAppendsSlow
        expr: |
          histogram_quantile(0.99, sum by (cluster, le) (rate(replog_append_seconds_bucket[5m])))
          > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "More than 1 % of the appends take longer than a second."
          runbook: docs/operate/runbooks.md#appends-are-slow

      - alert: ReplogCallsRejected
        expr: |
          sum by (cluster) (rate(replog_rpc_handled_total{status="RESOURCE_EXHAUSTED"}[2m])) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Calls keep failing with RESOURCE_EXHAUSTED."
          runbook: docs/operate/runbooks.md#calls-are-rejected

      - alert: ReplogTruncationHeldByMember
        expr: |
          min by (cluster, peer) (replog_truncation_held_by{peer!=""})
          == min by (cluster, peer) (replog_truncation_held_by offset 5m)
          unless on (cluster, peer) replog_standby_lag_seconds
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "Member {{ $labels.peer }} holds back truncation, so the log grows."
          runbook: docs/operate/runbooks.md#one-machine-is-down

      # The next two alerts name a cause that also holds the position of a shared consumer. The
      # rules after them leave that consumer out meanwhile, so keep their order.
      - alert: ReplogJobsAtLimit
        expr: |
          max by (cluster, log_id, consumer) (replog_consumer_jobs_at_limit == 1
            and (replog_consumer_jobs_oldest_seconds > 300 or replog_consumer_jobs_parked > 0)
            unless replog_consumer_jobs_paused == 1)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: >-
            Consumer {{ or $labels.consumer "(name hidden)" }} of the log with id
            {{ $labels.log_id }} opens no further jobs.
          runbook: docs/operate/runbooks.md#a-consumer-opens-no-further-jobs

      # Jobs are parked briefly on their way to a dead-letter log. Their number then falls often.
      - alert: ReplogJobsParked
        expr: |
          max by (cluster, log_id, consumer) (replog_consumer_jobs_parked > 0
            unless resets(replog_consumer_jobs_parked[5m]) > 2
            unless replog_consumer_jobs_paused == 1)
          unless on (cluster, log_id, consumer)
            ALERTS{alertname="ReplogJobsAtLimit", alertstate="firing"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: >-
            Consumer {{ or $labels.consumer "(name hidden)" }} of the log with id
            {{ $labels.log_id }} has parked jobs.
          runbook: docs/operate/runbooks.md#jobs-are-parked

      - alert: ReplogTruncationHeldByConsumer
        expr: |
          min by (cluster, consumer) (replog_truncation_held_by{consumer!=""})
          unless on (cluster, consumer)
            ALERTS{alertname=~"ReplogJobs.+", alertstate="firing", log_id="0"}
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "Consumer {{ $labels.consumer }} holds back truncation, so the log grows."
          runbook: docs/operate/runbooks.md#a-consumer-holds-back-the-log

      # The lag has not shrunk in 30 minutes, and it is large or the consumer stands still.
      - alert: ReplogConsumerFallsBehind
        expr: >-
          min by (cluster, consumer) (min_over_time(replog_consumer_lag_seqs[30m])) > 0
          and min by (cluster, consumer) (
            replog_consumer_lag_seqs - replog_consumer_lag_seqs offset 30m) >= 0
          and (min by (cluster, consumer) (replog_consumer_lag_seqs) > 100000
            or max by (cluster, consumer) (changes(replog_consumer_next_seq[30m])) == 0)
          unless on (cluster, consumer)
            ALERTS{alertname=~"ReplogJobs.+", alertstate="firing", log_id="0"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Consumer {{ $labels.consumer }} has stopped, or cannot keep up."
          runbook: docs/operate/runbooks.md#a-consumer-falls-behind

      # The same for the slowest consumer of a named log. The difference is what it has processed.
      - alert: ReplogNamedLogLags
        expr: >-
          min by (cluster, log_id) (min_over_time(replog_named_log_lag_records[30m])) > 0
          and min by (cluster, log_id) (
            replog_named_log_lag_records - replog_named_log_lag_records offset 30m) >= 0
          and (min by (cluster, log_id) (replog_named_log_lag_records) > 100000
            or max by (cluster, log_id) (
              (replog_named_log_appended_records_total - replog_named_log_lag_records)
              - (replog_named_log_appended_records_total offset 30m
                - replog_named_log_lag_records offset 30m)) <= 0)
          unless on (cluster, log_id) replog_consumer_jobs_paused == 1
          unless on (cluster, log_id) ALERTS{alertname=~"ReplogJobs.+", alertstate="firing"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A consumer of the log with id {{ $labels.log_id }} has stopped, or is too slow."
          runbook: docs/operate/runbooks.md#a-consumer-falls-behind

      - alert: ReplogNamedLogHeldByConsumer
        expr: |
          max by (cluster, log_id) (replog_named_log_held_bytes) > 0
          unless on (cluster, log_id) ALERTS{alertname=~"ReplogJobs.+", alertstate="firing"}
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "A consumer holds back the log with id {{ $labels.log_id }}, so it grows."
          runbook: docs/operate/runbooks.md#a-consumer-holds-back-the-log

      - alert: ReplogNamedLogConsumerLost
        expr: max by (cluster) (replog_named_logs_lost_consumers) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Records of a named log were dropped before a consumer had processed them."
          runbook: docs/operate/runbooks.md#a-consumer-is-lost

      # A member that lags still has timers that the leader has ended.
      - alert: ReplogTimersLate
        expr: >-
          max by (cluster) (replog_named_logs_timer_late_seconds
            and on (cluster, instance) replog_role{role="leader"} == 1) > 5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Records for later, or expiries of keys, are more than 5 seconds late."
          runbook: docs/operate/runbooks.md#timers-are-late

      - alert: ReplogClockDiffers
        expr: max by (cluster, member) (abs(replog_member_clock_offset_seconds)) > 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The clock of member {{ $labels.member }} differs from the cluster's time."
          runbook: docs/operate/runbooks.md#a-clock-is-wrong

      - alert: ReplogTopicIncomplete
        expr: >-
          max by (cluster) (replog_topics_incomplete
            and on (cluster, instance) replog_role{role="leader"} == 1) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A topic lacks a partition."
          runbook: docs/operate/runbooks.md#a-topic-lacks-a-partition

      # The age falls when the oldest transaction ends.
      - alert: ReplogTransactionOpen
        expr: >-
          max by (cluster) (replog_transactions_oldest_seconds > 10
            and resets(replog_transactions_oldest_seconds[5m]) == 0
            and on (cluster, instance) replog_role{role="leader"} == 1)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "A transaction has held readers back for more than 10 minutes."
          runbook: docs/operate/runbooks.md#a-transaction-stays-open

      - alert: ReplogKafkaGroupStalled
        expr: >-
          max by (cluster, group_id, group, topic_id, topic) (
            replog_kafka_group_topic_lag_records > 0
            and changes(replog_kafka_group_topic_position[5m]) == 0
            and on (cluster, instance) replog_role{role="leader"} == 1)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "A group of Kafka's clients has records to read, and commits no progress."
          runbook: docs/operate/runbooks.md#a-kafka-group-makes-no-progress

      - alert: ReplogShareGroupFailing
        expr: >-
          max by (cluster, group_id, group) (replog_kafka_group_failing_records > 0
            and on (cluster, instance) replog_role{role="leader"} == 1)
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "A share group always has unfinished records whose delivery has failed."
          runbook: docs/operate/runbooks.md#a-kafka-group-makes-no-progress

      - alert: ReplogKafkaGroupsOmitted
        expr: max by (cluster) (replog_kafka_groups_omitted) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Some groups with members have no metrics, so no alert watches their lag."
          runbook: docs/operate/runbooks.md#a-kafka-group-makes-no-progress

      # Leaves out the requests of tools, and the errors by which clients learn of elections, new
      # topics, expired sessions, open transactions and rebalances.
      - alert: ReplogKafkaRequestsFail
        expr: |
          sum by (cluster, api, error) (rate(replog_kafka_errors_total{
            api!~"ApiVersions|(Describe|Create|Delete|Elect).*|.*(Describe|Delete|Configs)",
            error!~".*LEADER.*|NOT_COORDINATOR|COORDINATOR_LOAD_IN_PROGRESS",
            error!~"CONCURRENT_TRANSACTIONS|UNSTABLE_OFFSET_COMMIT",
            error!~"UNKNOWN_TOPIC.*|OFFSET_OUT_OF_RANGE|.*FETCH_SESSION.*|GROUP_ID_NOT_FOUND",
            error!~"REBALANCE_IN_PROGRESS|ILLEGAL_GENERATION|.*MEMBER_(ID|EPOCH).*"}[2m])) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.api }} requests keep failing with {{ $labels.error }}."
          runbook: docs/operate/runbooks.md#kafka-requests-fail

      - alert: ReplogArchiveFails
        expr: replog_archive_condition{condition=~"failing|suspended"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The archive of {{ $labels.instance }} is {{ $labels.condition }}."
          runbook: docs/operate/runbooks.md#the-archive-fails

      - alert: ReplogArchiveLags
        expr: max by (cluster) (replog_archive_lag_seconds) > 10
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The backup in the archive lacks more than the last 10 seconds."
          runbook: docs/operate/runbooks.md#the-archive-fails

      - alert: ReplogArchiveDamaged
        expr: replog_archive_condition{condition="damaged"} == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has found a missing or damaged object in the archive."
          runbook: docs/operate/runbooks.md#the-archive-is-damaged

      - alert: ReplogDamageFound
        expr: increase(replog_scrub_errors_total[6h]) > 0 or increase(replog_repairs_total[6h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} has returned wrong data."
          runbook: docs/operate/runbooks.md#a-disk-returns-wrong-data

      - alert: ReplogDamageNotRepaired
        expr: replog_damaged == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The log of {{ $labels.instance }} is damaged, and has not been repaired."
          runbook: docs/operate/runbooks.md#a-disk-returns-wrong-data

      - alert: ReplogRecordsLost
        expr: max by (cluster) (replog_lost_ranges) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "No member can read some records. 'replog status' names them."
          runbook: docs/operate/runbooks.md#a-disk-returns-wrong-data

      - alert: ReplogScrubOverdue
        expr: replog_scrub_age_seconds > 48 * 3600
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has not finished a scrub for 48 hours."
          runbook: docs/operate/runbooks.md#the-scrub-is-overdue

      - alert: ReplogRightsDoubtful
        expr: |
          replog_rights_doubtful == 1 and on (cluster) replog_serving == 1
          unless on (cluster, instance) replog_standby == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot confirm the users and ACLs, and uses none."
          runbook: docs/operate/runbooks.md#users-and-acls-do-not-count

      - alert: ReplogRightsUnconfirmed
        expr: |
          max by (cluster) (replog_rights_unconfirmed
            unless on (cluster, instance) replog_standby == 1) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} passwords and ACLs were made without TLS, and do not count."
          runbook: docs/operate/runbooks.md#users-and-acls-do-not-count

      - alert: ReplogCertificateExpiresSoon
        expr: replog_certificate_expiry_timestamp_seconds - time() < 14 * 24 * 3600
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The certificate of {{ $labels.instance }} has less than 14 days left."
          runbook: docs/operate/runbooks.md#a-certificate-expires
