# Alerting rules for Prometheus. Add this file to rule_files; see docs/operations/monitoring.md#set-up-a-dashboard-and-alerts.
groups:
  - name: kvnode
    rules:
      - alert: KvnodeMemberDown
        expr: kvnode_members{state="connected"} < ignoring (state) kvnode_members{state="known"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A member is down, or this node is cut off from it.
          runbook_url: https://github.com/kvnode/kvnode/blob/main/docs/operations/cluster.md#a-member-is-down

      - alert: KvnodeConditionsNotAtomic
        expr: kvnode_link_missing == 1 and ignoring (member) kvnode_conditions_atomic == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Conditions and counters are not atomic, because links are missing, such as that from this node to {{ $labels.member }}.
          runbook_url: https://github.com/kvnode/kvnode/blob/main/docs/operations/cluster.md#links-are-missing

      - alert: KvnodeMemberNotForgotten
        expr: kvnode_members_overdue > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: A member has been absent for long. Until it returns or you forget it, it counts for quorums and holds back garbage collection and upgrades.
          runbook_url: https://github.com/kvnode/kvnode/blob/main/docs/operations/cluster.md#a-member-is-down

      - alert: KvnodeNotScraped
        expr: up{job=~"kvnode.*"} == 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: The process does not answer Prometheus.
          runbook_url: https://github.com/kvnode/kvnode/blob/main/docs/operations/cluster.md#a-member-is-down

      - alert: KvnodeNotReady
        expr: kvnode_ready == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The node is not catching up with the cluster.
          runbook_url: https://github.com/kvnode/kvnode/blob/main/docs/operations/cluster.md#a-node-does-not-become-ready

      - alert: KvnodeNetworkDown
        expr: kvnode_network_up == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The node has lost its external NATS, and serves alone.
          runbook_url: https://github.com/kvnode/kvnode/blob/main/docs/operations/nats.md#a-node-has-lost-its-nats

      - alert: KvnodeSiteLags
        expr: kvnode_site_lag_seconds > 60
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Another site lacks writes that are more than a minute old. They would be lost with this node's site.
          runbook_url: https://github.com/kvnode/kvnode/blob/main/docs/operations/cluster.md#a-site-lags

      - alert: KvnodeStatusFails
        expr: kvnode_status_ok == 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: Users cannot save, data is lost, or a continuous backup is behind.
          runbook_url: https://github.com/kvnode/kvnode/blob/main/docs/operations/monitoring.md#watch-one-url

      - alert: KvnodeStrongTablesDown
        expr: kvnode_consistent_up == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Strong tables have no leader, or no working copy on this node. Look for a network split first.
          runbook_url: https://github.com/kvnode/kvnode/blob/main/docs/operations/recovery.md#recover-from-a-lost-majority

      - alert: KvnodeFrequentLeaderChanges
        expr: sum without (instance, pod) (increase(kvnode_leader_changes_total{group="main"}[15m])) > 3
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The strong tables keep electing leaders.
          runbook_url: https://github.com/kvnode/kvnode/blob/main/docs/operations/maintenance.md#find-out-why-requests-are-slow-or-fail

      - alert: KvnodeShardsUnavailable
        expr: kvnode_shards_unavailable > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Some keys of a sharded table cannot be read or written. Look for a network split first.
          runbook_url: https://github.com/kvnode/kvnode/blob/main/docs/operations/recovery.md#recover-lost-shards

      - alert: KvnodeShardsAtRisk
        expr: kvnode_shards_at_risk > 0
        for: 20m
        labels: {severity: warning}
        annotations:
          summary: A shard cannot lose another node.
          runbook_url: https://github.com/kvnode/kvnode/blob/main/docs/operations/recovery.md#recover-lost-shards

      - alert: KvnodeDiskFailed
        expr: kvnode_disc_works == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: The node serves without its disk.
          runbook_url: https://github.com/kvnode/kvnode/blob/main/docs/operations/disks.md#disk-faults

      - alert: KvnodeDiskNearlyFull
        expr: kvnode_disc_free_bytes < 1024 * 1024 * 1024
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Less than 1 GiB is free. Below 256 MiB, new values are rejected.
          runbook_url: https://github.com/kvnode/kvnode/blob/main/docs/operations/maintenance.md#free-a-full-disk

      - alert: KvnodeMemoryNearlyFull
        expr: (kvnode_memory_data_bytes - kvnode_memory_evictable_bytes) / (kvnode_memory_data_limit_bytes > 0) >= 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The data take 80% of their share of the node's memory. At 100%, new data are refused.
          runbook_url: https://github.com/kvnode/kvnode/blob/main/docs/operations/maintenance.md#free-memory

      - alert: KvnodeMemoryFull
        expr: max without (instance, pod) (max_over_time(kvnode_members_memory_full[2m])) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: A member's memory is full, so writes that add data are refused.
          runbook_url: https://github.com/kvnode/kvnode/blob/main/docs/operations/maintenance.md#free-memory

      - alert: KvnodeMemoryExhausted
        expr: max without (instance, pod) (kvnode_members_memory_exhausted) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: A member has no memory left for the writes of the others, and may lack data.
          runbook_url: https://github.com/kvnode/kvnode/blob/main/docs/operations/maintenance.md#free-memory

      - alert: KvnodeMemoryShortForRequests
        expr: rate(kvnode_memory_refusals_total[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Requests or plugins' calls keep finding no free memory.
          runbook_url: https://github.com/kvnode/kvnode/blob/main/docs/operations/maintenance.md#free-memory

      - alert: KvnodeProcessRestarting
        expr: changes(process_start_time_seconds{job=~"kvnode.*"}[30m]) > 2
        labels: {severity: critical}
        annotations:
          summary: The process keeps being started again, for example because it is killed.
          runbook_url: https://github.com/kvnode/kvnode/blob/main/docs/operations/maintenance.md#find-out-why-a-node-restarts

      - alert: KvnodeRestartingInPlace
        expr: increase(kvnode_restarts_total[30m]) > 2.5
        labels: {severity: warning}
        annotations:
          summary: The node keeps restarting within its process.
          runbook_url: https://github.com/kvnode/kvnode/blob/main/docs/operations/maintenance.md#find-out-why-a-node-restarts

      - alert: KvnodeMemberBehind
        expr: kvnode_members_behind > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: A member does not keep up with the writes of this node.
          runbook_url: https://github.com/kvnode/kvnode/blob/main/docs/operations/maintenance.md#find-out-why-requests-are-slow-or-fail

      - alert: KvnodeRequestsFailing
        expr: |
          sum without (route, kind, status) (rate(kvnode_requests_total{status="5xx", route!~".*(health|readyz|statusz|metrics|feed).*"}[5m]))
          / sum without (route, kind, status) (rate(kvnode_requests_total{route!~".*(health|readyz|statusz|metrics|feed).*"}[5m])) > 0.05
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: More than 5% of the requests fail.
          runbook_url: https://github.com/kvnode/kvnode/blob/main/docs/operations/maintenance.md#find-out-why-requests-are-slow-or-fail

      - alert: KvnodeRedisErrors
        expr: rate(kvnode_redis_failures_total[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Redis clients keep getting UNAVAILABLE, INDOUBT or OOM.
          runbook_url: https://github.com/kvnode/kvnode/blob/main/docs/operations/maintenance.md#find-out-why-requests-are-slow-or-fail

      - alert: KvnodeRequestsSlow
        expr: |
          histogram_quantile(0.99, sum without (route, kind) (
            rate(kvnode_request_duration_seconds_bucket{route=~".*/(keys.*|incr|call|query|txn)|redis", kind!="content"}[5m])
          )) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: More than 1% of the requests for one key, calls, transactions and Redis commands take over a second.
          runbook_url: https://github.com/kvnode/kvnode/blob/main/docs/operations/maintenance.md#find-out-why-requests-are-slow-or-fail

      - alert: KvnodeOverloaded
        expr: rate(kvnode_overloaded_total[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Clients are being told to retry later.
          runbook_url: https://github.com/kvnode/kvnode/blob/main/docs/operations/maintenance.md#find-out-why-requests-are-slow-or-fail

      - alert: KvnodeHandlerTrapped
        expr: increase(kvnode_traps_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: A conflict handler has crashed.
          runbook_url: https://github.com/kvnode/kvnode/blob/main/docs/operations/recovery.md#a-handler-traps

      - alert: KvnodeKeysUnresolved
        expr: max without (instance, pod) (kvnode_table_unresolved_keys) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A conflict handler has failed to resolve some keys, so readers miss edits.
          runbook_url: https://github.com/kvnode/kvnode/blob/main/docs/operations/maintenance.md#resolve-keys-that-a-handler-could-not

      - alert: KvnodeAlarm
        expr: increase(kvnode_alarms_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: The node has raised an alarm, which its log describes.
          runbook_url: https://github.com/kvnode/kvnode/blob/main/docs/operations/monitoring.md#respond-to-an-alarm

      - alert: KvnodeJobFailed
        expr: increase(kvnode_jobs_finished_total{outcome="failed"}[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: An index build or a transform has failed.
          runbook_url: https://github.com/kvnode/kvnode/blob/main/docs/operations/recovery.md#an-index-build-or-transform-fails

      - alert: KvnodeChunksMissing
        expr: kvnode_content_missing_chunks > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: Values of content tables lack copies.
          runbook_url: https://github.com/kvnode/kvnode/blob/main/docs/operations/recovery.md#chunks-are-lost

      - alert: KvnodeChunkStoreFull
        expr: kvnode_content_full == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The node has no room for the values of content tables.
          runbook_url: https://github.com/kvnode/kvnode/blob/main/docs/operations/maintenance.md#free-a-full-disk

      - alert: KvnodeReplicaStale
        # A device is meant to work offline.
        expr: kvnode_replica_staleness_seconds > 60 unless kvnode_pending_writes
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: The copy of a read replica is more than a minute old.
          runbook_url: https://github.com/kvnode/kvnode/blob/main/docs/operations/recovery.md#a-read-replica-is-stale

      - alert: KvnodePendingBlocked
        expr: kvnode_pending_blocked_writes > 0 or kvnode_pending_needs_operator > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A device cannot deliver a write until a person acts.
          runbook_url: https://github.com/kvnode/kvnode/blob/main/docs/operations/recovery.md#a-device-cannot-deliver-its-writes

      - alert: KvnodePendingNearlyFull
        expr: kvnode_pending_bytes >= 0.8 * kvnode_pending_max_bytes
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: The queue of a device is nearly full. Beyond its limit, writes are rejected.
          runbook_url: https://github.com/kvnode/kvnode/blob/main/docs/operations/recovery.md#a-device-cannot-deliver-its-writes

      - alert: KvnodePendingOld
        expr: kvnode_pending_age_seconds > 86400
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A device has kept a write for more than a day.
          runbook_url: https://github.com/kvnode/kvnode/blob/main/docs/operations/recovery.md#a-device-cannot-deliver-its-writes

      - alert: KvnodeDevicesBlocked
        # For devices that Prometheus cannot reach. What an offline one last reported may be outdated.
        expr: kvnode_devices_blocked_writes{state="following"} > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: A connected device has a write that the cluster refuses.
          runbook_url: https://github.com/kvnode/kvnode/blob/main/docs/operations/recovery.md#a-device-cannot-deliver-its-writes

      - alert: KvnodeReceiptsLarge
        expr: sum without (table) (kvnode_receipt_bytes) > 64 * 1024 * 1024
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: An absent member or a blocked write holds back the receipts of devices.
          runbook_url: https://github.com/kvnode/kvnode/blob/main/docs/operations/recovery.md#a-device-cannot-deliver-its-writes

      - alert: KvnodeCertificateExpiring
        expr: kvnode_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        labels: {severity: warning}
        annotations:
          summary: A certificate expires within two weeks.
          runbook_url: https://github.com/kvnode/kvnode/blob/main/docs/operations/security.md#certificates

      - alert: KvnodeIssuerFailing
        expr: kvnode_issuers_failing > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A node lacks the current keys of an identity provider, so end users may be unable to log in.
          runbook_url: https://github.com/kvnode/kvnode/blob/main/docs/guides/end-users.md#switch-to-a-real-provider

      - alert: KvnodeExposed
        expr: kvnode_exposed == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The node accepts connections from the network without authentication.
          runbook_url: https://github.com/kvnode/kvnode/blob/main/docs/operations/security.md#secure-a-node

      - alert: KvnodeUsersDiffer
        expr: kvnode_members_with_other_users > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: The members have different users.
          runbook_url: https://github.com/kvnode/kvnode/blob/main/docs/operations/security.md#users
