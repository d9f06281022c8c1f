# promtool test rules deploy/prometheus/alerts_test.yml
#
# Each alert on series that are wrong, and none on those of three nodes that are well.
rule_files: [alerts.yml]
evaluation_interval: 2m

tests:
  - name: three nodes that are well
    interval: 15s
    input_series:
      - {series: 'up{job="engram", instance="a"}', values: 1x240}
      - {series: 'up{job="engram", instance="b"}', values: 1x240}
      - {series: 'engram_raft_is_leader{job="engram", instance="a"}', values: 1x240}
      - {series: 'engram_raft_is_leader{job="engram", instance="b"}', values: 0x240}
      - {series: 'engram_raft_leader_changes_total{job="engram", instance="a"}', values: 1x240}
      - {series: 'engram_raft_members_away{job="engram", instance="a"}', values: 0x240}
      - {series: 'engram_raft_is_stalled{job="engram", instance="b"}', values: 0x215 1x2 0x30}
      - {series: 'engram_projection_lag_entries{job="engram", instance="a", projection="primary"}', values: 3x240}
      - {series: 'engram_disk_free_bytes{job="engram", instance="a", folder="log"}', values: 5e10-1000x240}
      - {series: 'engram_log_fsync_duration_seconds_bucket{job="engram", instance="a", le="0.01"}', values: 0+100x240}
      - {series: 'engram_log_fsync_duration_seconds_bucket{job="engram", instance="a", le="+Inf"}', values: 0+100x240}
      - {series: 'engram_event_loop_lag_seconds_bucket{job="engram", instance="a", le="0.01"}', values: 0+100x240}
      - {series: 'engram_event_loop_lag_seconds_bucket{job="engram", instance="a", le="+Inf"}', values: 0+100x240}
      - {series: 'engram_http_requests_total{job="engram", instance="a", route="/search", status="200"}', values: 0+100x240}
      - {series: 'engram_http_requests_total{job="engram", instance="a", route="/ready", status="503"}', values: 0+100x240}
      - {series: 'engram_memory_embedding_queue_size{job="engram", instance="a"}', values: 5000-20x240}
      - {series: 'engram_recall_vectors_pending{job="engram", instance="a"}', values: 9000-20x240}
      - {series: 'engram_recall_vectors_pending{job="engram", instance="b"}', values: 0x240}
      - {series: 'engram_memory_context_requests_total{job="engram", instance="a"}', values: 0+100x240}
      - {series: 'engram_contexts_degraded_total{job="engram", instance="a"}', values: 0+1x240}
      - {series: 'engram_work_abandoned_total{job="engram", instance="a", work="embed"}', values: 2x240}
      - {series: 'engram_process_failures_total{job="engram", instance="a", process="feeds"}', values: 1x240}
      - {series: 'engram_read_model_digest{job="engram", instance="a", model="messages"}', values: 7x240}
      - {series: 'engram_read_model_digest{job="engram", instance="b", model="messages"}', values: 7x120 8x120}
      - {series: 'engram_read_model_digest_index{job="engram", instance="a"}', values: 100x240}
      - {series: 'engram_read_model_digest_index{job="engram", instance="b"}', values: 100x120 200x120}
      - {series: 'engram_tls_expires_seconds{job="engram", instance="a", listener="http"}', values: 9e6-15x240}
      - {series: 'engram_last_backup_timestamp_seconds{job="engram", instance="a"}', values: 0x240}
    alert_rule_test:
      - {alertname: EngramDown, eval_time: 55m}
      - {alertname: EngramNoLeader, eval_time: 55m}
      - {alertname: EngramLeaderChanges, eval_time: 55m}
      - {alertname: EngramMemberAway, eval_time: 55m}
      - {alertname: EngramMemberStalled, eval_time: 55m}
      - {alertname: EngramReadsBehind, eval_time: 55m}
      - {alertname: EngramDiskFillsUp, eval_time: 55m}
      - {alertname: EngramDiskSlow, eval_time: 55m}
      - {alertname: EngramLoopBlocked, eval_time: 55m}
      - {alertname: EngramErrors, eval_time: 55m}
      - {alertname: EngramEmbedderBehind, eval_time: 55m}
      - {alertname: EngramRecallModelBehind, eval_time: 55m}
      - {alertname: EngramContextsDegraded, eval_time: 55m}
      - {alertname: EngramWorkAbandoned, eval_time: 55m}
      - {alertname: EngramProcessFails, eval_time: 55m}
      - {alertname: EngramNodesDiffer, eval_time: 55m}
      - {alertname: EngramCertificateExpires, eval_time: 55m}
      - {alertname: EngramBackupOld, eval_time: 55m}

  - name: a node that is down, and no leader
    interval: 15s
    input_series:
      - {series: 'up{job="engram", instance="a"}', values: 1x8 0x80}
      - {series: 'up{job="engram", instance="b"}', values: 1x88}
      - {series: 'engram_raft_is_leader{job="engram", instance="a"}', values: 1x8 _x80}
      - {series: 'engram_raft_is_leader{job="engram", instance="b"}', values: 0x88}
    alert_rule_test:
      - alertname: EngramDown
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: warning, job: engram, instance: a}
            exp_annotations: {summary: a does not answer, runbook: docs/runbook.md#engramdown}
      - alertname: EngramNoLeader
        eval_time: 16m
        exp_alerts:
          - exp_labels: {severity: critical, job: engram}
            exp_annotations: {summary: "No node of engram leads: nothing can be written", runbook: docs/runbook.md#engramnoleader}

  - name: a restart of one node after the other, each while it leads, and with a deletion that waits for its start
    interval: 15s
    input_series:
      - {series: 'up{job="engram", instance="a"}', values: 1x78 0x2 1x80}
      - {series: 'up{job="engram", instance="b"}', values: 1x86 0x2 1x72}
      - {series: 'up{job="engram", instance="c"}', values: 1x94 0x2 1x64}
      - {series: 'engram_raft_is_leader{job="engram", instance="a"}', values: 1x77 0 stale _x2 0x11 1x68}
      - {series: 'engram_raft_is_leader{job="engram", instance="b"}', values: 0x77 1x7 0 stale _x2 0x72}
      - {series: 'engram_raft_is_leader{job="engram", instance="c"}', values: 0x85 1x7 0 stale _x2 0x64}
      - {series: 'engram_raft_leader_changes_total{job="engram", instance="a"}', values: 0x77 1 stale _x2 0x3 1x7 2x68}
      - {series: 'engram_raft_leader_changes_total{job="engram", instance="b"}', values: 0x77 1x7 2 stale _x2 0x3 1x68}
      - {series: 'engram_raft_leader_changes_total{job="engram", instance="c"}', values: 0x77 1x7 2x7 3 stale _x2 0x64}
      - {series: 'engram_raft_members_away{job="engram", instance="b"}', values: 0x78 1x2 0x4 stale _x2 0x72}
      - {series: 'engram_projection_lag_entries{job="engram", instance="a", projection="primary"}', values: 0x78 stale _x2 5000x2 0x77}
      - {series: 'engram_erasure_wait_seconds{job="engram", instance="a", store="lancedb"}', values: 0x78 stale _x2 5+15x2 0x77}
    promql_expr_test:
      - expr: max_over_time(ALERTS{alertstate="firing"}[40m])
        eval_time: 40m
        exp_samples: []

  - name: an erasure that waits for a bucket, until that is back
    interval: 15s
    input_series:
      - {series: 'engram_erasure_wait_seconds{job="engram", instance="a", store="lancedb"}', values: 0+15x40 0x20}
      - {series: 'engram_erasure_wait_seconds{job="engram", instance="a", store="redis"}', values: 0.1x60}
    alert_rule_test:
      - {alertname: EngramErasureWaits, eval_time: 4m}
      - alertname: EngramErasureWaits
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: warning, job: engram, instance: a, store: lancedb}
            exp_annotations: {summary: Deleted data has stayed in lancedb of a for 6m 0s, runbook: docs/runbook.md#engramerasurewaits}
      - {alertname: EngramErasureWaits, eval_time: 12m}

  - name: a cluster of another name, and one of that name in another namespace
    interval: 15s
    input_series:
      - {series: 'up{namespace="shop", job="memory-engram", instance="a"}', values: 0x40}
      - {series: 'up{namespace="shop", job="other", instance="b"}', values: 0x40}
      - {series: 'engram_raft_is_leader{namespace="shop", job="memory-engram", instance="a"}', values: 0x40}
      - {series: 'engram_raft_is_leader{namespace="desk", job="memory-engram", instance="a"}', values: 1x40}
    alert_rule_test:
      - alertname: EngramDown
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: shop, job: memory-engram, instance: a}
            exp_annotations: {summary: a does not answer, runbook: docs/runbook.md#engramdown}
      - alertname: EngramNoLeader
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: critical, namespace: shop, job: memory-engram}
            exp_annotations: {summary: "No node of memory-engram leads: nothing can be written", runbook: docs/runbook.md#engramnoleader}

  - name: a disk that one node fills for hours, and another since it was started
    interval: 1m
    input_series:
      - {series: 'engram_disk_free_bytes{job="engram", instance="a", folder="log"}', values: 1e11-8e7x200}
      - {series: 'engram_disk_free_bytes{job="engram", instance="b", folder="log"}', values: _x150 1e11-8e7x50}
    promql_expr_test:
      - expr: count(ALERTS{alertname="EngramDiskFillsUp", alertstate="firing"}) by (instance)
        eval_time: 3h
        exp_samples:
          - {labels: '{instance="a"}', value: 1}

  - name: everything else that can be wrong
    interval: 15s
    input_series:
      - {series: 'engram_raft_leader_changes_total{job="engram", instance="a"}', values: 0+1x240}
      - {series: 'engram_raft_members_away{job="engram", instance="a"}', values: 1x240}
      - {series: 'engram_raft_is_stalled{job="engram", instance="b"}', values: 1x240}
      - {series: 'engram_projection_lag_entries{job="engram", instance="a", projection="primary"}', values: 2000x240}
      - {series: 'engram_disk_free_bytes{job="engram", instance="a", folder="log"}', values: 512000000x240}
      - {series: 'engram_log_fsync_duration_seconds_bucket{job="engram", instance="a", le="0.05"}', values: 0+90x240}
      - {series: 'engram_log_fsync_duration_seconds_bucket{job="engram", instance="a", le="0.1"}', values: 0+100x240}
      - {series: 'engram_log_fsync_duration_seconds_bucket{job="engram", instance="a", le="+Inf"}', values: 0+100x240}
      - {series: 'engram_event_loop_lag_seconds_bucket{job="engram", instance="a", le="0.25"}', values: 0+90x240}
      - {series: 'engram_event_loop_lag_seconds_bucket{job="engram", instance="a", le="0.5"}', values: 0+100x240}
      - {series: 'engram_event_loop_lag_seconds_bucket{job="engram", instance="a", le="+Inf"}', values: 0+100x240}
      - {series: 'engram_http_requests_total{job="engram", instance="a", route="/search", status="200"}', values: 0+95x240}
      - {series: 'engram_http_requests_total{job="engram", instance="a", route="/search", status="503"}', values: 0+5x240}
      - {series: 'engram_memory_embedding_queue_size{job="engram", instance="a"}', values: 2000x240}
      - {series: 'engram_recall_vectors_pending{job="engram", instance="a"}', values: 2000+5x240}
      - {series: 'engram_memory_context_requests_total{job="engram", instance="a"}', values: 0+100x240}
      - {series: 'engram_contexts_degraded_total{job="engram", instance="a"}', values: 0+20x240}
      - {series: 'engram_work_abandoned_total{job="engram", instance="a", work="embed"}', values: 0x120 4x120}
      - {series: 'engram_process_failures_total{job="engram", instance="a", process="feeds"}', values: 0x120 1x120}
      - {series: 'engram_read_model_digest{job="engram", instance="a", model="messages"}', values: 7x240}
      - {series: 'engram_read_model_digest{job="engram", instance="b", model="messages"}', values: 8x240}
      - {series: 'engram_read_model_digest_index{job="engram", instance="a"}', values: 100x240}
      - {series: 'engram_read_model_digest_index{job="engram", instance="b"}', values: 100x240}
      - {series: 'engram_verify_findings{job="engram", instance="a"}', values: 2x240}
      - {series: 'engram_tls_expires_seconds{job="engram", instance="a", listener="http"}', values: 86400x300}
    promql_expr_test:
      - expr: count(ALERTS{alertstate="firing"}) by (alertname)
        eval_time: 55m
        exp_samples:
          - {labels: '{alertname="EngramLeaderChanges"}', value: 1}
          - {labels: '{alertname="EngramMemberAway"}', value: 1}
          - {labels: '{alertname="EngramMemberStalled"}', value: 1}
          - {labels: '{alertname="EngramReadsBehind"}', value: 1}
          - {labels: '{alertname="EngramDiskFillsUp"}', value: 1}
          - {labels: '{alertname="EngramDiskSlow"}', value: 1}
          - {labels: '{alertname="EngramLoopBlocked"}', value: 1}
          - {labels: '{alertname="EngramErrors"}', value: 1}
          - {labels: '{alertname="EngramEmbedderBehind"}', value: 1}
          - {labels: '{alertname="EngramRecallModelBehind"}', value: 1}
          - {labels: '{alertname="EngramContextsDegraded"}', value: 1}
          - {labels: '{alertname="EngramWorkAbandoned"}', value: 1}
          - {labels: '{alertname="EngramProcessFails"}', value: 1}
          - {labels: '{alertname="EngramNodesDiffer"}', value: 1}
          - {labels: '{alertname="EngramMemoryDamaged"}', value: 1}

  - name: what takes longer than an hour
    interval: 4m
    input_series:
      - {series: 'engram_tls_expires_seconds{job="engram", instance="a", listener="http"}', values: 86400x760}
      - {series: 'engram_last_backup_timestamp_seconds{job="engram", instance="a"}', values: 60x760}
    promql_expr_test:
      - expr: count(ALERTS{alertstate="firing"}) by (alertname)
        eval_time: 50h
        exp_samples:
          - {labels: '{alertname="EngramCertificateExpires"}', value: 1}
          - {labels: '{alertname="EngramBackupOld"}', value: 1}
