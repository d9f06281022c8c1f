# Alert rules for engram: promtool check rules deploy/prometheus/alerts.yml
#
# The name of the scrape job has engram in it, and one job is one cluster. docs/runbook.md says for each what to look at and what to do.
groups:
  - name: engram
    rules:
      - alert: EngramDown
        expr: up{job=~".*engram.*"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          runbook: docs/runbook.md#engramdown
      - alert: EngramNoLeader
        expr: max by (namespace, job) (engram_raft_is_leader) == 0
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: "No node of {{ $labels.job }} leads: nothing can be written"
          runbook: docs/runbook.md#engramnoleader
      - alert: EngramLeaderChanges
        # A restart of three nodes can hand over three times, and `increase` extrapolates that to a little more.
        expr: max by (namespace, job) (increase(engram_raft_leader_changes_total[15m])) >= 4
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} has had {{ $value | humanize }} leaders within 15 minutes"
          runbook: docs/runbook.md#engramleaderchanges
      - alert: EngramMemberAway
        expr: engram_raft_members_away > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} members are away, as the leader {{ $labels.instance }} sees it"
          runbook: docs/runbook.md#engrammemberaway
      - alert: EngramMemberStalled
        expr: engram_raft_is_stalled > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not keep up with its leader: it lacks new writes, and erasures"
          runbook: docs/runbook.md#engrammemberstalled
      - alert: EngramReadsBehind
        expr: engram_projection_lag_entries{projection="primary"} > 1000
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Reads on {{ $labels.instance }} are {{ $value }} entries behind"
          runbook: docs/runbook.md#engramreadsbehind
      - alert: EngramErasureWaits
        expr: engram_erasure_wait_seconds > 300
        labels: {severity: warning}
        annotations:
          summary: "Deleted data has stayed in {{ $labels.store }} of {{ $labels.instance }} for {{ $value | humanizeDuration }}"
          runbook: docs/runbook.md#engramerasurewaits
      - alert: EngramDiskFillsUp
        # What a node takes in its first hours, an import for one, says nothing about the next day.
        expr: engram_disk_free_bytes < 1e9 or predict_linear(engram_disk_free_bytes[6h], 86400) < 0 and engram_disk_free_bytes offset 2h
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.folder }} on {{ $labels.instance }} has {{ $value | humanize1024 }}B left, or is full within a day"
          runbook: docs/runbook.md#engramdiskfillsup
      - alert: EngramDiskSlow
        expr: histogram_quantile(0.99, sum by (instance, le) (rate(engram_log_fsync_duration_seconds_bucket[5m]))) > 0.05
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "One in a hundred flushes on {{ $labels.instance }} takes {{ $value | humanizeDuration }} or more"
          runbook: docs/runbook.md#engramdiskslow
      - alert: EngramLoopBlocked
        expr: histogram_quantile(0.99, sum by (instance, le) (rate(engram_event_loop_lag_seconds_bucket[5m]))) > 0.25
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is too busy to answer in time"
          runbook: docs/runbook.md#engramloopblocked
      - alert: EngramErrors
        expr: |
          sum by (namespace, job) (rate(engram_http_requests_total{status=~"5..", route!="/ready"}[5m]))
            / sum by (namespace, job) (rate(engram_http_requests_total{route!="/ready"}[5m])) > 0.01
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the requests to {{ $labels.job }} fail"
          runbook: docs/runbook.md#engramerrors
      - alert: EngramEmbedderBehind
        expr: |
          max by (namespace, job) (engram_memory_embedding_queue_size) > 1000
            and max by (namespace, job) (delta(engram_memory_embedding_queue_size[10m])) >= 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} messages of {{ $labels.job }} wait for vectors, and they do not get fewer"
          runbook: docs/runbook.md#engramembedderbehind
      - alert: EngramRecallModelBehind
        expr: |
          max by (namespace, job) (engram_recall_vectors_pending) > 1000
            and sum by (namespace, job) (delta(engram_recall_vectors_pending[10m])) >= 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} texts of {{ $labels.job }} wait for the recall model, and they do not get fewer"
          runbook: docs/runbook.md#engramrecallmodelbehind
      - alert: EngramContextsDegraded
        expr: rate(engram_contexts_degraded_total[10m]) / rate(engram_memory_context_requests_total[10m]) > 0.05
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the contexts of {{ $labels.instance }} are degraded"
          runbook: docs/runbook.md#engramcontextsdegraded
      - alert: EngramWorkAbandoned
        expr: increase(engram_work_abandoned_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} gave up {{ $labels.work }} for {{ $value | humanize }} messages or sessions"
          runbook: docs/runbook.md#engramworkabandoned
      - alert: EngramProcessFails
        expr: increase(engram_process_failures_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "The process {{ $labels.process }} of {{ $labels.instance }} has failed {{ $value | humanize }} times in an hour"
          runbook: docs/runbook.md#engramprocessfails
      - alert: EngramNodesDiffer
        expr: |
          max by (namespace, job, model) (engram_read_model_digest) != min by (namespace, job, model) (engram_read_model_digest)
            and on (namespace, job) max by (namespace, job) (engram_read_model_digest_index) == min by (namespace, job) (engram_read_model_digest_index)
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The nodes of {{ $labels.job }} hold different {{ $labels.model }} at one log index"
          runbook: docs/runbook.md#engramnodesdiffer
      - alert: EngramMemoryDamaged
        expr: engram_verify_findings > 0
        labels: {severity: critical}
        annotations:
          summary: "The memory of {{ $labels.instance }} is not as its log says, in {{ $value }} places"
          runbook: docs/runbook.md#engrammemorydamaged
      - alert: EngramCertificateExpires
        expr: engram_tls_expires_seconds < 14 * 86400
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The certificate for {{ $labels.listener }} on {{ $labels.instance }} ends in {{ $value | humanizeDuration }}"
          runbook: docs/runbook.md#engramcertificateexpires
      - alert: EngramBackupOld
        expr: time() - (max by (namespace, job) (max_over_time(engram_last_backup_timestamp_seconds[14d])) > 0) > 2 * 86400
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The last backup of {{ $labels.job }} is {{ $value | humanizeDuration }} old"
          runbook: docs/runbook.md#engrambackupold
