# Alert rules for Prometheus. conf/manual/monitoring.md explains them. The label "job" tells clusters apart.
groups:
  - name: mailraft
    rules:
      # Dead nodes report nothing, and in Kubernetes even their "up" vanishes. So a job counts as a cluster if it has
      # reported within a day, or has our name. The last line is for a Prometheus that knows no cluster at all.
      - alert: MailraftClusterDown
        expr: >
          (count by (job) (max_over_time(mailraft_has_leader[1d])) or avg by (job) (up{job=~"mailraft.*"}) <= 0.5)
          unless on (job) mailraft_has_leader == 1
          or on () (absent(mailraft_has_leader) unless on () up{job=~"mailraft.*"})
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: >-
            No node of {{ or $labels.job "mailraft" }} reports a leader, so the cluster is unavailable. Check that a
            majority of the nodes are running and can reach each other.

      - alert: MailraftUnreachable
        expr: up{job=~"mailraft.*"} == 0 or (up == 0 and on (job, instance) max_over_time(mailraft_has_leader[1d]))
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Prometheus cannot scrape {{ $labels.instance }}. Check that the node is running."

      - alert: MailraftNoLeader
        expr: mailraft_has_leader == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot reach a leader, so it is not serving clients. Run mailraft status."

      # The rule drops the instance, so that it outlasts a change of the leader.
      - alert: MailraftWritesStall
        expr: count by (job) (mailraft_last_index offset 1m > mailraft_applied_index and mailraft_is_leader == 1)
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Writes to {{ $labels.job }} have been waiting for over a minute. Run mailraft status."

      - alert: MailraftLinkStuck
        expr: mailraft_link_stuck == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: >-
            The {{ $labels.channel }} link of {{ $labels.instance }} {{ $labels.direction }} node {{ $labels.peer }}
            is stuck. Check the MTU and the firewalls between them.

      - alert: MailraftLinkLossy
        expr: mailraft_link_lossy == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: >-
            The link from {{ $labels.instance }} to node {{ $labels.peer }} is losing packets. Check the network between
            them.

      # A node that comes back within seconds is never down for long enough to raise another alert.
      - alert: MailraftRestartsOften
        expr: changes(process_start_time_seconds[30m]) > 3 and max_over_time(mailraft_has_leader[30m])
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.instance }} is restarting repeatedly. Check its log, and the kernel log for out-of-memory kills.

      # Nodes report another cluster only if they reach it. The uuids show one in any case.
      - alert: MailraftTwoClusters
        expr: >
          max by (job) (mailraft_other_cluster_serves) == 1
          or count by (job) (
            count by (job, uuid) (mailraft_cluster_info and on (job, instance) mailraft_has_leader == 1)) > 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: >-
            The nodes of {{ $labels.job }} form two separate clusters with the same name. See "Two clusters" in the
            manual.

      - alert: MailraftMemberCloned
        expr: max by (job, member, connected, refused) (mailraft_duplicate_member) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: >-
            Both {{ $labels.connected }} and {{ $labels.refused }} are running as node {{ $labels.member }}. Stop
            whichever is the clone.

      - alert: MailraftRolledBack
        expr: mailraft_log_contradicted == 1
        labels: {severity: critical}
        annotations:
          summary: >-
            {{ $labels.instance }} has writes that the cluster lost when machines were rolled back to older data. Do not
            delete its data. See "A rolled-back machine" in the manual.

      # Each node counts the changes that it sees, so the counts of the nodes must not be added. increase()
      # extrapolates, so it is rounded, and counts only once its 15 minutes are full.
      - alert: MailraftLeaderChangesOften
        expr: >
          round(max by (job) (sum by (job, instance) (increase(mailraft_leader_changes_total{cause!="handover"}[15m])
            and mailraft_leader_changes_total offset 15m))) > 3
        labels: {severity: warning}
        annotations:
          summary: "The leader of {{ $labels.job }} is changing frequently. Run mailraft why to find the cause."

      # This rule and the next one drop the instance, so that they outlast a change of the leader.
      - alert: MailraftMemberDown
        expr: max by (job, member) (mailraft_member_up) == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: >-
            Node {{ $labels.member }} of {{ $labels.job }} is not responding to the leader. Check that it is running.

      - alert: MailraftToleranceLow
        expr: min by (job) (mailraft_failure_tolerance < mailraft_failure_tolerance_wanted)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.job }} can tolerate fewer node failures than usual (now {{ $value }}). Run mailraft status to see
            why.

      - alert: MailraftMemberBehind
        expr: max by (job, member) (mailraft_member_state{state!~"ok|down"})
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: >-
            Node {{ $labels.member }} of {{ $labels.job }} is not keeping up with the leader. Run mailraft status.

      # The leader reports a learner's lag, and so does the learner itself, in case the voters are gone.
      - alert: MailraftLearnerLags
        expr: max by (job, member) (mailraft_member_lag_seconds{role="learner"}) > 60
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: >-
            The copy on learner {{ $labels.member }} of {{ $labels.job }} is {{ $value | humanizeDuration }} old. Run
            mailraft status.

      # All nodes hold the same data under the same limit, so one alert stands for the cluster. Keys that may be
      # evicted do not count, because a cache is full by design. A node's real memory may set a lower limit.
      - alert: MailraftMemoryFills
        expr: >
          max by (job) (
            (mailraft_memory_used_bytes - mailraft_memory_evictable_bytes)
            / (mailraft_memory_growth_limit_bytes < mailraft_memory_max_bytes or mailraft_memory_max_bytes)) > 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: >-
            Data that cannot be evicted uses {{ $value | humanizePercentage }} of the memory limit of {{ $labels.job }}.
            Delete keys or add memory.

      - alert: MailraftMemoryFull
        expr: >
          max by (job) (
            (mailraft_memory_used_bytes - mailraft_memory_evictable_bytes)
            / (mailraft_memory_growth_limit_bytes < mailraft_memory_max_bytes or mailraft_memory_max_bytes)) > 0.95
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: >-
            {{ $labels.job }} is almost at its memory limit, where writes fail with -OOM. Delete keys or add memory.

      - alert: MailraftWritesRejected
        expr: >
          sum by (job) (increase(mailraft_memory_rejected_writes_total[2m])) > 0
          or sum by (job) (increase(mailraft_errors_total{code="MISCONF"}[2m])) > 0
        labels: {severity: critical}
        annotations:
          summary: "Writes to {{ $labels.job }} fail, because its memory or its disks are full. Run mailraft status."

      - alert: MailraftBudgetFull
        expr: sum by (job, db) (increase(mailraft_cache_rejected_writes_total[2m])) > 0
        labels: {severity: warning}
        annotations:
          summary: >-
            Writes to database {{ $labels.db }} of {{ $labels.job }} fail with -OOM, because its budget is full. Delete
            keys or raise the budget.

      - alert: MailraftMemoryShort
        expr: >
          mailraft_memory_critical == 1
          or (mailraft_memory_short == 1 unless mailraft_memory_evictable_bytes > 0.1 * mailraft_memory_used_bytes)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: >-
            {{ $labels.instance }} is low on memory, so writes that add data are rejected. Give the node more memory.

      - alert: MailraftTooManyClients
        expr: mailraft_connected_clients / mailraft_max_clients > 0.9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.instance }} is close to max_clients, where it rejects connections. Check CLIENT LIST LOCAL.

      # Commands that are meant to wait do not count. On a nearly idle node, single commands would decide the quantile.
      - alert: MailraftLatencyHigh
        expr: >
          histogram_quantile(0.99, sum by (job, instance, le) (
            rate(mailraft_command_duration_seconds_bucket{command!~"b[lrz].*|xread.*|wait.*|save|sync|raft.*"}[5m])))
          > 0.13
          and sum by (job, instance) (rate(mailraft_command_duration_seconds_count[5m])) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: >-
            One in a hundred commands at {{ $labels.instance }} takes {{ $value | humanizeDuration }} or longer. Run
            mailraft top.

      # A sync that never ends is in no bucket.
      - alert: MailraftDiskSlow
        expr: >
          histogram_quantile(0.99, rate(mailraft_sync_duration_seconds_bucket[5m])) > 0.13
          or mailraft_disk_wait_seconds > 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: >-
            The disk of {{ $labels.instance }} is slow to sync, which can delay writes. Check its load and its limits.

      # The log grows and shrinks between snapshots, so the trend counts only once its six hours are full.
      - alert: MailraftDiskFills
        expr: >
          mailraft_disk_surplus_bytes < 0.25 * mailraft_memory_used_bytes + 32 * 2^20
          or predict_linear(mailraft_disk_surplus_bytes[6h], 24 * 3600) < 0
            and mailraft_disk_available_bytes offset 6h
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: >-
            The disk of {{ $labels.instance }} will soon be full. Enlarge it, or free space outside the data directory.

      - alert: MailraftDiskFull
        expr: mailraft_disk_full == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The disk of {{ $labels.instance }} is full. Enlarge it, or free space outside the data directory."

      # mailraft backup writes this metric for the node exporter. A new cluster has 26 hours for its first backup.
      - alert: MailraftBackupOld
        expr: >
          time() - mailraft_backup_timestamp_seconds > 26 * 3600
          or absent(mailraft_backup_timestamp_seconds)
            and on () (max_over_time(mailraft_has_leader[1d] offset 26h)
              or max_over_time(mailraft_backup_timestamp_seconds[26h]))
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "No successful backup was reported in the last 26 hours. Check the backup job."

      # The history of a young node is short, too, but was not cut.
      - alert: MailraftHistoryShort
        expr: mailraft_history_seconds < mailraft_history_wanted_seconds and mailraft_history_cut_short == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: >-
            The point-in-time history of {{ $labels.instance }} is short of space, and covers only
            {{ $value | humanizeDuration }}. Raise history_bytes, or free disk space.

      - alert: MailraftFolderReplaced
        expr: increase(mailraft_folders_replaced_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: >-
            A node lost its data directory and rejoined the cluster. See the log of {{ $labels.instance }} for its id,
            and check that its volume is mounted.

      - alert: MailraftWrongData
        expr: increase(mailraft_digest_mismatches_total[1h]) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} found a checksum mismatch between the datasets of the nodes. Check its log."

      # Damage that is found at a start shows no increase, because the counter begins with it.
      - alert: MailraftDamageFound
        expr: >
          increase(mailraft_damage_found_total[1h]) > 0
          or (mailraft_damage_found_total > 0 and time() - process_start_time_seconds < 3600)
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} found corruption in its files. Check its log and its disk."

      - alert: MailraftDamageNotHealed
        expr: mailraft_damaged == 1
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: >-
            {{ $labels.instance }} has corruption in its files that it has not been able to repair. Check its log.

      - alert: MailraftScrubOverdue
        expr: time() - mailraft_scrub_timestamp_seconds > 24 * 3600 and time() - process_start_time_seconds > 24 * 3600
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.instance }} has not finished its background integrity check (scrub) in the last 24 hours. Check
            its log.

      - alert: MailraftReloadFailed
        expr: mailraft_credentials_reload_failed == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} could not reload its config, certificates or passwords. Check its log."

      - alert: MailraftCertificateExpires
        expr: >-
          mailraft_certificate_expiry_timestamp_seconds - time() < 14 * 24 * 3600
          unless mailraft_certificate_expiry_timestamp_seconds - time() > mailraft_certificate_lifetime_seconds / 6
        labels: {severity: warning}
        annotations:
          summary: "The TLS certificate of {{ $labels.instance }} expires within 14 days. Renew it."
