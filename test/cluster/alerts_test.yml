# Tests of the alert rules, for `promtool test rules`. The instance "good" must raise no alert.
rule_files: [../../conf/alerts.yml]
tests:
  # Six clusters in one Prometheus. All nodes of "static" die, and the targets of "pods" vanish. "most" keeps one node
  # of three, and "mailraft-new" has never started. "good" loses one node, and "elects" has no leader for a moment.
  - interval: 1m
    input_series:
      - {series: 'up{job="static",instance="a"}', values: 1x4 0x60}
      - {series: 'mailraft_has_leader{job="static",instance="a"}', values: 1x4 stale}
      - {series: 'up{job="pods",instance="a"}', values: 1x4 stale}
      - {series: 'mailraft_has_leader{job="pods",instance="a"}', values: 1x4 stale}
      - {series: 'mailraft_has_leader{job="most",instance="a"}', values: 1x4 stale}
      - {series: 'mailraft_has_leader{job="most",instance="b"}', values: 1x4 stale}
      - {series: 'mailraft_has_leader{job="most",instance="c"}', values: 1x4 0x60}
      - {series: 'up{job="mailraft-new",instance="a"}', values: _x5 0x60}
      - {series: 'mailraft_has_leader{job="good",instance="a"}', values: 1x4 stale}
      - {series: 'mailraft_has_leader{job="good",instance="b"}', values: 1x64}
      - {series: 'mailraft_has_leader{job="elects",instance="a"}', values: 1x5 0 1x60}
      - {series: 'up{job="mailraft-exporter"}', values: 1x64}
      - {series: 'up{job="other"}', values: 0x64}
    alert_rule_test:
      - {alertname: MailraftClusterDown, eval_time: 5m, exp_alerts: []}
      - alertname: MailraftClusterDown
        eval_time: 6m
        exp_alerts: &dead
          - exp_labels: {job: static, severity: critical}
            exp_annotations:
              summary: >-
                No node of static reports a leader, so the cluster is unavailable. Check that a majority of the nodes
                are running and can reach each other.
          - exp_labels: {job: pods, severity: critical}
            exp_annotations:
              summary: >-
                No node of pods reports a leader, so the cluster is unavailable. Check that a majority of the nodes are
                running and can reach each other.
          - exp_labels: {job: most, severity: critical}
            exp_annotations:
              summary: >-
                No node of most reports a leader, so the cluster is unavailable. Check that a majority of the nodes are
                running and can reach each other.
          - exp_labels: {job: mailraft-new, severity: critical}
            exp_annotations:
              summary: >-
                No node of mailraft-new reports a leader, so the cluster is unavailable. Check that a majority of the
                nodes are running and can reach each other.
      - {alertname: MailraftClusterDown, eval_time: 1h, exp_alerts: *dead}
      - alertname: MailraftUnreachable
        eval_time: 7m
        exp_alerts:
          - exp_labels: {job: static, instance: a, severity: warning}
            exp_annotations: {summary: "Prometheus cannot scrape a. Check that the node is running."}
          - exp_labels: {job: mailraft-new, instance: a, severity: warning}
            exp_annotations: {summary: "Prometheus cannot scrape a. Check that the node is running."}

  # The only cluster has not reported yet. Then it runs, and dies.
  - interval: 1m
    input_series:
      - {series: 'mailraft_has_leader{job="only",instance="a"}', values: _x3 1 1 stale}
    alert_rule_test:
      - alertname: MailraftClusterDown
        eval_time: 2m
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: >-
                No node of mailraft reports a leader, so the cluster is unavailable. Check that a majority of the nodes
                are running and can reach each other.
      - {alertname: MailraftClusterDown, eval_time: 4m, exp_alerts: []}
      - alertname: MailraftClusterDown
        eval_time: 7m
        exp_alerts:
          - exp_labels: {job: only, severity: critical}
            exp_annotations:
              summary: >-
                No node of only reports a leader, so the cluster is unavailable. Check that a majority of the nodes are
                running and can reach each other.

  - interval: 1m
    input_series:
      - {series: 'mailraft_is_leader{job="mailraft",instance="a"}', values: 1x5}
      - {series: 'mailraft_last_index{job="mailraft",instance="a"}', values: 100+1x5}
      - {series: 'mailraft_applied_index{job="mailraft",instance="a"}', values: 99x5}
      - {series: 'mailraft_is_leader{job="good",instance="busy"}', values: 1x5}
      - {series: 'mailraft_last_index{job="good",instance="busy"}', values: 100+1000x5}
      - {series: 'mailraft_applied_index{job="good",instance="busy"}', values: 0+1000x5}
      - {series: 'mailraft_is_leader{job="good",instance="loading"}', values: 0x5}
      - {series: 'mailraft_last_index{job="good",instance="loading"}', values: 100+1000x5}
      - {series: 'mailraft_applied_index{job="good",instance="loading"}', values: 0x5}
    alert_rule_test:
      - alertname: MailraftWritesStall
        eval_time: 4m
        exp_alerts:
          - exp_labels: {job: mailraft, severity: critical}
            exp_annotations: {summary: "Writes to mailraft have been waiting for over a minute. Run mailraft status."}

  - interval: 1m
    input_series:
      - {series: 'mailraft_link_stuck{job="mailraft",instance="a",peer="3",channel="bulk",direction="to"}', values: 1x2}
      - series: 'mailraft_link_stuck{job="mailraft",instance="good",peer="1",channel="clients",direction="from"}'
        values: 1 stale
      - {series: 'mailraft_link_lossy{job="mailraft",instance="a",peer="2"}', values: 1x2}
    alert_rule_test:
      - alertname: MailraftLinkLossy
        eval_time: 2m
        exp_alerts:
          - exp_labels: {job: mailraft, instance: a, peer: "2", severity: warning}
            exp_annotations: {summary: "The link from a to node 2 is losing packets. Check the network between them."}
      - alertname: MailraftLinkStuck
        eval_time: 2m
        exp_alerts:
          - exp_labels: {job: mailraft, instance: a, peer: "3", channel: bulk, direction: to, severity: warning}
            exp_annotations:
              summary: "The bulk link of a to node 3 is stuck. Check the MTU and the firewalls between them."

  - interval: 1m
    input_series:
      - {series: 'process_start_time_seconds{job="mailraft",instance="a"}', values: 0+60x5}
      - {series: 'mailraft_has_leader{job="mailraft",instance="a"}', values: 1x5}
      - {series: 'process_start_time_seconds{job="mailraft",instance="good"}', values: 0 0 120 120 240 240}
      - {series: 'mailraft_has_leader{job="mailraft",instance="good"}', values: 1x5}
      - {series: 'process_start_time_seconds{job="other",instance="a"}', values: 0+60x5}
    alert_rule_test:
      - alertname: MailraftRestartsOften
        eval_time: 5m
        exp_alerts:
          - exp_labels: {job: mailraft, instance: a, severity: warning}
            exp_annotations:
              summary: >-
                a is restarting repeatedly. Check its log, and the kernel log for out-of-memory kills.

  - interval: 1m
    input_series:
      - {series: 'mailraft_memory_used_bytes{job="mailraft",instance="a"}', values: 85x6 96 96}
      - {series: 'mailraft_memory_evictable_bytes{job="mailraft",instance="a"}', values: 0x8}
      - {series: 'mailraft_memory_max_bytes{job="mailraft",instance="a"}', values: 100x8}
      - {series: 'mailraft_memory_used_bytes{job="mailraft",instance="b"}', values: 84x6 96 96}
      - {series: 'mailraft_memory_evictable_bytes{job="mailraft",instance="b"}', values: 0x8}
      - {series: 'mailraft_memory_max_bytes{job="mailraft",instance="b"}', values: 100x8}
      - {series: 'mailraft_memory_used_bytes{job="good",instance="a"}', values: 79x8}
      - {series: 'mailraft_memory_evictable_bytes{job="good",instance="a"}', values: 0x8}
      - {series: 'mailraft_memory_max_bytes{job="good",instance="a"}', values: 100x8}
    alert_rule_test:
      - alertname: MailraftMemoryFills
        eval_time: 6m
        exp_alerts:
          - exp_labels: {job: mailraft, severity: warning}
            exp_annotations:
              summary: >-
                Data that cannot be evicted uses 85% of the memory limit of mailraft. Delete keys or add memory.
      - {alertname: MailraftMemoryFull, eval_time: 6m, exp_alerts: []}
      - alertname: MailraftMemoryFull
        eval_time: 8m
        exp_alerts:
          - exp_labels: {job: mailraft, severity: critical}
            exp_annotations:
              summary: >-
                mailraft is almost at its memory limit, where writes fail with -OOM. Delete keys or add memory.

  - interval: 1m
    input_series:
      - {series: 'mailraft_cache_rejected_writes_total{job="mailraft",instance="a",db="1"}', values: 0 0 5 5 5 5 5}
      - {series: 'mailraft_cache_rejected_writes_total{job="mailraft",instance="a",db="2"}', values: 7x6}
    alert_rule_test:
      - alertname: MailraftBudgetFull
        eval_time: 2m
        exp_alerts:
          - exp_labels: {job: mailraft, db: "1", severity: warning}
            exp_annotations:
              summary: >-
                Writes to database 1 of mailraft fail with -OOM, because its budget is full. Delete keys or raise the
                budget.
      - {alertname: MailraftBudgetFull, eval_time: 6m, exp_alerts: []}

  - interval: 1m
    input_series:
      - {series: 'mailraft_memory_rejected_writes_total{job="memory",instance="a"}', values: 0 0 5 5 5 5 5}
      - {series: 'mailraft_errors_total{job="disk",instance="a",code="MISCONF"}', values: 0 0 5 5 5 5 5}
      - {series: 'mailraft_errors_total{job="good",instance="a",code="WRONGTYPE"}', values: 0+5x6}
    alert_rule_test:
      - alertname: MailraftWritesRejected
        eval_time: 2m
        exp_alerts:
          - exp_labels: {job: memory, severity: critical}
            exp_annotations:
              summary: Writes to memory fail, because its memory or its disks are full. Run mailraft status.
          - exp_labels: {job: disk, severity: critical}
            exp_annotations:
              summary: Writes to disk fail, because its memory or its disks are full. Run mailraft status.
      - {alertname: MailraftWritesRejected, eval_time: 6m, exp_alerts: []}

  - interval: 1m
    input_series:
      - series: 'mailraft_command_duration_seconds_bucket{job="m",instance="slow",command="set",le="0.5"}'
        values: 0+500x30
      - series: 'mailraft_command_duration_seconds_bucket{job="m",instance="slow",command="set",le="+Inf"}'
        values: 0+1000x30
      - series: 'mailraft_command_duration_seconds_count{job="m",instance="slow",command="set"}'
        values: 0+1000x30
      - series: 'mailraft_command_duration_seconds_bucket{job="m",instance="waiting",command="blpop",le="0.5"}'
        values: 0+500x30
      - series: 'mailraft_command_duration_seconds_bucket{job="m",instance="waiting",command="blpop",le="+Inf"}'
        values: 0+1000x30
      - series: 'mailraft_command_duration_seconds_count{job="m",instance="waiting",command="blpop"}'
        values: 0+1000x30
      - series: 'mailraft_command_duration_seconds_bucket{job="m",instance="idle",command="set",le="0.5"}'
        values: 0+10x30
      - series: 'mailraft_command_duration_seconds_bucket{job="m",instance="idle",command="set",le="+Inf"}'
        values: 0+20x30
      - series: 'mailraft_command_duration_seconds_count{job="m",instance="idle",command="set"}'
        values: 0+20x30
    alert_rule_test:
      - alertname: MailraftLatencyHigh
        eval_time: 20m
        exp_alerts:
          - exp_labels: {job: m, instance: slow, severity: warning}
            exp_annotations:
              summary: One in a hundred commands at slow takes 500ms or longer. Run mailraft top.

  # The lower of the two limits counts.
  - interval: 1m
    input_series:
      - {series: 'mailraft_memory_used_bytes{job="short",instance="a"}', values: 60x6}
      - {series: 'mailraft_memory_evictable_bytes{job="short",instance="a"}', values: 0x8}
      - {series: 'mailraft_memory_max_bytes{job="short",instance="a"}', values: 100x6}
      - {series: 'mailraft_memory_growth_limit_bytes{job="short",instance="a"}', values: 64x6}
      - {series: 'mailraft_memory_used_bytes{job="roomy",instance="a"}', values: 85x6}
      - {series: 'mailraft_memory_evictable_bytes{job="roomy",instance="a"}', values: 0x8}
      - {series: 'mailraft_memory_max_bytes{job="roomy",instance="a"}', values: 100x6}
      - {series: 'mailraft_memory_growth_limit_bytes{job="roomy",instance="a"}', values: 900x6}
    alert_rule_test:
      - alertname: MailraftMemoryFills
        eval_time: 6m
        exp_alerts:
          - exp_labels: {job: short, severity: warning}
            exp_annotations:
              summary: >-
                Data that cannot be evicted uses 93.75% of the memory limit of short. Delete keys or add memory.
          - exp_labels: {job: roomy, severity: warning}
            exp_annotations:
              summary: >-
                Data that cannot be evicted uses 85% of the memory limit of roomy. Delete keys or add memory.

  # A full cache is well, until keys that cannot be evicted take its place.
  - interval: 1m
    input_series:
      - {series: 'mailraft_memory_used_bytes{job="cache",instance="a"}', values: 100x14}
      - {series: 'mailraft_memory_evictable_bytes{job="cache",instance="a"}', values: 90x6 4x7}
      - {series: 'mailraft_memory_max_bytes{job="cache",instance="a"}', values: 100x14}
    alert_rule_test:
      - {alertname: MailraftMemoryFills, eval_time: 6m, exp_alerts: []}
      - {alertname: MailraftMemoryFull, eval_time: 6m, exp_alerts: []}
      - alertname: MailraftMemoryFills
        eval_time: 13m
        exp_alerts:
          - exp_labels: {job: cache, severity: warning}
            exp_annotations:
              summary: >-
                Data that cannot be evicted uses 96% of the memory limit of cache. Delete keys or add memory.
      - alertname: MailraftMemoryFull
        eval_time: 13m
        exp_alerts:
          - exp_labels: {job: cache, severity: critical}
            exp_annotations:
              summary: >-
                cache is almost at its memory limit, where writes fail with -OOM. Delete keys or add memory.

  - interval: 1m
    input_series:
      - {series: 'mailraft_connected_clients{job="mailraft",instance="a"}', values: 95x5}
      - {series: 'mailraft_max_clients{job="mailraft",instance="a"}', values: 100x5}
      - {series: 'mailraft_connected_clients{job="mailraft",instance="good"}', values: 85x5}
      - {series: 'mailraft_max_clients{job="mailraft",instance="good"}', values: 100x5}
    alert_rule_test:
      - alertname: MailraftTooManyClients
        eval_time: 5m
        exp_alerts:
          - exp_labels: {job: mailraft, instance: a, severity: warning}
            exp_annotations:
              summary: >-
                a is close to max_clients, where it rejects connections. Check CLIENT LIST LOCAL.

  - interval: 1m
    input_series:
      - {series: 'mailraft_history_seconds{job="mailraft",instance="a"}', values: 10800x10}
      - {series: 'mailraft_history_wanted_seconds{job="mailraft",instance="a"}', values: 86400x10}
      - {series: 'mailraft_history_cut_short{job="mailraft",instance="a"}', values: 1x10}
      - {series: 'mailraft_history_seconds{job="mailraft",instance="young"}', values: 0+60x10}
      - {series: 'mailraft_history_wanted_seconds{job="mailraft",instance="young"}', values: 86400x10}
      - {series: 'mailraft_history_cut_short{job="mailraft",instance="young"}', values: 0x10}
    alert_rule_test:
      - alertname: MailraftHistoryShort
        eval_time: 10m
        exp_alerts:
          - exp_labels: {job: mailraft, instance: a, severity: warning}
            exp_annotations:
              summary: >-
                The point-in-time history of a is short of space, and covers only 3h 0m 0s. Raise history_bytes, or free
                disk space.

  - interval: 1m
    input_series:
      - {series: 'up{job="mailraft",instance="a"}', values: 0x9}
      - {series: 'up{job="mailraft",instance="good"}', values: 1 1 1 1 0 0}
      - {series: 'up{job="other"}', values: 0x9}
    alert_rule_test:
      - alertname: MailraftUnreachable
        eval_time: 5m
        exp_alerts:
          - exp_labels: {job: mailraft, instance: a, severity: warning}
            exp_annotations: {summary: "Prometheus cannot scrape a. Check that the node is running."}

  - interval: 1m
    input_series:
      - {series: 'mailraft_has_leader{job="mailraft",instance="a"}', values: 1 0 0}
      - {series: 'mailraft_has_leader{job="mailraft",instance="good"}', values: 0 1 0}
    alert_rule_test:
      - alertname: MailraftNoLeader
        eval_time: 2m
        exp_alerts:
          - exp_labels: {job: mailraft, instance: a, severity: critical}
            exp_annotations: {summary: "a cannot reach a leader, so it is not serving clients. Run mailraft status."}

  - interval: 1m
    input_series:
      - {series: 'mailraft_leader_changes_total{job="mailraft",instance="a",cause="handover"}', values: 0+1x25}
      - {series: 'mailraft_leader_changes_total{job="mailraft",instance="a",cause="silence"}', values: 0x15 2x9}
      - {series: 'mailraft_leader_changes_total{job="mailraft",instance="a",cause="stepped_down"}', values: 0x20 2x4}
      - {series: 'mailraft_leader_changes_total{job="mailraft",instance="b",cause="silence"}', values: 0x15 2x9}
    alert_rule_test:
      - {alertname: MailraftLeaderChangesOften, eval_time: 19m, exp_alerts: []}
      - alertname: MailraftLeaderChangesOften
        eval_time: 23m
        exp_alerts:
          - exp_labels: {job: mailraft, severity: warning}
            exp_annotations:
              summary: >-
                The leader of mailraft is changing frequently. Run mailraft why to find the cause.

  - interval: 1m
    input_series:
      - {series: 'mailraft_member_up{job="mailraft",instance="a",member="3"}', values: 0 0 stale}
      - {series: 'mailraft_member_up{job="mailraft",instance="b",member="3"}', values: _ _ 0}
      - {series: 'mailraft_member_up{job="mailraft",instance="a",member="2"}', values: 1 1 1}
    alert_rule_test:
      - {alertname: MailraftMemberDown, eval_time: 1m, exp_alerts: []}
      - alertname: MailraftMemberDown
        eval_time: 2m
        exp_alerts:
          - exp_labels: {job: mailraft, member: "3", severity: warning}
            exp_annotations: {summary: "Node 3 of mailraft is not responding to the leader. Check that it is running."}

  - interval: 1m
    input_series:
      - {series: 'mailraft_member_state{job="mailraft",instance="a",member="1",state="ok"}', values: 1x10}
      - {series: 'mailraft_member_state{job="mailraft",instance="a",member="2",state="down"}', values: 1x10}
      - {series: 'mailraft_member_state{job="mailraft",instance="a",member="3",state="snapshot"}', values: 1x4 stale}
      - {series: 'mailraft_member_state{job="mailraft",instance="a",member="3",state="behind"}', values: _x5 1x5}
    alert_rule_test:
      - {alertname: MailraftMemberBehind, eval_time: 9m, exp_alerts: []}
      - alertname: MailraftMemberBehind
        eval_time: 10m
        exp_alerts:
          - exp_labels: {job: mailraft, member: "3", severity: warning}
            exp_annotations: {summary: "Node 3 of mailraft is not keeping up with the leader. Run mailraft status."}

  # The leader is gone, so only the learner reports its lag.
  - interval: 1m
    input_series:
      - {series: 'mailraft_member_lag_seconds{job="mailraft",instance="d",member="4",role="learner"}', values: 0+60x5}
      - {series: 'mailraft_member_lag_seconds{job="mailraft",instance="b",member="2",role="voter"}', values: 0+60x5}
    alert_rule_test:
      - {alertname: MailraftLearnerLags, eval_time: 2m, exp_alerts: []}
      - alertname: MailraftLearnerLags
        eval_time: 3m
        exp_alerts:
          - exp_labels: {job: mailraft, member: "4", severity: warning}
            exp_annotations: {summary: "The copy on learner 4 of mailraft is 3m 0s old. Run mailraft status."}

  - interval: 1m
    input_series:
      - {series: 'mailraft_sync_duration_seconds_bucket{job="mailraft",instance="a",le="0.065536"}', values: 0+950x30}
      - {series: 'mailraft_sync_duration_seconds_bucket{job="mailraft",instance="a",le="0.131072"}', values: 0+950x30}
      - {series: 'mailraft_sync_duration_seconds_bucket{job="mailraft",instance="a",le="+Inf"}', values: 0+1000x30}
      - series: 'mailraft_sync_duration_seconds_bucket{job="mailraft",instance="good",le="0.065536"}'
        values: 0+995x30
      - series: 'mailraft_sync_duration_seconds_bucket{job="mailraft",instance="good",le="0.131072"}'
        values: 0+995x30
      - {series: 'mailraft_sync_duration_seconds_bucket{job="mailraft",instance="good",le="+Inf"}', values: 0+1000x30}
      - {series: 'mailraft_disk_wait_seconds{job="mailraft",instance="b"}', values: 0+60x10}
    alert_rule_test:
      - alertname: MailraftDiskSlow
        eval_time: 10m
        exp_alerts:
          - exp_labels: {job: mailraft, instance: a, severity: warning}
            exp_annotations:
              summary: >-
                The disk of a is slow to sync, which can delay writes. Check its load and its limits.
          - exp_labels: {job: mailraft, instance: b, severity: warning}
            exp_annotations:
              summary: >-
                The disk of b is slow to sync, which can delay writes. Check its load and its limits.

  - interval: 1m
    input_series:
      - {series: 'mailraft_disk_surplus_bytes{job="mailraft",instance="a"}', values: 2.8e8x60}
      - {series: 'mailraft_memory_used_bytes{job="mailraft",instance="a"}', values: 1e9x60}
      - {series: 'mailraft_disk_available_bytes{job="mailraft",instance="b"}', values: 9e9-1e7x400}
      - {series: 'mailraft_disk_surplus_bytes{job="mailraft",instance="b"}', values: 8e9-1e7x400}
      - {series: 'mailraft_disk_available_bytes{job="mailraft",instance="good"}', values: 2e9-1e7x60}
      - {series: 'mailraft_disk_surplus_bytes{job="mailraft",instance="good"}', values: 2.9e8x60}
      - {series: 'mailraft_memory_used_bytes{job="mailraft",instance="good"}', values: 1e9x60}
    alert_rule_test:
      - alertname: MailraftDiskFills
        eval_time: 1h
        exp_alerts:
          - exp_labels: {job: mailraft, instance: a, severity: warning}
            exp_annotations:
              summary: >-
                The disk of a will soon be full. Enlarge it, or free space outside the data directory.
      - alertname: MailraftDiskFills  # a trend counts only after six hours
        eval_time: 395m
        exp_alerts:
          - exp_labels: {job: mailraft, instance: b, severity: warning}
            exp_annotations:
              summary: >-
                The disk of b will soon be full. Enlarge it, or free space outside the data directory.

  # Each leader crashes, so each node's count starts again and again.
  - interval: 1m
    input_series:
      - series: 'mailraft_leader_changes_total{job="mailraft",instance="a",cause="closed"}'
        values: 0x15 1 2 0 1 2 0 1 2
    alert_rule_test:
      - alertname: MailraftLeaderChangesOften
        eval_time: 23m
        exp_alerts:
          - exp_labels: {job: mailraft, severity: warning}
            exp_annotations: {summary: "The leader of mailraft is changing frequently. Run mailraft why to find the cause."}

  # A new cluster has had three changes of leader, and no backup yet.
  - interval: 1m
    input_series:
      - {series: 'mailraft_has_leader{job="mailraft",instance="a"}', values: 1x1600}
      - {series: 'mailraft_leader_changes_total{job="mailraft",instance="a",cause="silence"}', values: _x5 0 3 3x20}
    alert_rule_test:
      - {alertname: MailraftLeaderChangesOften, eval_time: 6m, exp_alerts: []}
      - {alertname: MailraftBackupOld, eval_time: 25h, exp_alerts: []}
      - alertname: MailraftBackupOld
        eval_time: 1580m
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations: {summary: "No successful backup was reported in the last 26 hours. Check the backup job."}

  - interval: 1m
    input_series:
      - {series: 'mailraft_disk_full{job="mailraft",instance="a"}', values: 1 1}
      - {series: 'mailraft_disk_full{job="mailraft",instance="good"}', values: 0 0}
    alert_rule_test:
      - alertname: MailraftDiskFull
        eval_time: 1m
        exp_alerts:
          - exp_labels: {job: mailraft, instance: a, severity: critical}
            exp_annotations: {summary: "The disk of a is full. Enlarge it, or free space outside the data directory."}

  - interval: 1m
    input_series:
      - {series: 'mailraft_memory_short{job="mailraft",instance="a"}', values: 1 1}
      - {series: 'mailraft_memory_short{job="mailraft",instance="good"}', values: 0 1}
      - {series: 'mailraft_memory_short{job="mailraft",instance="cache"}', values: 1 1}
      - {series: 'mailraft_memory_used_bytes{job="mailraft",instance="cache"}', values: 100 100}
      - {series: 'mailraft_memory_evictable_bytes{job="mailraft",instance="cache"}', values: 11 11}
      - {series: 'mailraft_memory_critical{job="mailraft",instance="b"}', values: 1 1}
    alert_rule_test:
      - alertname: MailraftMemoryShort
        eval_time: 1m
        exp_alerts:
          - exp_labels: {job: mailraft, instance: a, severity: critical}
            exp_annotations:
              summary: >-
                a is low on memory, so writes that add data are rejected. Give the node more memory.
          - exp_labels: {job: mailraft, instance: b, severity: critical}
            exp_annotations:
              summary: >-
                b is low on memory, so writes that add data are rejected. Give the node more memory.

  - interval: 1m
    input_series:
      - {series: 'mailraft_backup_timestamp_seconds{job="mailraft",instance="a"}', values: -90000x80 stale}
    alert_rule_test:
      - {alertname: MailraftBackupOld, eval_time: 1h, exp_alerts: []}
      - alertname: MailraftBackupOld
        eval_time: 75m
        exp_alerts:
          - exp_labels: {job: mailraft, instance: a, severity: warning}
            exp_annotations: {summary: "No successful backup was reported in the last 26 hours. Check the backup job."}
      - alertname: MailraftBackupOld
        eval_time: 95m
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations: {summary: "No successful backup was reported in the last 26 hours. Check the backup job."}

  - interval: 1m
    input_series:
      - {series: 'mailraft_digest_mismatches_total{job="mailraft",instance="a"}', values: 0 1 1}
      - {series: 'mailraft_digest_mismatches_total{job="mailraft",instance="good"}', values: 1 1 0}
    alert_rule_test:
      - alertname: MailraftWrongData
        eval_time: 2m
        exp_alerts:
          - exp_labels: {job: mailraft, instance: a, severity: critical}
            exp_annotations: {summary: "a found a checksum mismatch between the datasets of the nodes. Check its log."}

  - interval: 1m
    input_series:
      - {series: 'mailraft_failure_tolerance{job="mailraft",instance="a"}', values: 1 0x7}
      - {series: 'mailraft_failure_tolerance_wanted{job="mailraft",instance="a"}', values: 1x8}
      - {series: 'mailraft_failure_tolerance{job="alone",instance="good"}', values: 0x8}
      - {series: 'mailraft_failure_tolerance_wanted{job="alone",instance="good"}', values: 0x8}
    alert_rule_test:
      - {alertname: MailraftToleranceLow, eval_time: 4m, exp_alerts: []}
      - alertname: MailraftToleranceLow
        eval_time: 7m
        exp_alerts:
          - exp_labels: {job: mailraft, severity: warning}
            exp_annotations:
              summary: >-
                mailraft can tolerate fewer node failures than usual (now 0). Run mailraft status to see why.

  - interval: 1m
    input_series:
      - {series: 'mailraft_folders_replaced_total{job="mailraft",instance="a"}', values: 0 1 1}
      - {series: 'mailraft_folders_replaced_total{job="mailraft",instance="good"}', values: 1 1 0}
    alert_rule_test:
      - alertname: MailraftFolderReplaced
        eval_time: 2m
        exp_alerts:
          - exp_labels: {job: mailraft, instance: a, severity: warning}
            exp_annotations:
              summary: >-
                A node lost its data directory and rejoined the cluster. See the log of a for its id, and check that its
                volume is mounted.

  - interval: 1m
    input_series:
      - {series: 'mailraft_damage_found_total{job="mailraft",instance="a"}', values: 0 1 1}
      - {series: 'mailraft_damage_found_total{job="mailraft",instance="started"}', values: 1 1 1}
      - {series: 'process_start_time_seconds{job="mailraft",instance="started"}', values: 0 0 0}
      - {series: 'mailraft_damage_found_total{job="mailraft",instance="good"}', values: 1 1 1}
      - {series: 'process_start_time_seconds{job="mailraft",instance="good"}', values: -3600 -3600 -3600}
    alert_rule_test:
      - alertname: MailraftDamageFound
        eval_time: 2m
        exp_alerts:
          - exp_labels: {job: mailraft, instance: a, severity: warning}
            exp_annotations: {summary: "a found corruption in its files. Check its log and its disk."}
          - exp_labels: {job: mailraft, instance: started, severity: warning}
            exp_annotations: {summary: "started found corruption in its files. Check its log and its disk."}

  - interval: 1m
    input_series:
      - {series: 'mailraft_damaged{job="mailraft",instance="a"}', values: 1x11}
      - {series: 'mailraft_damaged{job="mailraft",instance="good"}', values: 0x4 1x6}
    alert_rule_test:
      - alertname: MailraftDamageNotHealed
        eval_time: 11m
        exp_alerts:
          - exp_labels: {job: mailraft, instance: a, severity: critical}
            exp_annotations:
              summary: >-
                a has corruption in its files that it has not been able to repair. Check its log.

  - interval: 1m
    input_series:
      - {series: 'mailraft_other_cluster_serves{job="met",instance="a"}', values: 1x3 0x3}
      - {series: 'mailraft_other_cluster_serves{job="stray",instance="a"}', values: 0x7}
      - {series: 'mailraft_cluster_info{job="apart",instance="a",uuid="x"}', values: 1x7}
      - {series: 'mailraft_has_leader{job="apart",instance="a"}', values: 1x3 0x3}
      - {series: 'mailraft_cluster_info{job="apart",instance="b",uuid="y"}', values: 1x7}
      - {series: 'mailraft_has_leader{job="apart",instance="b"}', values: 1x7}
      - {series: 'mailraft_cluster_info{job="stray",instance="a",uuid="x"}', values: 1x7}
      - {series: 'mailraft_has_leader{job="stray",instance="a"}', values: 1x7}
      - {series: 'mailraft_cluster_info{job="stray",instance="b",uuid="x"}', values: 1x7}
      - {series: 'mailraft_has_leader{job="stray",instance="b"}', values: 1x7}
      - {series: 'mailraft_cluster_info{job="stray",instance="c",uuid="y"}', values: 1x7}
      - {series: 'mailraft_has_leader{job="stray",instance="c"}', values: 0x7}
    alert_rule_test:
      - alertname: MailraftTwoClusters
        eval_time: 2m
        exp_alerts:
          - exp_labels: {job: met, severity: critical}
            exp_annotations:
              summary: >-
                The nodes of met form two separate clusters with the same name. See "Two clusters" in the manual.
          - exp_labels: {job: apart, severity: critical}
            exp_annotations:
              summary: >-
                The nodes of apart form two separate clusters with the same name. See "Two clusters" in the manual.
      - {alertname: MailraftTwoClusters, eval_time: 5m, exp_alerts: []}

  - interval: 1m
    input_series:
      - {series: 'mailraft_duplicate_member{job="j",instance="a",member="3",connected="x",refused="y"}', values: 1x3}
      - {series: 'mailraft_duplicate_member{job="j",instance="b",member="3",connected="x",refused="y"}', values: 1x3}
      - {series: 'mailraft_log_contradicted{job="j",instance="a"}', values: 0 1x2}
    alert_rule_test:
      - {alertname: MailraftMemberCloned, eval_time: 0m, exp_alerts: []}
      - {alertname: MailraftRolledBack, eval_time: 0m, exp_alerts: []}
      - alertname: MailraftMemberCloned
        eval_time: 2m
        exp_alerts:
          - exp_labels: {job: j, member: "3", connected: "x", refused: "y", severity: critical}
            exp_annotations: {summary: "Both x and y are running as node 3. Stop whichever is the clone."}
      - alertname: MailraftRolledBack
        eval_time: 1m
        exp_alerts:
          - exp_labels: {job: j, instance: a, severity: critical}
            exp_annotations:
              summary: >-
                a has writes that the cluster lost when machines were rolled back to older data. Do not delete its data.
                See "A rolled-back machine" in the manual.

  # The series begin a day after the events, because promtool evaluates every minute up to eval_time.
  - interval: 1m
    input_series:
      - {series: 'mailraft_scrub_timestamp_seconds{job="mailraft",instance="a"}', values: -86340x60}
      - {series: 'process_start_time_seconds{job="mailraft",instance="a"}', values: -86400x60}
      - {series: 'mailraft_scrub_timestamp_seconds{job="mailraft",instance="good"}', values: -79200x60}
      - {series: 'process_start_time_seconds{job="mailraft",instance="good"}', values: -86400x60}
      - {series: 'mailraft_scrub_timestamp_seconds{job="mailraft",instance="started"}', values: -86400x60}
      - {series: 'process_start_time_seconds{job="mailraft",instance="started"}', values: -79200x60}
    alert_rule_test:
      - alertname: MailraftScrubOverdue
        eval_time: 1h
        exp_alerts:
          - exp_labels: {job: mailraft, instance: a, severity: warning}
            exp_annotations:
              summary: >-
                a has not finished its background integrity check (scrub) in the last 24 hours. Check its log.

  - interval: 1m
    input_series:
      - {series: 'mailraft_credentials_reload_failed{job="mailraft",instance="a"}', values: 1x6 0}
      - {series: 'mailraft_credentials_reload_failed{job="mailraft",instance="brief"}', values: 0x4 1 1 0}
    alert_rule_test:
      - alertname: MailraftReloadFailed
        eval_time: 6m
        exp_alerts:
          - exp_labels: {job: mailraft, instance: a, severity: warning}
            exp_annotations: {summary: "a could not reload its config, certificates or passwords. Check its log."}
      - {alertname: MailraftReloadFailed, eval_time: 7m, exp_alerts: []}

  - interval: 1m
    input_series:
      - {series: 'mailraft_certificate_expiry_timestamp_seconds{job="mailraft",instance="a"}', values: 1200000}
      - {series: 'mailraft_certificate_expiry_timestamp_seconds{job="mailraft",instance="good"}', values: 1220000}
      - {series: 'mailraft_certificate_expiry_timestamp_seconds{job="mailraft",instance="fresh"}', values: 500000}
      - {series: 'mailraft_certificate_lifetime_seconds{job="mailraft",instance="fresh"}', values: 518400}
      - {series: 'mailraft_certificate_expiry_timestamp_seconds{job="mailraft",instance="b"}', values: 80000}
      - {series: 'mailraft_certificate_lifetime_seconds{job="mailraft",instance="b"}', values: 518400}
    alert_rule_test:
      - alertname: MailraftCertificateExpires
        eval_time: 1m
        exp_alerts:
          - exp_labels: {job: mailraft, instance: a, severity: warning}
            exp_annotations: {summary: "The TLS certificate of a expires within 14 days. Renew it."}
          - exp_labels: {job: mailraft, instance: b, severity: warning}
            exp_annotations: {summary: "The TLS certificate of b expires within 14 days. Renew it."}
