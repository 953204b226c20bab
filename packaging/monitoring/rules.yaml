# Prometheus rules for Keelson: recorded series and alerts.
#
# Each cluster needs a Prometheus job of its own, with "keelson" in its name. The alerts are tested by rules_test.yaml
# and by test/external/monitoring. Each one says what happened (summary), what it means and what to do (description).
groups:
  - name: keelson.recorded
    rules:
      # The 99th percentile of the time of one sync of the raft log, in seconds. Every write waits for such syncs.
      - record: job_instance:wal_fsync_seconds:p99_rate5m
        expr: histogram_quantile(0.99, sum by (job, instance, le) (rate(etcd_disk_wal_fsync_duration_seconds_bucket{job=~".*keelson.*"}[5m])))
      # The part of the space quota that is used, from 0 to 1.
      - record: job_instance:quota_used:ratio
        expr: etcd_mvcc_db_total_size_in_bytes{job=~".*keelson.*"} / etcd_server_quota_backend_bytes{job=~".*keelson.*"}

  - name: keelson.alerts
    rules:
      - alert: KeelsonNoLeader
        expr: max by (job) (etcd_server_has_leader{job=~".*keelson.*"}) == 0 or max by (job) (up{job=~".*keelson.*"}) == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "Cluster {{ $labels.job }} has no leader."
          description: >-
            The cluster accepts no writes and no linearizable reads, because fewer than a majority of its members run and
            are connected. Acknowledged writes are not lost. Find out with "keelson status --cluster" which members are
            missing, and start or reconnect enough of them.
          runbook_url: https://github.com/keelson-db/keelson/blob/main/docs/guide/troubleshooting.md#no-leader

      - alert: KeelsonMemberDown
        # Other members count as well, because a pod that does not exist is no target of Prometheus. Read replicas are left
        # out; members of earlier releases have no metric for them.
        expr: >-
          sum by (job) (up{job=~".*keelson.*"} - keelson_read_replica{job=~".*keelson.*"} or up{job=~".*keelson.*"})
          < max by (job) (
            sum by (job, instance) (etcd_network_known_peers{job=~".*keelson.*"}) - sum by (job, instance) (keelson_read_replicas{job=~".*keelson.*"})
            or sum by (job, instance) (etcd_network_known_peers{job=~".*keelson.*"})
          )
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Only {{ $value }} members of cluster {{ $labels.job }} answer."
          description: >-
            At least one member of the member list is down or cannot be scraped. The cluster survives fewer further
            failures, or none. Find the member with "keelson status --cluster", read the last line of its log and start
            it again. If its machine is lost, replace the member.
          runbook_url: https://github.com/keelson-db/keelson/blob/main/docs/guide/troubleshooting.md#a-member-is-down

      - alert: KeelsonMemberWithoutLeader
        expr: >-
          (etcd_server_has_leader{job=~".*keelson.*"} + keelson_read_replica{job=~".*keelson.*"} or etcd_server_has_leader{job=~".*keelson.*"}) == 0
          and on (job) max by (job) (etcd_server_has_leader{job=~".*keelson.*"}) == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Member {{ $labels.instance }} of cluster {{ $labels.job }} is not connected to the leader."
          description: >-
            The process runs, but it serves no writes and no linearizable reads, and the cluster survives one failure
            less. Its log repeats "no connection to a member" with the reason: the network, a name or a certificate.
          runbook_url: https://github.com/keelson-db/keelson/blob/main/docs/guide/troubleshooting.md#a-member-cannot-reach-the-others

      - alert: KeelsonReplicaDown
        expr: max by (job) (keelson_read_replicas{job=~".*keelson.*"}) - sum by (job) (keelson_read_replica{job=~".*keelson.*"}) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value }} read replicas of cluster {{ $labels.job }} do not answer."
          description: >-
            They are down or cannot be scraped. The quorum is not affected. Find them with "keelson doctor", and start or
            remove them.
          runbook_url: https://github.com/keelson-db/keelson/blob/main/docs/guide/read-replicas.md#watch-a-replica

      - alert: KeelsonReplicaBehind
        expr: keelson_read_replica_lag_seconds{job=~".*keelson.*"} > 10
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Read replica {{ $labels.instance }} of cluster {{ $labels.job }} is {{ $value | humanizeDuration }} behind."
          description: >-
            It is cut off from the leader, or too slow for the writes. Its watches and serializable reads are late, and a
            recovery from it would lose that much. The quorum is not affected. "keelson doctor" says which it is.
          runbook_url: https://github.com/keelson-db/keelson/blob/main/docs/guide/read-replicas.md#watch-a-replica

      - alert: KeelsonLeaderChangesOften
        expr: max by (job) (increase(etcd_server_leader_changes_seen_total{job=~".*keelson.*"}[15m])) > 4
        labels:
          severity: warning
        annotations:
          summary: "The leader of cluster {{ $labels.job }} has changed {{ $value | humanize }} times in 15 minutes."
          description: >-
            Writes pause during each election. The usual reasons are a slow disk, members without enough processor time,
            and a bad network. Compare the time of disk syncs and the round-trip times of the members.
          runbook_url: https://github.com/keelson-db/keelson/blob/main/docs/guide/troubleshooting.md#a-slow-disk

      - alert: KeelsonProposalsFail
        expr: sum by (job) (increase(etcd_server_proposals_failed_total{job=~".*keelson.*"}[5m])) > 5
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value | humanize }} writes to cluster {{ $labels.job }} failed in 5 minutes."
          description: >-
            Writes time out or are refused because too many are waiting: the clients write more than the disks or the
            network take, or the cluster repeatedly loses its leader. Check the time of disk syncs first, then the number
            of writes per client.
          runbook_url: https://github.com/keelson-db/keelson/blob/main/docs/guide/troubleshooting.md#other-symptoms

      - alert: KeelsonDiskSlow
        expr: job_instance:wal_fsync_seconds:p99_rate5m{job=~".*keelson.*"} > 0.1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "The disk of member {{ $labels.instance }} needs {{ $value | humanizeDuration }} for a sync."
          description: >-
            One in a hundred syncs of the raft log takes longer than this. Writes wait for the disks of a majority, so
            they are slow if this is true for several members. Find the process that competes for the disk, or move the
            log to a faster one with --wal-dir.
          runbook_url: https://github.com/keelson-db/keelson/blob/main/docs/guide/troubleshooting.md#a-slow-disk

      - alert: KeelsonDiskStalled
        expr: keelson_storage_disk_stall_seconds{job=~".*keelson.*"} > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "A write to the disk of member {{ $labels.instance }} has not returned for {{ $value | humanizeDuration }}."
          description: >-
            The disk does not answer. The member fails its health checks, and a leader transfers leadership. Check the
            disk and its driver; if it does not recover, replace the member.
          runbook_url: https://github.com/keelson-db/keelson/blob/main/docs/guide/troubleshooting.md#a-slow-disk

      - alert: KeelsonDiskNearlyFull
        expr: keelson_storage_disk_available_bytes{job=~".*keelson.*"} < 512 * 1024 * 1024 and keelson_storage_disk_available_bytes > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "The disk of member {{ $labels.instance }} has only {{ $value | humanize1024 }}B left."
          description: >-
            The member will refuse writes. Free space on the disk, but never delete files in state/ or log/ of the
            data directory. If the data itself has grown, delete keys that are not needed and compact the history.
          runbook_url: https://github.com/keelson-db/keelson/blob/main/docs/guide/troubleshooting.md#the-disk-is-full

      - alert: KeelsonBackupBehind
        expr: max by (job, store) (keelson_backup_lag_seconds{job=~".*keelson.*"}) > 60
        labels:
          severity: warning
        annotations:
          summary: "The continuous backup of cluster {{ $labels.job }} has lacked something for {{ $value | humanizeDuration }}."
          description: >-
            {{ $labels.store }} accepts nothing, or a member cannot read it. What was written since then is lost if all
            members are lost. "keelson doctor" says which member is affected, and its log why. The backup continues by
            itself.
          runbook_url: https://github.com/keelson-db/keelson/blob/main/docs/guide/troubleshooting.md#the-backup-is-unhealthy

      - alert: KeelsonBackupFailing
        expr: max by (job, store) (keelson_backup_failing{job=~".*keelson.*"}) == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The continuous backup of cluster {{ $labels.job }} fails."
          description: >-
            A member cannot read or write {{ $labels.store }}, or cannot restore it with its keys. A restore may not reach the
            present state. "keelson doctor" says why.
          runbook_url: https://github.com/keelson-db/keelson/blob/main/docs/guide/troubleshooting.md#the-backup-is-unhealthy

      - alert: KeelsonBackupKeyMissing
        expr: max by (job, store) (keelson_backup_key_missing{job=~".*keelson.*"}) == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The continuous backup of cluster {{ $labels.job }} needs a key that a member lacks."
          description: >-
            Some moments in {{ $labels.store }} cannot be restored without an earlier encryption key. "keelson doctor" names
            it. Add it again, below the present one, until these moments have expired.
          runbook_url: https://github.com/keelson-db/keelson/blob/main/docs/guide/troubleshooting.md#the-backup-is-unhealthy

      - alert: KeelsonBackupGap
        expr: time() - (max by (job, store) (keelson_backup_gap_end_timestamp_seconds{job=~".*keelson.*"}) > 0) < 86400
        labels:
          severity: warning
        annotations:
          summary: "The continuous backup of cluster {{ $labels.job }} has a gap."
          description: >-
            A recent period cannot be restored from {{ $labels.store }}: objects were damaged, have vanished or could not be
            stored. "keelson backup list" shows what is left. The alert ends a day after the gap.
          runbook_url: https://github.com/keelson-db/keelson/blob/main/docs/guide/troubleshooting.md#the-backup-is-unhealthy

      - alert: KeelsonBackupUnproven
        expr: max by (job, store) (keelson_backup_unproven{job=~".*keelson.*"}) == 1
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "The continuous backup of cluster {{ $labels.job }} could not be restored for a check."
          description: >-
            The backup in {{ $labels.store }} may be useless when you need it. "keelson doctor" says why, and
            "keelson backup verify" which object is damaged. If one is, the member stores a new base by itself and checks
            it within an hour.
          runbook_url: https://github.com/keelson-db/keelson/blob/main/docs/guide/troubleshooting.md#the-backup-is-unhealthy

      - alert: KeelsonQuotaNearlyUsed
        expr: max by (job) (job_instance:quota_used:ratio{job=~".*keelson.*"}) > 0.85
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Cluster {{ $labels.job }} uses {{ $value | humanizePercentage }} of its space quota."
          description: >-
            When the quota is used up, all writes that need space are refused. Delete keys that are not needed, compact
            the history or enable automatic compaction, or raise --quota-backend-bytes.
          runbook_url: https://github.com/keelson-db/keelson/blob/main/docs/guide/disk.md#quota-and-compaction

      - alert: KeelsonPrefixNearlyFull
        expr: >-
          max by (job, prefix, resource) (keelson_quota_used{job=~".*keelson.*", mode="enforce"} / keelson_quota_limit{job=~".*keelson.*"}) >= 0.9
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Prefix {{ $labels.prefix }} of cluster {{ $labels.job }} has used {{ $value | humanizePercentage }} of its {{ $labels.resource }}."
          description: >-
            When it is full, writes that would grow it are refused. Delete keys of this prefix, or raise its limit with
            keelson quota set.
          runbook_url: https://github.com/keelson-db/keelson/blob/main/docs/guide/quotas.md#who-is-held-back

      - alert: KeelsonQuotaRefusing
        expr: sum by (job, prefix, user, resource) (rate(keelson_quota_exceeded_total{job=~".*keelson.*", mode="enforce"}[5m])) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Cluster {{ $labels.job }} holds requests back: {{ $labels.prefix }}{{ $labels.user }} is at its limit on {{ $labels.resource }}."
          description: >-
            Other prefixes and users are not affected. keelson doctor names the clients. Repair them, or raise the limit with
            keelson quota set.
          runbook_url: https://github.com/keelson-db/keelson/blob/main/docs/guide/quotas.md#who-is-held-back

      - alert: KeelsonMemoryLimiting
        # On average at least one request waits, or some are refused or dropped.
        expr: >-
          rate(keelson_memory_wait_seconds_total{job=~".*keelson.*"}[5m]) >= 1
          or rate(keelson_memory_refused_total{job=~".*keelson.*"}[5m]) > 0
          or rate(keelson_memory_dropped_total{job=~".*keelson.*"}[5m]) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Member {{ $labels.instance }} holds clients back: its memory for {{ $labels.pool }} is used up."
          description: >-
            Large requests wait or are refused; small ones are not affected. keelson doctor names the clients. Repair them, or
            give the member more memory and raise --memory-limit.
          runbook_url: https://github.com/keelson-db/keelson/blob/main/docs/guide/memory.md#who-is-held-back

      - alert: KeelsonAlarmNospace
        expr: max by (job) (etcd_debugging_server_alarms{job=~".*keelson.*", alarm_type="NOSPACE"}) == 1
        labels:
          severity: critical
        annotations:
          summary: "Cluster {{ $labels.job }} refuses writes: its space quota is used up."
          description: >-
            Reads and deletes still work. Delete keys that are not needed and compact the history; the alarm then clears
            itself. If nothing can be deleted, start the members with a larger --quota-backend-bytes.
          runbook_url: https://github.com/keelson-db/keelson/blob/main/docs/guide/troubleshooting.md#alarm-nospace

      - alert: KeelsonAlarmCorrupt
        expr: max by (job, server_id) (etcd_debugging_server_alarms{job=~".*keelson.*", alarm_type="CORRUPT"}) == 1
        labels:
          severity: critical
        annotations:
          summary: "Cluster {{ $labels.job }} refuses writes: the data of member {{ $labels.server_id }} is wrong."
          description: >-
            The member's data differs from that of the others, or its disk has damaged it. Do not clear the alarm. Keep a
            copy of the member's data directory, check its disk, and replace its data.
          runbook_url: https://github.com/keelson-db/keelson/blob/main/docs/guide/troubleshooting.md#alarm-corrupt
