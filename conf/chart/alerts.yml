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
          summary: 'No node of {{ or $labels.job "mailraft" }} reports a leader. Most or all are dead, or cut off.'

      - alert: MailraftUnreachable
        expr: up{job=~"mailraft.*"} == 0 or (up == 0 and on (job, instance) max_over_time(mailraft_has_leader[1d]))
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not answer Prometheus."

      - alert: MailraftNoLeader
        expr: mailraft_has_leader == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has no leader, and serves no clients."

      # The rule drops the instance, so that it outlasts a change of the leader.
      - alert: MailraftWritesStall
        expr: count by (job) (mailraft_last_index offset 1m > mailraft_applied_index and mailraft_is_leader == 1)
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "The leader of {{ $labels.job }} has not applied writes that are a minute old. Ask RAFT MEMBERS."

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
          summary: "The link of {{ $labels.instance }} to node {{ $labels.peer }} loses packets. Check the cables."

      # A node that comes back within seconds is never down for long enough to raise another alert.
      - alert: MailraftRestartsOften
        expr: changes(process_start_time_seconds[30m]) > 3 and max_over_time(mailraft_has_leader[30m])
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} restarts often. Read its log, and the kernel's for a lack of memory."

      # Nodes report another cluster only if they reach it. The uuids show one in any case.
      - alert: MailraftTwoClusters
        expr: >
          max by (job) (mailraft_other_cluster_serves) == 1
          or count by (job) (
            count by (job, uuid) (mailraft_cluster_info and on (job, instance) mailraft_has_leader == 1)) > 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Two clusters have the name of {{ $labels.job }}. Keep one of them."

      - alert: MailraftMemberCloned
        expr: max by (job, member, connected, refused) (mailraft_duplicate_member) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Both {{ $labels.connected }} and {{ $labels.refused }} run as node {{ $labels.member }}."

      - alert: MailraftRolledBack
        expr: mailraft_log_contradicted == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has writes that the cluster has lost in a rollback. Keep its data."

      # Each node counts the changes that it sees, so the counts of the nodes must not be added.
      - alert: MailraftLeaderChangesOften
        expr: >
          max by (job) (sum by (job, instance) (increase(mailraft_leader_changes_total{cause!="handover"}[15m]))) > 3
        labels: {severity: warning}
        annotations:
          summary: "The leader of {{ $labels.job }} changes often. Ask RAFT WHY."

      # This rule and the next one drop the instance, so that they outlast a change of the leader.
      - alert: MailraftMemberDown
        expr: max by (job, member) (mailraft_member_up) == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Member {{ $labels.member }} of {{ $labels.job }} does not answer the leader."

      - alert: MailraftToleranceLow
        expr: min by (job) (mailraft_failure_tolerance < mailraft_failure_tolerance_wanted)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The failure tolerance of {{ $labels.job }} is only {{ $value }}. mailraft status says why."

      - alert: MailraftMemberBehind
        expr: max by (job, member) (mailraft_member_state{state!~"ok|down"})
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Member {{ $labels.member }} of {{ $labels.job }} does not keep up. Ask RAFT MEMBERS."

      # All nodes hold the same data under the same limit, so one alert stands for the cluster. Keys that may be
      # evicted do not count, because a cache is full by design. A node's real memory may set a lower limit. Nodes of
      # earlier versions may lack the metrics for these two.
      - alert: MailraftMemoryFills
        expr: >
          max by (job) (
            (mailraft_memory_used_bytes - mailraft_memory_evictable_bytes or mailraft_memory_used_bytes)
            / (mailraft_memory_growth_limit_bytes < mailraft_memory_max_bytes or mailraft_memory_max_bytes)) > 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Data that cannot be evicted fill {{ $value | humanizePercentage }} of {{ $labels.job }}'s memory."

      - alert: MailraftMemoryFull
        expr: >
          max by (job) (
            (mailraft_memory_used_bytes - mailraft_memory_evictable_bytes or mailraft_memory_used_bytes)
            / (mailraft_memory_growth_limit_bytes < mailraft_memory_max_bytes or mailraft_memory_max_bytes)) > 0.95
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The memory of {{ $labels.job }} is nearly full. At the limit, writes get -OOM."

      - alert: MailraftMemoryShort
        expr: >
          mailraft_memory_critical == 1
          or (mailraft_memory_short == 1 unless mailraft_memory_evictable_bytes > 0.1 * mailraft_memory_used_bytes)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is short of real memory, so the data cannot grow."

      - alert: MailraftTooManyClients
        expr: mailraft_connected_clients / mailraft_max_clients > 0.9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has nearly max_clients connections, and will soon refuse new ones."

      # A sync that never ends is in no bucket.
      - alert: MailraftDiskSlow
        expr: >
          histogram_quantile(0.99, rate(mailraft_sync_duration_seconds_bucket[5m])) > 0.13
          or mailraft_disk_wait_seconds > 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} is slow."

      # The log grows and shrinks between snapshots, so the trend needs hours. Versions up to 1.0 report no surplus.
      - alert: MailraftDiskFills
        expr: >
          (mailraft_disk_surplus_bytes or mailraft_disk_available_bytes - mailraft_memory_used_bytes)
            < 0.25 * mailraft_memory_used_bytes + 32 * 2^20
          or (predict_linear(mailraft_disk_surplus_bytes[6h], 24 * 3600)
            or predict_linear(mailraft_disk_available_bytes[6h], 24 * 3600)) < 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} will soon be full."

      - alert: MailraftDiskFull
        expr: mailraft_disk_full == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The log of {{ $labels.instance }} has no room to grow."

      # mailraftd --backup writes this metric for the node exporter.
      - alert: MailraftBackupOld
        expr: time() - mailraft_backup_timestamp_seconds > 26 * 3600 or absent(mailraft_backup_timestamp_seconds)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "No backup was reported in the last 26 hours."

      # The history of a young node is short, too, but was not cut.
      - alert: MailraftHistoryShort
        expr: mailraft_history_seconds < mailraft_history_wanted_seconds and mailraft_history_cut_short == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The history of {{ $labels.instance }} lacks space, and holds only {{ $value | humanizeDuration }}."

      - alert: MailraftFolderReplaced
        expr: increase(mailraft_folders_replaced_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "A member has lost its data folder. The log of {{ $labels.instance }} names it."

      - alert: MailraftWrongData
        expr: increase(mailraft_digest_mismatches_total[1h]) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has found wrong data. Read its log."

      # Damage that is found at a start shows no increase, because the counter begins with it.
      - alert: MailraftDamageFound
        expr: >
          increase(mailraft_damage_found_total[1h]) > 0
          or (mailraft_damage_found_total > 0 and time() - process_start_time_seconds < 3600)
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has found damage on its disk. Read its log, and check the disk."

      - alert: MailraftDamageNotHealed
        expr: mailraft_damaged == 1
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has not healed the damage on its disk. Read its log."

      - alert: MailraftScrubOverdue
        expr: time() - mailraft_scrub_timestamp_seconds > 24 * 3600 and time() - process_start_time_seconds > 24 * 3600
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has completed no scrub in the last 24 hours."

      - alert: MailraftReloadFailed
        expr: mailraft_credentials_reload_failed == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} could not load its changed credentials. Read its log."

      - alert: MailraftCertificateExpires
        expr: >-
          mailraft_certificate_expiry_timestamp_seconds - time() < 14 * 24 * 3600
          unless mailraft_certificate_expiry_timestamp_seconds - time() > mailraft_certificate_lifetime_seconds / 6
        labels: {severity: warning}
        annotations:
          summary: "The certificate of {{ $labels.instance }} expires within 14 days."
