# Alert rules for Holdfast. Give each cluster its own scrape job, with "holdfast" in its name.
# docs/reference/metrics.md shows the scrape configuration, and docs/operate/runbook.md is the runbook.
# After you change a threshold, adjust alerts_test.yml, and run `promtool test rules alerts_test.yml`.
groups:
  - name: holdfast
    rules:
      - alert: HoldfastDown
        expr: up{job=~".*holdfast.*"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} does not respond to Prometheus"
          description: "Run `systemctl status holdfast` on its machine. The last line of its log says what to do. See docs/operate/runbook.md#a-node-does-not-start."

      - alert: HoldfastNotServing
        expr: holdfast_serving == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Clients of {{ $labels.instance }} cannot use JetStream"
          description: "Run `holdfast status` on that node for the cause and the remedy. See docs/operate/runbook.md#the-cluster-does-not-serve."

      - alert: HoldfastAlarm
        expr: holdfast_alarms > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} needs a decision of an operator"
          description: "Run `holdfast status` on that node. Each alarm names the command that resolves it. See docs/operate/runbook.md#status-shows-an-alarm."

      - alert: HoldfastLossyFounding
        expr: max by (job) (holdfast_lossy_foundings) > min_over_time(max by (job) (holdfast_lossy_foundings)[1h:1m])
        labels: {severity: critical}
        annotations:
          summary: "Cluster {{ $labels.job }} may have lost acknowledged messages"
          description: "A majority lost its stores, and the cluster continued. `holdfast status` names the members that held the messages."

      - alert: HoldfastLostMessages
        expr: holdfast_lost_messages > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} holds acknowledged messages that the cluster has lost"
          description: "`holdfast status` on that node names the quarantined store, and `holdfast import` recovers its messages. See docs/operate/restore.md#recover-messages-from-quarantine."

      - alert: HoldfastMessagesDestroyed
        expr: max by (job) (holdfast_destroyed_messages) > 0
        labels: {severity: critical}
        annotations:
          summary: "Corruption has destroyed messages of cluster {{ $labels.job }}"
          description: "`holdfast losses` lists them. Check the disks, and then run `holdfast losses --clear`. See docs/operate/runbook.md#messages-were-destroyed."

      - alert: HoldfastRepairWaiting
        expr: holdfast_unrepaired_entries > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot repair corrupt messages"
          description: "Their readers wait. Run `holdfast status` on that node for the cause and the remedy. See docs/operate/runbook.md#a-repair-waits."

      - alert: HoldfastDiskFull
        expr: holdfast_no_room == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has no free space for new messages"
          description: "Purge streams, free up disk space, or raise store_limit_mb. See docs/operate/runbook.md#a-disk-is-full."

      - alert: HoldfastMemoryFull
        expr: max by (job) (holdfast_no_memory) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Cluster {{ $labels.job }} refuses new data for lack of memory"
          description: "Purge streams, or give more memory to the member that `holdfast status` names. See docs/operate/runbook.md#memory-is-full."

      - alert: HoldfastUnreadMessagesLost
        expr: count by (job, account, stream, consumer) (holdfast_finding_start_timestamp_seconds{kind="lost_messages"})
        labels: {severity: critical}
        annotations:
          summary: "Consumer {{ $labels.consumer }} has lost messages of stream {{ $labels.stream }}"
          description: "`holdfast status` gives the remedy, and `holdfast losses` their causes and sequences."

      # This covers the problems that have no alert of their own, such as a gap in a source.
      - alert: HoldfastNotHealthy
        expr: min by (job) (holdfast_verdict{state="healthy"}) == 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "Cluster {{ $labels.job }} has not been healthy for an hour"
          description: "`holdfast status` gives the verdict, the problems and their remedies."

      - alert: HoldfastConsumerStuck
        expr: |
          count by (job, kind, account, stream, consumer) (
            holdfast_finding_start_timestamp_seconds{kind=~"will_lose_messages|max_ack_pending|small_pulls|no_worker|redelivering|dead_letters"}
          )
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Consumer {{ $labels.consumer }} on stream {{ $labels.stream }} has a finding: {{ $labels.kind }}"
          description: "`holdfast status` gives the cause and the remedy."

      - alert: HoldfastSpaceRunsOut
        expr: count by (job, kind, member) (holdfast_finding_start_timestamp_seconds{kind=~"disk_filling|memory_filling"})
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "Cluster {{ $labels.job }} will run out of space at the present growth: {{ $labels.kind }}"
          description: "`holdfast status` says when, and gives the remedy."

      - alert: HoldfastWaiting
        expr: holdfast_waiting == 1 and holdfast_serving == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} serves, but does not fully take part"
          description: "Run `holdfast status` on that node for the cause and the remedy."

      - alert: HoldfastMemberDisconnected
        expr: min by (job, member) (holdfast_member_connected) == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A node has no connection to member {{ $labels.member }}"
          description: "Start the member, and check that all members can reach its mesh address."

      - alert: HoldfastMemberNotVoting
        expr: max by (job, member) (holdfast_member_votes) == 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "Member {{ $labels.member }} does not vote"
          description: "`holdfast status` shows whether it still receives a snapshot, or what it waits for."

      - alert: HoldfastMemberUnrouted
        expr: holdfast_member_routed == 0 and holdfast_member_connected == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has no NATS route to member {{ $labels.member }}"
          description: "Check that the members can reach the routes addresses of each other. See docs/operate/runbook.md#clients-of-one-node-get-no-responses."

      - alert: HoldfastMemberLagging
        expr: | # the second line is for nodes of release 0.5
          max by (job, member) (holdfast_member_lagging) == 1
          or max by (job, member) (holdfast_member_lag_entries and holdfast_member_connected == 1) > 1000
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Member {{ $labels.member }} lags behind the leader"
          description: "It is connected, but more than 1,000 entries behind. Check its disk and its network. The cluster slows down if another member fails."

      - alert: HoldfastVersionsDiffer
        expr: count by (job) (count by (job, version) (holdfast_build_info)) > 1
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The members of cluster {{ $labels.job }} run different versions"
          description: "Finish the upgrade. `holdfast status` shows the version of each member."

      - alert: HoldfastFrequentElections
        expr: max by (job) (changes(holdfast_term[15m])) > 5
        labels: {severity: warning}
        annotations:
          summary: "Cluster {{ $labels.job }} changes its leader often"
          description: "Look for a member that restarts, a slow disk or a lossy network."

      - alert: HoldfastCorruptionRepaired
        expr: increase(holdfast_repaired_entries_total[1h]) > 0 or (holdfast_repaired_entries_total > 0 and time() - process_start_time_seconds < 3600)
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has repaired corrupt data"
          description: "Check its kernel log, and replace its disk if this happens again. See docs/operate/runbook.md#a-disk-corrupts-data."

      - alert: HoldfastDiskFailing
        expr: holdfast_disk_failing == 1
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} is failing"
          description: "It has needed so many repairs that the node avoids leading. Replace it, and start the node with an empty store."

      - alert: HoldfastDiskFilling
        expr: predict_linear(holdfast_room_bytes[1h], 4 * 3600) < 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} will be full within four hours"
          description: "Limit or purge streams, or add disk space."

      - alert: HoldfastMemoryLow
        expr: max by (job) (holdfast_memory_used_bytes / (holdfast_memory_budget_bytes > 0)) > 0.85
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Cluster {{ $labels.job }} has used most of its memory budget"
          description: "Limit or purge streams, or give the smallest member more memory."

      - alert: HoldfastStoreQuarantined
        expr: holdfast_quarantined_stores > min_over_time(holdfast_quarantined_stores[1h])
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has quarantined a store"
          description: "The node heals by itself. `holdfast status` there gives the reason; if it is corruption, check the disk. See docs/operate/runbook.md#a-store-was-quarantined."

      - alert: HoldfastSlowDisk
        expr: histogram_quantile(0.99, rate(holdfast_fsync_duration_seconds_bucket[5m])) > 0.5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} is slow"
          description: "More than 1 % of its syncs take longer than 500 ms. Check the disk, and what else uses it."

      - alert: HoldfastOverloaded
        expr: sum by (job) (rate(holdfast_refusals_total{reason="overloaded"}[5m])) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Cluster {{ $labels.job }} refuses publishes because it cannot keep up"
          description: "Lower the number of publishes that clients keep in flight, or use faster disks."

      - alert: HoldfastConsumerFallingBehind
        expr: |
          max by (job, account, stream, consumer) (
            holdfast_consumer_pending_messages > 10000 and deriv(holdfast_consumer_pending_messages[15m]) > 0
          )
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "The backlog of consumer {{ $labels.consumer }} on stream {{ $labels.stream }} keeps growing"
          description: "Check that its clients run and acknowledge, or add clients."

      - alert: HoldfastUplinkDown
        expr: holdfast_uplinks_connected < holdfast_uplinks_configured
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "An uplink of {{ $labels.instance }} in account {{ $labels.account }} is down"
          description: "Check the hub, the network and the credentials. The node's log has the cause. See docs/operate/sites.md#when-an-uplink-fails."

      - alert: HoldfastDeadLettersBlocked
        expr: max by (job) (holdfast_blocked_dead_letters) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} dead letters cannot be stored"
          description: "`holdfast status` names the consumer and gives the remedy. See docs/develop/extensions.md#when-the-copy-cannot-be-stored."

      - alert: HoldfastSourceStalled
        expr: max by (job, account, stream, origin, api) (holdfast_source_stalled) == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Stream {{ $labels.stream }} cannot copy from {{ $labels.origin }} {{ $labels.api }}"
          description: "`holdfast status` gives the reason. Check the origin, and the uplink to it."

      - alert: HoldfastSourceLagging
        expr: max by (job, account, stream, origin, api) (holdfast_source_lag_messages) > 10000
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "Stream {{ $labels.stream }} lags behind {{ $labels.origin }} {{ $labels.api }}"
          description: "Check the link to the origin, and that the origin keeps its messages long enough."

      - alert: HoldfastClientMemory
        expr: max by (job) (holdfast_findings{kind="client_memory"}) > 0
        labels: {severity: warning}
        annotations:
          summary: "A client of cluster {{ $labels.job }} holds much of a member's memory"
          description: "`holdfast status` names the client, and gives the remedy."

      - alert: HoldfastInboxRefused
        expr: max by (job) (holdfast_findings{kind="refused_inbox"}) > 0
        labels: {severity: warning}
        annotations:
          summary: "Clients of cluster {{ $labels.job }} get no responses, because of their inbox prefix"
          description: "`holdfast status` names their users, and gives the remedy."

      - alert: HoldfastArchiveBehind
        expr: count by (job, member) (holdfast_finding_start_timestamp_seconds{kind="archive_behind"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "An archive of member {{ $labels.member }} lacks recent changes, or has missed some times within the last day"
          description: "`holdfast status` names the archive, and gives the cause and the remedy."

      - alert: HoldfastBackupFails
        expr: max by (job) (holdfast_findings{kind="failed_backup"}) > 0
        labels: {severity: warning}
        annotations:
          summary: "A nightly backup of cluster {{ $labels.job }} has failed, or has never run"
          description: "`holdfast status` names the member, and gives the remedy."

      # This does not fire before the first backup.
      - alert: HoldfastBackupOld
        expr: |
          time() - max by (job) (holdfast_last_backup_timestamp_seconds) > 2 * 86400
          or max by (job) (holdfast_findings{kind="old_backup"}) > 0
        labels: {severity: warning}
        annotations:
          summary: "The last backup of cluster {{ $labels.job }} is more than two days old"
          description: "Run `systemctl status holdfast-backup-dir holdfast-backup` on the members."

      - alert: HoldfastCertificateExpiring
        expr: holdfast_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        labels: {severity: warning}
        annotations:
          summary: "The certificate of {{ $labels.use }} on {{ $labels.instance }} expires within two weeks, or has expired"
          description: "Renew it, and reload the node."

      - alert: HoldfastReloadFailed
        expr: holdfast_reload_failed == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} could not reload its configuration"
          description: "Correct the error that its log names, and reload again. The node may not start with this file."

      - alert: HoldfastRestartNeeded
        expr: holdfast_restart_needed == 1
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} needs a restart to apply its configuration"
          description: "`holdfast status` on that node names the keys."

      - alert: HoldfastAccountsDiffer
        expr: max by (job) (holdfast_member_accounts_differ) == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The members of cluster {{ $labels.job }} have different users or accounts"
          description: "Give all members the same nats.include, and with mqtt.include the same password and ACL files. Then reload them. `holdfast status` names the members."
