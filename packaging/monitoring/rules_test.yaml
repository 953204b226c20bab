# Tests of the alerts: promtool test rules rules_test.yaml
#
# Each test has the metrics of a cluster of three members, one sample per minute, and the alerts that fire.
rule_files: [rules.yaml]
evaluation_interval: 1m

tests:
  - name: a healthy cluster next to a job that is not Keelson
    interval: 1m
    input_series:
      - {series: 'up{job="keelson", instance="a"}', values: 1x60}
      - {series: 'up{job="keelson", instance="b"}', values: 1x60}
      - {series: 'up{job="keelson", instance="c"}', values: 1x60}
      - {series: 'up{job="node", instance="a"}', values: 0x60}
      - {series: 'etcd_server_has_leader{job="keelson", instance="a"}', values: 1x60}
      - {series: 'etcd_server_has_leader{job="etcd", instance="a"}', values: 0x60}
      - {series: 'etcd_network_known_peers{job="keelson", instance="a", Remote="1"}', values: 1x60}
      - {series: 'etcd_network_known_peers{job="keelson", instance="a", Remote="2"}', values: 1x60}
      - {series: 'etcd_network_known_peers{job="keelson", instance="a", Remote="3"}', values: 1x60}
      # One election, one failed write and 50 ms for a sync are no reason to wake anybody.
      - {series: 'etcd_server_leader_changes_seen_total{job="keelson", instance="a"}', values: 1x20 2x40}
      - {series: 'etcd_server_proposals_failed_total{job="keelson", instance="a"}', values: 0x20 1x40}
      - {series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="keelson", instance="a", le="0.032"}', values: 0x60}
      - {series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="keelson", instance="a", le="0.064"}', values: 0+100x60}
      - {series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="keelson", instance="a", le="+Inf"}', values: 0+100x60}
      - {series: 'keelson_storage_disk_stall_seconds{job="keelson", instance="a"}', values: 0x60}
      - {series: 'keelson_backup_lag_seconds{job="keelson", instance="a", store="file:///b"}', values: 0x20 59 0x40}
      - {series: 'etcd_mvcc_db_total_size_in_bytes{job="keelson", instance="a"}', values: 500x60}
      - {series: 'etcd_server_quota_backend_bytes{job="keelson", instance="a"}', values: 1000x60}
    promql_expr_test:
      - {expr: ALERTS, eval_time: 15m}
      - {expr: ALERTS, eval_time: 60m}
      - expr: job_instance:quota_used:ratio
        eval_time: 60m
        exp_samples: [{labels: 'job_instance:quota_used:ratio{job="keelson", instance="a"}', value: 0.5}]

  - name: a pod of three does not exist, so that Prometheus has no target for it
    interval: 1m
    input_series:
      - {series: 'up{job="keelson", instance="a"}', values: 1x60}
      - {series: 'up{job="keelson", instance="b"}', values: 1x60}
      - {series: 'up{job="keelson", instance="c"}', values: 1x20 stale}
      - {series: 'etcd_server_has_leader{job="keelson", instance="a"}', values: 1x60}
      - {series: 'etcd_network_known_peers{job="keelson", instance="a", Remote="1"}', values: 1x60}
      - {series: 'etcd_network_known_peers{job="keelson", instance="a", Remote="2"}', values: 1x60}
      - {series: 'etcd_network_known_peers{job="keelson", instance="a", Remote="3"}', values: 1x60}
    promql_expr_test:
      - {expr: ALERTS, eval_time: 20m}
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="KeelsonMemberDown", job="keelson"}', value: 1}]

  - name: a read replica is cut off, then it is down, then it is back and a voter is down
    interval: 1m
    input_series:
      - {series: 'up{job="keelson", instance="a"}', values: 1x80}
      - {series: 'up{job="keelson", instance="b"}', values: 1x60 0x19}
      - {series: 'up{job="keelson", instance="r"}', values: 1x40 0x19 1x19}
      - {series: 'etcd_server_has_leader{job="keelson", instance="a"}', values: 1x80}
      - {series: 'etcd_server_has_leader{job="keelson", instance="r"}', values: 1x20 0x19 stale _x19 1x19}
      - {series: 'keelson_read_replica{job="keelson", instance="a"}', values: 0x80}
      - {series: 'keelson_read_replica{job="keelson", instance="r"}', values: 1x40 stale _x19 1x19}
      - {series: 'keelson_read_replica_lag_seconds{job="keelson", instance="r"}', values: 1x20 60+60x19 stale _x19 1x19}
      - {series: 'keelson_read_replicas{job="keelson", instance="a"}', values: 1x80}
      - {series: 'etcd_network_known_peers{job="keelson", instance="a", Remote="1"}', values: 1x80}
      - {series: 'etcd_network_known_peers{job="keelson", instance="a", Remote="2"}', values: 1x80}
      - {series: 'etcd_network_known_peers{job="keelson", instance="a", Remote="3"}', values: 1x80}
    promql_expr_test:
      - {expr: ALERTS, eval_time: 20m}
      - expr: count by (alertname) (ALERTS)
        eval_time: 35m
        exp_samples: [{labels: '{alertname="KeelsonReplicaBehind"}', value: 1}]
      - expr: count by (alertname) (ALERTS)
        eval_time: 55m
        exp_samples: [{labels: '{alertname="KeelsonReplicaDown"}', value: 1}]
      - expr: count by (alertname) (ALERTS)
        eval_time: 75m
        exp_samples: [{labels: '{alertname="KeelsonMemberDown"}', value: 1}]

  - name: one member is cut off, then no member has a leader, then none answers
    interval: 1m
    input_series:
      - {series: 'up{job="keelson", instance="a"}', values: 1x40 0x20}
      - {series: 'up{job="keelson", instance="b"}', values: 1x40 0x20}
      - {series: 'etcd_server_has_leader{job="keelson", instance="a"}', values: 1x20 0x20 stale}
      - {series: 'etcd_server_has_leader{job="keelson", instance="b"}', values: 0x40 stale}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{alertname="KeelsonMemberWithoutLeader", instance="b"}', value: 1}]
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="KeelsonNoLeader"}', value: 1}]
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 55m
        exp_samples: [{labels: '{alertname="KeelsonNoLeader"}', value: 1}]

  - name: an election and twenty failed writes every minute
    interval: 1m
    input_series:
      - {series: 'etcd_server_leader_changes_seen_total{job="keelson", instance="a"}', values: 0+1x60}
      - {series: 'etcd_server_proposals_failed_total{job="keelson", instance="a"}', values: 0+20x60}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="KeelsonLeaderChangesOften"}', value: 1}
          - {labels: '{alertname="KeelsonProposalsFail"}', value: 1}

  - name: one disk is slow, another one does not answer, and the third one is nearly full
    interval: 1m
    input_series:
      - {series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="keelson", instance="a", le="0.128"}', values: 0x60}
      - {series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="keelson", instance="a", le="0.256"}', values: 0+100x60}
      - {series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="keelson", instance="a", le="+Inf"}', values: 0+100x60}
      - {series: 'keelson_storage_disk_stall_seconds{job="keelson", instance="b"}', values: 0x20 30+60x40}
      - {series: 'keelson_storage_disk_available_bytes{job="keelson", instance="b"}', values: 1000000000x60}
      - {series: 'keelson_storage_disk_available_bytes{job="keelson", instance="c"}', values: 100000000x60}
      - {series: 'keelson_storage_disk_available_bytes{job="keelson", instance="unknown"}', values: 0x60}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="KeelsonDiskSlow", instance="a"}', value: 1}
          - {labels: '{alertname="KeelsonDiskStalled", instance="b"}', value: 1}
          - {labels: '{alertname="KeelsonDiskNearlyFull", instance="c"}', value: 1}

  - name: one of two stores for the continuous backup accepts nothing, and the other one cannot be restored
    interval: 1m
    input_series:
      - {series: 'keelson_backup_lag_seconds{job="keelson", instance="a", store="file:///b"}', values: 0x60}
      - {series: 'keelson_backup_lag_seconds{job="keelson", instance="a", store="s3://c"}', values: 0x20 30+60x40}
      - {series: 'keelson_backup_lag_seconds{job="keelson", instance="b", store="s3://c"}', values: 0x20 33+60x40}
      - {series: 'keelson_backup_unproven{job="keelson", instance="a", store="file:///b"}', values: 0x5 1x55}
      - {series: 'keelson_backup_unproven{job="keelson", instance="b", store="file:///b"}', values: 0x60}
      - {series: 'keelson_backup_failing{job="keelson", instance="a", store="s3://c"}', values: 1x60}
      - {series: 'keelson_backup_failing{job="keelson", instance="a", store="file:///b"}', values: 0x60}
      - {series: 'keelson_backup_key_missing{job="keelson", instance="b", store="file:///b"}', values: 1x60}
      - {series: 'keelson_backup_gap_end_timestamp_seconds{job="keelson", instance="a", store="s3://c"}', values: 600x60}
      - {series: 'keelson_backup_gap_end_timestamp_seconds{job="keelson", instance="a", store="file:///b"}', values: 0x60}
    promql_expr_test:
      - expr: count by (alertname, store) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="KeelsonBackupBehind", store="s3://c"}', value: 1}
          - {labels: '{alertname="KeelsonBackupFailing", store="s3://c"}', value: 1}
          - {labels: '{alertname="KeelsonBackupGap", store="s3://c"}', value: 1}
          - {labels: '{alertname="KeelsonBackupKeyMissing", store="file:///b"}', value: 1}
          - {labels: '{alertname="KeelsonBackupUnproven", store="file:///b"}', value: 1}

  - name: one prefix is full and refuses writes, and the quota of another one only reports
    interval: 1m
    input_series:
      - {series: 'keelson_quota_limit{job="keelson", instance="a", prefix="/a/", resource="keys", mode="enforce"}', values: 100x60}
      - {series: 'keelson_quota_used{job="keelson", instance="a", prefix="/a/", resource="keys", mode="enforce"}', values: 100x60}
      - {series: 'keelson_quota_exceeded_total{job="keelson", instance="a", prefix="/a/", resource="keys", mode="enforce"}', values: 0+5x60}
      - {series: 'keelson_quota_limit{job="keelson", instance="a", prefix="/b/", resource="keys", mode="report"}', values: 100x60}
      - {series: 'keelson_quota_used{job="keelson", instance="a", prefix="/b/", resource="keys", mode="report"}', values: 200x60}
      - {series: 'keelson_quota_exceeded_total{job="keelson", instance="a", prefix="/b/", resource="reads", mode="report"}', values: 0+5x60}
    promql_expr_test:
      - expr: count by (alertname, prefix) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="KeelsonPrefixNearlyFull", prefix="/a/"}', value: 1}
          - {labels: '{alertname="KeelsonQuotaRefusing", prefix="/a/"}', value: 1}

  - name: clients wait for memory, are refused or are dropped, and on one member they wait only briefly
    interval: 1m
    input_series:
      - {series: 'keelson_memory_wait_seconds_total{job="keelson", instance="a", pool="reads"}', values: 0+120x60}
      - {series: 'keelson_memory_refused_total{job="keelson", instance="b", pool="requests"}', values: 0+1x60}
      - {series: 'keelson_memory_dropped_total{job="keelson", instance="c", pool="watches"}', values: 0+1x60}
      - {series: 'keelson_memory_wait_seconds_total{job="keelson", instance="d", pool="reads"}', values: 0+5x60}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="KeelsonMemoryLimiting", instance="a"}', value: 1}
          - {labels: '{alertname="KeelsonMemoryLimiting", instance="b"}', value: 1}
          - {labels: '{alertname="KeelsonMemoryLimiting", instance="c"}', value: 1}

  - name: the quota is nearly used up, and both alarms are raised
    interval: 1m
    input_series:
      - {series: 'etcd_mvcc_db_total_size_in_bytes{job="keelson", instance="a"}', values: 900x60}
      - {series: 'etcd_server_quota_backend_bytes{job="keelson", instance="a"}', values: 1000x60}
      # Every member exports the alarms of all members.
      - {series: 'etcd_debugging_server_alarms{job="keelson", instance="a", server_id="1", alarm_type="NOSPACE"}', values: 1x60}
      - {series: 'etcd_debugging_server_alarms{job="keelson", instance="a", server_id="2", alarm_type="CORRUPT"}', values: 1x60}
      - {series: 'etcd_debugging_server_alarms{job="keelson", instance="b", server_id="2", alarm_type="CORRUPT"}', values: 1x60}
    promql_expr_test:
      - expr: count by (alertname, server_id) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="KeelsonQuotaNearlyUsed"}', value: 1}
          - {labels: '{alertname="KeelsonAlarmNospace"}', value: 1}
          - {labels: '{alertname="KeelsonAlarmCorrupt", server_id="2"}', value: 1}
