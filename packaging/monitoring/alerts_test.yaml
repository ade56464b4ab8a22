# Tests of alerts.yaml, for 'promtool test rules'. Each alert must fire for the instance "bad" or the whole cluster, and nothing else may.
rule_files: [alerts.yaml]
evaluation_interval: 1m
tests:
  - interval: 1m
    input_series:
      - {series: 'kvnode_members{state="connected",instance="bad"}', values: '2x40'}
      - {series: 'kvnode_members{state="connected",instance="good"}', values: '3x40'}
      - {series: 'kvnode_members{state="known",instance="bad"}', values: '3x40'}
      - {series: 'kvnode_members{state="known",instance="good"}', values: '3x40'}
    promql_expr_test:
      - expr: &firing count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples: [{labels: '{alertname="KvnodeMemberDown",instance="bad"}', value: 1}]

  - interval: 1m
    input_series:
      - {series: 'kvnode_link_missing{member="a",instance="bad"}', values: '1x40'}
      - {series: 'kvnode_conditions_atomic{instance="bad"}', values: '0x40'}
      - {series: 'kvnode_link_missing{member="a",instance="good"}', values: '1x40'}
      - {series: 'kvnode_conditions_atomic{instance="good"}', values: '1x40'}
    promql_expr_test:
      - expr: *firing
        eval_time: 40m
        exp_samples: [{labels: '{alertname="KvnodeConditionsNotAtomic",instance="bad"}', value: 1}]

  - interval: 1m
    input_series:
      - {series: 'kvnode_members_overdue{instance="bad"}', values: '1x40'}
      - {series: 'kvnode_members_overdue{instance="good"}', values: '1x5 0x34'}
    promql_expr_test:
      - expr: *firing
        eval_time: 40m
        exp_samples: [{labels: '{alertname="KvnodeMemberNotForgotten",instance="bad"}', value: 1}]

  - interval: 1m
    input_series:
      - {series: 'up{job="kvnode",instance="bad"}', values: '0x40'}
      - {series: 'up{job="kvnode",instance="good"}', values: '1x40'}
    promql_expr_test:
      - expr: *firing
        eval_time: 40m
        exp_samples: [{labels: '{alertname="KvnodeNotScraped",instance="bad"}', value: 1}]

  - interval: 1m
    input_series:
      - {series: 'kvnode_ready{instance="bad"}', values: '0x40'}
      - {series: 'kvnode_ready{instance="good"}', values: '1x40'}
    promql_expr_test:
      - expr: *firing
        eval_time: 40m
        exp_samples: [{labels: '{alertname="KvnodeNotReady",instance="bad"}', value: 1}]

  - interval: 1m
    input_series:
      - {series: 'kvnode_network_up{instance="bad"}', values: '0x40'}
      - {series: 'kvnode_network_up{instance="good"}', values: '1x40'}
    promql_expr_test:
      - expr: *firing
        eval_time: 40m
        exp_samples: [{labels: '{alertname="KvnodeNetworkDown",instance="bad"}', value: 1}]

  - interval: 1m
    input_series:
      - {series: 'kvnode_site_lag_seconds{site="us",instance="bad"}', values: '0x29 30+60x10'}
      - {series: 'kvnode_site_lag_seconds{site="us",instance="good"}', values: '0.2x36 30+60x3'}
    promql_expr_test:
      - expr: *firing
        eval_time: 40m
        exp_samples: [{labels: '{alertname="KvnodeSiteLags",instance="bad"}', value: 1}]

  - interval: 1m
    input_series:
      - {series: 'kvnode_status_ok{instance="bad"}', values: '0x40'}
      - {series: 'kvnode_status_ok{instance="good"}', values: '1x40'}
    promql_expr_test:
      - expr: *firing
        eval_time: 40m
        exp_samples: [{labels: '{alertname="KvnodeStatusFails",instance="bad"}', value: 1}]

  - interval: 1m
    input_series:
      - {series: 'kvnode_consistent_up{instance="bad"}', values: '0x40'}
      - {series: 'kvnode_consistent_up{instance="good"}', values: '1x40'}
    promql_expr_test:
      - expr: *firing
        eval_time: 40m
        exp_samples: [{labels: '{alertname="KvnodeStrongTablesDown",instance="bad"}', value: 1}]

  - interval: 1m
    input_series:
      - {series: 'kvnode_leader_changes_total{group="main",instance="bad"}', values: '0+0.15x40'}
      - {series: 'kvnode_leader_changes_total{group="main",instance="good"}', values: '0+0.15x40'}
    promql_expr_test:
      - expr: *firing
        eval_time: 40m
        exp_samples: [{labels: '{alertname="KvnodeFrequentLeaderChanges"}', value: 1}]

  - interval: 1m
    input_series:
      - {series: 'kvnode_shards_unavailable{instance="bad"}', values: '1x40'}
      - {series: 'kvnode_shards_unavailable{instance="good"}', values: '0x40'}
    promql_expr_test:
      - expr: *firing
        eval_time: 40m
        exp_samples: [{labels: '{alertname="KvnodeShardsUnavailable",instance="bad"}', value: 1}]

  - interval: 1m
    input_series:
      - {series: 'kvnode_shards_at_risk{instance="bad"}', values: '1x40'}
      - {series: 'kvnode_shards_at_risk{instance="good"}', values: '0x40'}
    promql_expr_test:
      - expr: *firing
        eval_time: 40m
        exp_samples: [{labels: '{alertname="KvnodeShardsAtRisk",instance="bad"}', value: 1}]

  - interval: 1m
    input_series:
      - {series: 'kvnode_disc_works{instance="bad"}', values: '0x40'}
      - {series: 'kvnode_disc_works{instance="good"}', values: '1x40'}
    promql_expr_test:
      - expr: *firing
        eval_time: 40m
        exp_samples: [{labels: '{alertname="KvnodeDiskFailed",instance="bad"}', value: 1}]

  - interval: 1m
    input_series:
      - {series: 'kvnode_disc_free_bytes{instance="bad"}', values: '1000000000x40'}
      - {series: 'kvnode_disc_free_bytes{instance="good"}', values: '1100000000x40'}
    promql_expr_test:
      - expr: *firing
        eval_time: 40m
        exp_samples: [{labels: '{alertname="KvnodeDiskNearlyFull",instance="bad"}', value: 1}]

  - interval: 1m
    input_series:
      - {series: 'kvnode_members_behind{instance="bad"}', values: '1x40'}
      - {series: 'kvnode_members_behind{instance="good"}', values: '0x40'}
    promql_expr_test:
      - expr: *firing
        eval_time: 40m
        exp_samples: [{labels: '{alertname="KvnodeMemberBehind",instance="bad"}', value: 1}]

  - interval: 1m
    input_series:
      - {series: 'kvnode_requests_total{route="POST /v1/txn",status="5xx",instance="bad"}', values: '0+6x40'}
      - {series: 'kvnode_requests_total{route="POST /v1/txn",status="5xx",instance="good"}', values: '0+4x40'}
      - {series: 'kvnode_requests_total{route="POST /v1/txn",status="2xx",instance="bad"}', values: '0+94x40'}
      - {series: 'kvnode_requests_total{route="POST /v1/txn",status="2xx",instance="good"}', values: '0+96x40'}
      - {series: 'kvnode_requests_total{route="GET /readyz",status="2xx",instance="bad"}', values: '0+900x40'}
      - {series: 'kvnode_requests_total{route="GET /readyz",status="2xx",instance="good"}', values: '0+900x40'}
    promql_expr_test:
      - expr: *firing
        eval_time: 40m
        exp_samples: [{labels: '{alertname="KvnodeRequestsFailing",instance="bad"}', value: 1}]

  - interval: 1m
    input_series:
      - {series: 'kvnode_request_duration_seconds_bucket{route="POST /v1/txn",le="1",instance="bad"}', values: '0+97x40'}
      - {series: 'kvnode_request_duration_seconds_bucket{route="POST /v1/txn",le="1",instance="good"}', values: '0+100x40'}
      - {series: 'kvnode_request_duration_seconds_bucket{route="POST /v1/txn",le="10",instance="bad"}', values: '0+100x40'}
      - {series: 'kvnode_request_duration_seconds_bucket{route="POST /v1/txn",le="10",instance="good"}', values: '0+100x40'}
      - {series: 'kvnode_request_duration_seconds_bucket{route="POST /v1/txn",le="+Inf",instance="bad"}', values: '0+100x40'}
      - {series: 'kvnode_request_duration_seconds_bucket{route="POST /v1/txn",le="+Inf",instance="good"}', values: '0+100x40'}
    promql_expr_test:
      - expr: *firing
        eval_time: 40m
        exp_samples: [{labels: '{alertname="KvnodeRequestsSlow",instance="bad"}', value: 1}]

  - interval: 1m
    input_series:
      - {series: 'kvnode_overloaded_total{instance="bad"}', values: '0+60x40'}
      - {series: 'kvnode_overloaded_total{instance="good"}', values: '7x40'}
    promql_expr_test:
      - expr: *firing
        eval_time: 40m
        exp_samples: [{labels: '{alertname="KvnodeOverloaded",instance="bad"}', value: 1}]

  - interval: 1m
    input_series:
      - {series: 'kvnode_traps_total{instance="bad"}', values: '0+60x40'}
      - {series: 'kvnode_traps_total{instance="good"}', values: '7x40'}
    promql_expr_test:
      - expr: *firing
        eval_time: 40m
        exp_samples: [{labels: '{alertname="KvnodeHandlerTrapped",instance="bad"}', value: 1}]

  - interval: 1m
    input_series:
      - {series: 'kvnode_table_unresolved_keys{table="bad",instance="a"}', values: '2x40'}
      - {series: 'kvnode_table_unresolved_keys{table="bad",instance="b"}', values: '2x40'}
      - {series: 'kvnode_table_unresolved_keys{table="good",instance="a"}', values: '0x37 1x2'}
    promql_expr_test:
      - expr: count by (alertname, table) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples: [{labels: '{alertname="KvnodeKeysUnresolved",table="bad"}', value: 1}]

  - interval: 1m
    input_series:
      - {series: 'kvnode_alarms_total{instance="bad"}', values: '0+60x40'}
      - {series: 'kvnode_alarms_total{instance="good"}', values: '7x40'}
    promql_expr_test:
      - expr: *firing
        eval_time: 40m
        exp_samples: [{labels: '{alertname="KvnodeAlarm",instance="bad"}', value: 1}]

  - interval: 1m
    input_series:
      - {series: 'kvnode_jobs_finished_total{outcome="failed",instance="bad"}', values: '0+60x40'}
      - {series: 'kvnode_jobs_finished_total{outcome="failed",instance="good"}', values: '7x40'}
    promql_expr_test:
      - expr: *firing
        eval_time: 40m
        exp_samples: [{labels: '{alertname="KvnodeJobFailed",instance="bad"}', value: 1}]

  - interval: 1m
    input_series:
      - {series: 'kvnode_content_missing_chunks{instance="bad"}', values: '1x40'}
      - {series: 'kvnode_content_missing_chunks{instance="good"}', values: '0x40'}
    promql_expr_test:
      - expr: *firing
        eval_time: 40m
        exp_samples: [{labels: '{alertname="KvnodeChunksMissing",instance="bad"}', value: 1}]

  - interval: 1m
    input_series:
      - {series: 'kvnode_content_full{instance="bad"}', values: '1x40'}
      - {series: 'kvnode_content_full{instance="good"}', values: '0x40'}
    promql_expr_test:
      - expr: *firing
        eval_time: 40m
        exp_samples: [{labels: '{alertname="KvnodeChunkStoreFull",instance="bad"}', value: 1}]

  - interval: 1m
    input_series:
      - {series: 'kvnode_replica_staleness_seconds{instance="bad"}', values: '61x40'}
      - {series: 'kvnode_replica_staleness_seconds{instance="good"}', values: '1x40'}
      - {series: 'kvnode_replica_staleness_seconds{instance="device"}', values: '61x40'}
      - {series: 'kvnode_pending_writes{instance="device"}', values: '0x40'}
    promql_expr_test:
      - expr: *firing
        eval_time: 40m
        exp_samples: [{labels: '{alertname="KvnodeReplicaStale",instance="bad"}', value: 1}]

  - interval: 1m
    input_series:
      - {series: 'kvnode_devices_blocked_writes{instance="bad",state="following"}', values: '1x40'}
      - {series: 'kvnode_devices_blocked_writes{instance="good",state="offline"}', values: '1x40'}
    promql_expr_test:
      - expr: *firing
        eval_time: 40m
        exp_samples: [{labels: '{alertname="KvnodeDevicesBlocked",instance="bad"}', value: 1}]

  - interval: 1m
    input_series:
      - {series: 'kvnode_receipt_bytes{instance="bad",table="a"}', values: '40000000x40'}
      - {series: 'kvnode_receipt_bytes{instance="bad",table="b"}', values: '40000000x40'}
      - {series: 'kvnode_receipt_bytes{instance="good",table="a"}', values: '40000000x40'}
    promql_expr_test:
      - expr: *firing
        eval_time: 40m
        exp_samples: [{labels: '{alertname="KvnodeReceiptsLarge",instance="bad"}', value: 1}]

  - interval: 1m
    input_series:
      - {series: 'kvnode_pending_blocked_writes{instance="bad"}', values: '1x40'}
      - {series: 'kvnode_pending_blocked_writes{instance="good"}', values: '0x40'}
    promql_expr_test:
      - expr: *firing
        eval_time: 40m
        exp_samples: [{labels: '{alertname="KvnodePendingBlocked",instance="bad"}', value: 1}]

  - interval: 1m
    input_series:
      - {series: 'kvnode_pending_bytes{instance="bad"}', values: '80x40'}
      - {series: 'kvnode_pending_max_bytes{instance="bad"}', values: '100x40'}
      - {series: 'kvnode_pending_bytes{instance="good"}', values: '79x40'}
      - {series: 'kvnode_pending_max_bytes{instance="good"}', values: '100x40'}
    promql_expr_test:
      - expr: *firing
        eval_time: 40m
        exp_samples: [{labels: '{alertname="KvnodePendingNearlyFull",instance="bad"}', value: 1}]

  - interval: 1m
    input_series:
      - {series: 'kvnode_pending_age_seconds{instance="bad"}', values: '86401x40'}
      - {series: 'kvnode_pending_age_seconds{instance="good"}', values: '3600x40'}
    promql_expr_test:
      - expr: *firing
        eval_time: 40m
        exp_samples: [{labels: '{alertname="KvnodePendingOld",instance="bad"}', value: 1}]

  - interval: 1m
    input_series:
      - {series: 'kvnode_certificate_expiry_timestamp_seconds{instance="bad"}', values: '1123200x40'}
      - {series: 'kvnode_certificate_expiry_timestamp_seconds{instance="good"}', values: '1296000x40'}
    promql_expr_test:
      - expr: *firing
        eval_time: 40m
        exp_samples: [{labels: '{alertname="KvnodeCertificateExpiring",instance="bad"}', value: 1}]

  - interval: 1m
    input_series:
      - {series: 'kvnode_issuers_failing{keys="none",instance="bad"}', values: '1x40'}
      - {series: 'kvnode_issuers_failing{keys="old",instance="good"}', values: '0x37 1x2'}
    promql_expr_test:
      - expr: *firing
        eval_time: 40m
        exp_samples: [{labels: '{alertname="KvnodeIssuerFailing",instance="bad"}', value: 1}]

  - interval: 1m
    input_series:
      - {series: 'kvnode_exposed{instance="bad"}', values: '1x40'}
      - {series: 'kvnode_exposed{instance="good"}', values: '0x40'}
    promql_expr_test:
      - expr: *firing
        eval_time: 40m
        exp_samples: [{labels: '{alertname="KvnodeExposed",instance="bad"}', value: 1}]

  - interval: 1m
    input_series:
      - {series: 'kvnode_members_with_other_users{instance="bad"}', values: '1x40'}
      - {series: 'kvnode_members_with_other_users{instance="good"}', values: '0x40'}
    promql_expr_test:
      - expr: *firing
        eval_time: 40m
        exp_samples: [{labels: '{alertname="KvnodeUsersDiffer",instance="bad"}', value: 1}]

  - interval: 1m
    input_series:
      - {series: 'kvnode_memory_data_bytes{instance="bad"}', values: '90x40'}
      - {series: 'kvnode_memory_evictable_bytes{instance="bad"}', values: '10x40'}
      - {series: 'kvnode_memory_data_limit_bytes{instance="bad"}', values: '100x40'}
      - {series: 'kvnode_memory_data_bytes{instance="good"}', values: '79x40'}
      - {series: 'kvnode_memory_evictable_bytes{instance="good"}', values: '0x40'}
      - {series: 'kvnode_memory_data_limit_bytes{instance="good"}', values: '100x40'}
      - {series: 'kvnode_memory_data_bytes{instance="cache"}', values: '99x40'}
      - {series: 'kvnode_memory_evictable_bytes{instance="cache"}', values: '90x40'}
      - {series: 'kvnode_memory_data_limit_bytes{instance="cache"}', values: '100x40'}
      - {series: 'kvnode_memory_data_bytes{instance="unlimited"}', values: '99x40'}
      - {series: 'kvnode_memory_evictable_bytes{instance="unlimited"}', values: '0x40'}
      - {series: 'kvnode_memory_data_limit_bytes{instance="unlimited"}', values: '0x40'}
    promql_expr_test:
      - expr: *firing
        eval_time: 40m
        exp_samples: [{labels: '{alertname="KvnodeMemoryNearlyFull",instance="bad"}', value: 1}]

  - interval: 1m
    input_series:
      - {series: 'kvnode_members_memory_full{instance="bad"}', values: '0x30 1x10'}
      - {series: 'kvnode_members_memory_full{instance="good"}', values: '0x30 1x10'}
      - {series: 'kvnode_members_memory_full{job="other"}', values: '0x40'}
    promql_expr_test:
      - expr: *firing
        eval_time: 40m
        exp_samples: [{labels: '{alertname="KvnodeMemoryFull"}', value: 1}]

  - interval: 1m
    input_series:
      - {series: 'kvnode_members_memory_exhausted{instance="bad"}', values: '1x40'}
      - {series: 'kvnode_members_memory_exhausted{job="other"}', values: '0x40'}
    promql_expr_test:
      - expr: *firing
        eval_time: 40m
        exp_samples: [{labels: '{alertname="KvnodeMemoryExhausted"}', value: 1}]

  - interval: 1m
    input_series:
      - {series: 'kvnode_memory_refusals_total{instance="bad"}', values: '0+1x40'}
      - {series: 'kvnode_memory_refusals_total{instance="good"}', values: '0x36 500x4'}
    promql_expr_test:
      - expr: *firing
        eval_time: 40m
        exp_samples: [{labels: '{alertname="KvnodeMemoryShortForRequests",instance="bad"}', value: 1}]

  - interval: 1m
    input_series:
      - {series: 'process_start_time_seconds{job="kvnode",instance="bad"}', values: '0x19 1200x4 1500x4 1800x10'}
      - {series: 'process_start_time_seconds{job="kvnode",instance="good"}', values: '0x29 1800x10'}
      - {series: 'process_start_time_seconds{job="other",instance="good"}', values: '0+60x40'}
    promql_expr_test:
      - expr: *firing
        eval_time: 40m
        exp_samples: [{labels: '{alertname="KvnodeProcessRestarting",instance="bad"}', value: 1}]

  - interval: 1m
    input_series:
      - {series: 'kvnode_restarts_total{instance="bad"}', values: '0x19 1x4 2x4 3x10'}
      - {series: 'kvnode_restarts_total{instance="good"}', values: '0x19 1x9 2x10'}
    promql_expr_test:
      - expr: *firing
        eval_time: 40m
        exp_samples: [{labels: '{alertname="KvnodeRestartingInPlace",instance="bad"}', value: 1}]

  - interval: 1m
    input_series:
      - {series: 'kvnode_redis_failures_total{error="oom",instance="bad"}', values: '0+5x40'}
      - {series: 'kvnode_redis_failures_total{error="oom",instance="good"}', values: '7x40'}
    promql_expr_test:
      - expr: *firing
        eval_time: 40m
        exp_samples: [{labels: '{alertname="KvnodeRedisErrors",instance="bad"}', value: 1}]
