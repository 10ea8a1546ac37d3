# promtool test rules alerts_test.yml
# Each alert has a case in which it fires, and a time or a second series for which it must not.
rule_files: [alerts.yml]
evaluation_interval: 1m
tests:
  - name: HoldfastDown
    interval: 1m
    input_series:
      - {series: 'up{job="holdfast",instance="n1"}', values: 0x60}
      - {series: 'up{job="holdfast",instance="n2"}', values: 1x60}
      - {series: 'up{job="other",instance="n1"}', values: 0x60}
    alert_rule_test:
      - {alertname: HoldfastDown, eval_time: 0m}
      - alertname: HoldfastDown
        eval_time: 2m
        exp_alerts:
          - exp_labels: {severity: critical, job: holdfast, instance: n1}
            exp_annotations:
              summary: "n1 does not respond to Prometheus"
              description: "Run `systemctl status holdfast` on its machine. The last line of its log says what to do. See docs/operate/runbook.md#a-node-does-not-start."

  - name: HoldfastNotServing
    interval: 1m
    input_series:
      - {series: 'holdfast_serving{job="holdfast",instance="n1"}', values: 0x60}
      - {series: 'holdfast_serving{job="holdfast",instance="n2"}', values: 1x60}
    alert_rule_test:
      - {alertname: HoldfastNotServing, eval_time: 0m}
      - alertname: HoldfastNotServing
        eval_time: 2m
        exp_alerts:
          - exp_labels: {severity: critical, job: holdfast, instance: n1}
            exp_annotations:
              summary: "Clients of n1 cannot use JetStream"
              description: "Run `holdfast status` on that node for the cause and the remedy. See docs/operate/runbook.md#the-cluster-does-not-serve."

  - name: HoldfastAlarm
    interval: 1m
    input_series:
      - {series: 'holdfast_alarms{job="holdfast",instance="n1"}', values: 0 0 1}
    alert_rule_test:
      - {alertname: HoldfastAlarm, eval_time: 1m}
      - alertname: HoldfastAlarm
        eval_time: 2m
        exp_alerts:
          - exp_labels: {severity: critical, job: holdfast, instance: n1}
            exp_annotations:
              summary: "n1 needs a decision of an operator"
              description: "Run `holdfast status` on that node. Each alarm names the command that resolves it. See docs/operate/runbook.md#status-shows-an-alarm."

  - name: HoldfastLossyFounding
    interval: 1m
    input_series:
      - {series: 'holdfast_lossy_foundings{job="holdfast",instance="n1"}', values: 1x9 2x90}
      - {series: 'holdfast_lossy_foundings{job="holdfast",instance="n2"}', values: _ _ _ _ _ 1x4 2x90}
    alert_rule_test:
      - {alertname: HoldfastLossyFounding, eval_time: 9m}
      - {alertname: HoldfastLossyFounding, eval_time: 80m}
      - alertname: HoldfastLossyFounding
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: critical, job: holdfast}
            exp_annotations:
              summary: "Cluster holdfast may have lost acknowledged messages"
              description: "A majority lost its stores, and the cluster continued. `holdfast status` names the members that held the messages."

  - name: HoldfastLostMessages
    interval: 1m
    input_series:
      - {series: 'holdfast_lost_messages{job="holdfast",instance="n1"}', values: 0 0 200}
    alert_rule_test:
      - {alertname: HoldfastLostMessages, eval_time: 1m}
      - alertname: HoldfastLostMessages
        eval_time: 2m
        exp_alerts:
          - exp_labels: {severity: critical, job: holdfast, instance: n1}
            exp_annotations:
              summary: "n1 holds acknowledged messages that the cluster has lost"
              description: "`holdfast status` on that node names the quarantined store, and `holdfast import` recovers its messages. See docs/operate/restore.md#recover-messages-from-quarantine."

  - name: HoldfastDiskFull
    interval: 1m
    input_series:
      - {series: 'holdfast_no_room{job="holdfast",instance="n1"}', values: 1x60}
      - {series: 'holdfast_no_room{job="holdfast",instance="n2"}', values: 0x60}
    alert_rule_test:
      - {alertname: HoldfastDiskFull, eval_time: 0m}
      - alertname: HoldfastDiskFull
        eval_time: 2m
        exp_alerts:
          - exp_labels: {severity: critical, job: holdfast, instance: n1}
            exp_annotations:
              summary: "n1 has no free space for new messages"
              description: "Purge streams, free up disk space, or raise store_limit_mb. See docs/operate/runbook.md#a-disk-is-full."

  - name: HoldfastMemoryFull
    interval: 1m
    input_series:
      - {series: 'holdfast_no_memory{job="holdfast",instance="n1"}', values: 1x60}
      - {series: 'holdfast_no_memory{job="holdfast",instance="n2"}', values: 0x60}
    alert_rule_test:
      - {alertname: HoldfastMemoryFull, eval_time: 0m}
      - alertname: HoldfastMemoryFull
        eval_time: 2m
        exp_alerts:
          - exp_labels: {severity: critical, job: holdfast}
            exp_annotations:
              summary: "Cluster holdfast refuses new data for lack of memory"
              description: "Purge streams, or give more memory to the member that `holdfast status` names. See docs/operate/runbook.md#memory-is-full."

  - name: HoldfastWaiting
    interval: 1m
    input_series:
      - {series: 'holdfast_waiting{job="holdfast",instance="n1"}', values: 1x60}
      - {series: 'holdfast_waiting{job="holdfast",instance="n2"}', values: 1x60}
      - {series: 'holdfast_serving{job="holdfast",instance="n1"}', values: 1x60}
      - {series: 'holdfast_serving{job="holdfast",instance="n2"}', values: 0x60}
    alert_rule_test:
      - {alertname: HoldfastWaiting, eval_time: 4m}
      - alertname: HoldfastWaiting
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: warning, job: holdfast, instance: n1}
            exp_annotations:
              summary: "n1 serves, but does not fully take part"
              description: "Run `holdfast status` on that node for the cause and the remedy."

  - name: HoldfastMemberDisconnected
    interval: 1m
    input_series:
      - {series: 'holdfast_member_connected{job="holdfast",instance="n1",member="n3"}', values: 0x90}
      - {series: 'holdfast_member_connected{job="holdfast",instance="n1",member="n2"}', values: 1x90}
      - {series: 'holdfast_member_connected{job="holdfast",instance="n2",member="n3"}', values: 0x90}
      - {series: 'holdfast_member_connected{job="holdfast",instance="n2",member="n2"}', values: 1x90}
    alert_rule_test:
      - {alertname: HoldfastMemberDisconnected, eval_time: 4m}
      - alertname: HoldfastMemberDisconnected
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: warning, job: holdfast, member: n3}
            exp_annotations:
              summary: "A node has no connection to member n3"
              description: "Start the member, and check that all members can reach its mesh address."

  - name: HoldfastMemberNotVoting
    interval: 1m
    input_series:
      - {series: 'holdfast_member_votes{job="holdfast",instance="n1",member="n3"}', values: 0x90}
      - {series: 'holdfast_member_votes{job="holdfast",instance="n1",member="n2"}', values: 1x90}
      - {series: 'holdfast_member_votes{job="holdfast",instance="n2",member="n3"}', values: 0x90}
      - {series: 'holdfast_member_votes{job="holdfast",instance="n2",member="n2"}', values: 1x90}
    alert_rule_test:
      - {alertname: HoldfastMemberNotVoting, eval_time: 29m}
      - alertname: HoldfastMemberNotVoting
        eval_time: 31m
        exp_alerts:
          - exp_labels: {severity: warning, job: holdfast, member: n3}
            exp_annotations:
              summary: "Member n3 does not vote"
              description: "`holdfast status` shows whether it still receives a snapshot, or what it waits for."

  - name: HoldfastMemberUnrouted
    interval: 1m
    input_series:
      - {series: 'holdfast_member_routed{job="holdfast",instance="n1",member="n2"}', values: 0x60}
      - {series: 'holdfast_member_routed{job="holdfast",instance="n1",member="n3"}', values: 0x60}
      - {series: 'holdfast_member_connected{job="holdfast",instance="n1",member="n2"}', values: 0x60}
      - {series: 'holdfast_member_connected{job="holdfast",instance="n1",member="n3"}', values: 1x60}
    alert_rule_test:
      - {alertname: HoldfastMemberUnrouted, eval_time: 4m}
      - alertname: HoldfastMemberUnrouted
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: warning, job: holdfast, instance: n1, member: n3}
            exp_annotations:
              summary: "n1 has no NATS route to member n3"
              description: "Check that the members can reach the routes addresses of each other. See docs/operate/runbook.md#clients-of-one-node-get-no-responses."

  - name: HoldfastNotHealthy
    interval: 1m
    input_series:
      - {series: 'holdfast_verdict{job="holdfast",instance="n1",state="healthy"}', values: 1x90}
      - {series: 'holdfast_verdict{job="holdfast",instance="n2",state="healthy"}', values: 0x90}
      - {series: 'holdfast_verdict{job="holdfast-2",instance="n1",state="healthy"}', values: 1x90}
      - {series: 'holdfast_verdict{job="holdfast-2",instance="n1",state="degraded"}', values: 0x90}
    alert_rule_test:
      - {alertname: HoldfastNotHealthy, eval_time: 59m}
      - alertname: HoldfastNotHealthy
        eval_time: 61m
        exp_alerts:
          - exp_labels: {severity: warning, job: holdfast}
            exp_annotations:
              summary: "Cluster holdfast has not been healthy for an hour"
              description: "`holdfast status` gives the verdict, the problems and their remedies."

  - name: HoldfastMemberLagging
    interval: 1m
    input_series:
      - {series: 'holdfast_member_lagging{job="holdfast",instance="n1",member="n3"}', values: 1x90}
      - {series: 'holdfast_member_lagging{job="holdfast",instance="n1",member="n2"}', values: 0x90}
      - {series: 'holdfast_member_lagging{job="holdfast",instance="n2",member="n3"}', values: 1x90}
      - {series: 'holdfast_member_lagging{job="holdfast",instance="n2",member="n2"}', values: 0x90}
    alert_rule_test:
      - {alertname: HoldfastMemberLagging, eval_time: 9m}
      - alertname: HoldfastMemberLagging
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: warning, job: holdfast, member: n3}
            exp_annotations:
              summary: "Member n3 lags behind the leader"
              description: "It is connected, but more than 1,000 entries behind. Check its disk and its network. The cluster slows down if another member fails."

  - name: HoldfastVersionsDiffer
    interval: 1m
    input_series:
      - {series: 'holdfast_build_info{job="holdfast",instance="n1",version="v1"}', values: 1x90}
      - {series: 'holdfast_build_info{job="holdfast",instance="n2",version="v2"}', values: 1x90}
    alert_rule_test:
      - {alertname: HoldfastVersionsDiffer, eval_time: 59m}
      - alertname: HoldfastVersionsDiffer
        eval_time: 61m
        exp_alerts:
          - exp_labels: {severity: warning, job: holdfast}
            exp_annotations:
              summary: "The members of cluster holdfast run different versions"
              description: "Finish the upgrade. `holdfast status` shows the version of each member."

  - name: HoldfastFrequentElections
    interval: 1m
    input_series:
      - {series: 'holdfast_term{job="holdfast",instance="n1"}', values: 1+1x10}
    alert_rule_test:
      - {alertname: HoldfastFrequentElections, eval_time: 5m}
      - alertname: HoldfastFrequentElections
        eval_time: 7m
        exp_alerts:
          - exp_labels: {severity: warning, job: holdfast}
            exp_annotations:
              summary: "Cluster holdfast changes its leader often"
              description: "Look for a member that restarts, a slow disk or a lossy network."

  - name: HoldfastDiskFilling
    interval: 1m
    input_series:
      - {series: 'holdfast_room_bytes{job="holdfast",instance="n1"}', values: 1000-10x60}
      - {series: 'holdfast_room_bytes{job="holdfast",instance="n2"}', values: 1000-1x60}
    alert_rule_test:
      - {alertname: HoldfastDiskFilling, eval_time: 20m}
      - alertname: HoldfastDiskFilling
        eval_time: 40m
        exp_alerts:
          - exp_labels: {severity: warning, job: holdfast, instance: n1}
            exp_annotations:
              summary: "The disk of n1 will be full within four hours"
              description: "Limit or purge streams, or add disk space."

  - name: HoldfastMemoryLow
    interval: 1m
    input_series:
      - {series: 'holdfast_memory_used_bytes{job="holdfast",instance="n1"}', values: 50x19 90x40}
      - {series: 'holdfast_memory_budget_bytes{job="holdfast",instance="n1"}', values: 100x60}
      - {series: 'holdfast_memory_used_bytes{job="holdfast",instance="n2"}', values: 1x60}
      - {series: 'holdfast_memory_budget_bytes{job="holdfast",instance="n2"}', values: 0x60}
    alert_rule_test:
      - {alertname: HoldfastMemoryLow, eval_time: 25m}
      - alertname: HoldfastMemoryLow
        eval_time: 31m
        exp_alerts:
          - exp_labels: {severity: warning, job: holdfast}
            exp_annotations:
              summary: "Cluster holdfast has used most of its memory budget"
              description: "Limit or purge streams, or give the smallest member more memory."

  - name: HoldfastStoreQuarantined
    interval: 1m
    input_series:
      - {series: 'holdfast_quarantined_stores{job="holdfast",instance="n1"}', values: 1x9 2x90}
    alert_rule_test:
      - {alertname: HoldfastStoreQuarantined, eval_time: 9m}
      - {alertname: HoldfastStoreQuarantined, eval_time: 80m}
      - alertname: HoldfastStoreQuarantined
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: warning, job: holdfast, instance: n1}
            exp_annotations:
              summary: "n1 has quarantined a store"
              description: "The node heals by itself. `holdfast status` there gives the reason; if it is corruption, check the disk. See docs/operate/runbook.md#a-store-was-quarantined."

  - name: HoldfastSlowDisk
    interval: 1m
    input_series:
      - {series: 'holdfast_fsync_duration_seconds_bucket{job="holdfast",instance="n1",le="0.5"}', values: 0+90x60}
      - {series: 'holdfast_fsync_duration_seconds_bucket{job="holdfast",instance="n1",le="1"}', values: 0+100x60}
      - {series: 'holdfast_fsync_duration_seconds_bucket{job="holdfast",instance="n1",le="+Inf"}', values: 0+100x60}
      - {series: 'holdfast_fsync_duration_seconds_bucket{job="holdfast",instance="n2",le="0.5"}', values: 0+100x60}
      - {series: 'holdfast_fsync_duration_seconds_bucket{job="holdfast",instance="n2",le="1"}', values: 0+100x60}
      - {series: 'holdfast_fsync_duration_seconds_bucket{job="holdfast",instance="n2",le="+Inf"}', values: 0+100x60}
    alert_rule_test:
      - {alertname: HoldfastSlowDisk, eval_time: 9m}
      - alertname: HoldfastSlowDisk
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, job: holdfast, instance: n1}
            exp_annotations:
              summary: "The disk of n1 is slow"
              description: "More than 1 % of its syncs take longer than 500 ms. Check the disk, and what else uses it."

  - name: HoldfastOverloaded
    interval: 1m
    input_series:
      - {series: 'holdfast_refusals_total{job="holdfast",instance="n1",reason="overloaded"}', values: 0x19 1+1x40}
      - {series: 'holdfast_refusals_total{job="holdfast",instance="n1",reason="invalid"}', values: 0+9x60}
    alert_rule_test:
      - {alertname: HoldfastOverloaded, eval_time: 25m}
      - alertname: HoldfastOverloaded
        eval_time: 35m
        exp_alerts:
          - exp_labels: {severity: warning, job: holdfast}
            exp_annotations:
              summary: "Cluster holdfast refuses publishes because it cannot keep up"
              description: "Lower the number of publishes that clients keep in flight, or use faster disks."

  - name: HoldfastConsumerFallingBehind
    interval: 1m
    input_series:
      - {series: 'holdfast_consumer_pending_messages{job="holdfast",instance="n1",account="A",stream="S",consumer="slow"}', values: 20000+100x60}
      - {series: 'holdfast_consumer_pending_messages{job="holdfast",instance="n1",account="A",stream="S",consumer="draining"}', values: 90000-100x60}
      - {series: 'holdfast_consumer_pending_messages{job="holdfast",instance="n1",account="A",stream="S",consumer="small"}', values: 0+10x60}
    alert_rule_test:
      - {alertname: HoldfastConsumerFallingBehind, eval_time: 20m}
      - alertname: HoldfastConsumerFallingBehind
        eval_time: 40m
        exp_alerts:
          - exp_labels: {severity: warning, job: holdfast, account: A, stream: S, consumer: slow}
            exp_annotations:
              summary: "The backlog of consumer slow on stream S keeps growing"
              description: "Check that its clients run and acknowledge, or add clients."

  - name: HoldfastUplinkDown
    interval: 1m
    input_series:
      - {series: 'holdfast_uplinks_configured{job="holdfast",instance="n1",account="A"}', values: 2x60}
      - {series: 'holdfast_uplinks_connected{job="holdfast",instance="n1",account="A"}', values: 1x60}
      - {series: 'holdfast_uplinks_configured{job="holdfast",instance="n2",account="A"}', values: 2x60}
      - {series: 'holdfast_uplinks_connected{job="holdfast",instance="n2",account="A"}', values: 2x60}
    alert_rule_test:
      - {alertname: HoldfastUplinkDown, eval_time: 4m}
      - alertname: HoldfastUplinkDown
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: warning, job: holdfast, instance: n1, account: A}
            exp_annotations:
              summary: "An uplink of n1 in account A is down"
              description: "Check the hub, the network and the credentials. The node's log has the cause. See docs/operate/sites.md#when-an-uplink-fails."

  - name: HoldfastDeadLettersBlocked
    interval: 1m
    input_series:
      - {series: 'holdfast_blocked_dead_letters{job="holdfast",instance="n1"}', values: 3x10}
    alert_rule_test:
      - {alertname: HoldfastDeadLettersBlocked, eval_time: 4m}
      - alertname: HoldfastDeadLettersBlocked
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: warning, job: holdfast}
            exp_annotations:
              summary: "3 dead letters cannot be stored"
              description: "`holdfast status` names the consumer and gives the remedy. See docs/develop/extensions.md#when-the-copy-cannot-be-stored."

  - name: HoldfastSourceStalled
    interval: 1m
    input_series:
      - {series: 'holdfast_source_stalled{job="holdfast",instance="n1",account="A",stream="ALL",origin="R",api="north"}', values: 1x5 stale}
      - {series: 'holdfast_source_stalled{job="holdfast",instance="n2",account="A",stream="ALL",origin="R",api="north"}', values: _ _ _ _ _ _ 1x50}
      - {series: 'holdfast_source_stalled{job="holdfast",instance="n1",account="A",stream="ALL",origin="fine",api="north"}', values: 0x60}
    alert_rule_test:
      - {alertname: HoldfastSourceStalled, eval_time: 9m}
      - alertname: HoldfastSourceStalled
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: warning, job: holdfast, account: A, stream: ALL, origin: R, api: north}
            exp_annotations:
              summary: "Stream ALL cannot copy from R north"
              description: "`holdfast status` gives the reason. Check the origin, and the uplink to it."

  - name: HoldfastSourceLagging
    interval: 1m
    input_series:
      - {series: 'holdfast_source_lag_messages{job="holdfast",instance="n1",account="A",stream="ALL",origin="R",api="north"}', values: 20000x60}
      - {series: 'holdfast_source_lag_messages{job="holdfast",instance="n1",account="A",stream="ALL",origin="fine",api="north"}', values: 500x60}
    alert_rule_test:
      - {alertname: HoldfastSourceLagging, eval_time: 29m}
      - alertname: HoldfastSourceLagging
        eval_time: 31m
        exp_alerts:
          - exp_labels: {severity: warning, job: holdfast, account: A, stream: ALL, origin: R, api: north}
            exp_annotations:
              summary: "Stream ALL lags behind R north"
              description: "Check the link to the origin, and that the origin keeps its messages long enough."

  - name: HoldfastClientMemory
    interval: 1m
    input_series:
      - {series: 'holdfast_findings{job="holdfast",instance="n1",kind="client_memory"}', values: 0x5 1x60}
    alert_rule_test:
      - {alertname: HoldfastClientMemory, eval_time: 4m}
      - alertname: HoldfastClientMemory
        eval_time: 7m
        exp_alerts:
          - exp_labels: {severity: warning, job: holdfast}
            exp_annotations:
              summary: "A client of cluster holdfast holds much of a member's memory"
              description: "`holdfast status` names the client, and gives the remedy."

  - name: HoldfastInboxRefused
    interval: 1m
    input_series:
      - {series: 'holdfast_findings{job="holdfast",instance="n1",kind="refused_inbox"}', values: 0x5 1x60}
    alert_rule_test:
      - {alertname: HoldfastInboxRefused, eval_time: 4m}
      - alertname: HoldfastInboxRefused
        eval_time: 7m
        exp_alerts:
          - exp_labels: {severity: warning, job: holdfast}
            exp_annotations:
              summary: "Clients of cluster holdfast get no responses, because of their inbox prefix"
              description: "`holdfast status` names their users, and gives the remedy."

  - name: HoldfastBackupOld
    interval: 1m
    input_series:
      - {series: 'holdfast_last_backup_timestamp_seconds{job="holdfast",instance="n1"}', values: -172200x60}
      - {series: 'holdfast_last_backup_timestamp_seconds{job="holdfast",instance="n2"}', values: -900000x60}
    alert_rule_test:
      - {alertname: HoldfastBackupOld, eval_time: 9m}
      - alertname: HoldfastBackupOld
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: warning, job: holdfast}
            exp_annotations:
              summary: "The last backup of cluster holdfast is more than two days old"
              description: "Run `systemctl status holdfast-backup-dir holdfast-backup` on the members."

  - name: HoldfastCertificateExpiring
    interval: 1m
    input_series:
      - {series: 'holdfast_certificate_expiry_timestamp_seconds{job="holdfast",instance="n1",use="tls"}', values: 1210200x60}
      - {series: 'holdfast_certificate_expiry_timestamp_seconds{job="holdfast",instance="n2",use="tls"}', values: 9000000x60}
    alert_rule_test:
      - {alertname: HoldfastCertificateExpiring, eval_time: 9m}
      - alertname: HoldfastCertificateExpiring
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: warning, job: holdfast, instance: n1, use: tls}
            exp_annotations:
              summary: "The certificate of tls on n1 expires within two weeks, or has expired"
              description: "Renew it, and reload the node."

  - name: HoldfastReloadFailed
    interval: 1m
    input_series:
      - {series: 'holdfast_reload_failed{job="holdfast",instance="n1"}', values: 1x60}
      - {series: 'holdfast_reload_failed{job="holdfast",instance="n2"}', values: 1 1 0x60}
    alert_rule_test:
      - {alertname: HoldfastReloadFailed, eval_time: 4m}
      - alertname: HoldfastReloadFailed
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: warning, job: holdfast, instance: n1}
            exp_annotations:
              summary: "n1 could not reload its configuration"
              description: "Correct the error that its log names, and reload again. The node may not start with this file."

  - name: HoldfastRestartNeeded
    interval: 1m
    input_series:
      - {series: 'holdfast_restart_needed{job="holdfast",instance="n1"}', values: 1x70}
      - {series: 'holdfast_restart_needed{job="holdfast",instance="n2"}', values: 1x30 0x40}
    alert_rule_test:
      - {alertname: HoldfastRestartNeeded, eval_time: 59m}
      - alertname: HoldfastRestartNeeded
        eval_time: 61m
        exp_alerts:
          - exp_labels: {severity: warning, job: holdfast, instance: n1}
            exp_annotations:
              summary: "n1 needs a restart to apply its configuration"
              description: "`holdfast status` on that node names the keys."

  - name: HoldfastAccountsDiffer
    interval: 1m
    input_series:
      - {series: 'holdfast_member_accounts_differ{job="holdfast",instance="n1",member="n2"}', values: 1x60}
      - {series: 'holdfast_member_accounts_differ{job="holdfast",instance="n2",member="n1"}', values: 1x60}
    alert_rule_test:
      - {alertname: HoldfastAccountsDiffer, eval_time: 9m}
      - alertname: HoldfastAccountsDiffer
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: warning, job: holdfast}
            exp_annotations:
              summary: "The members of cluster holdfast have different users or accounts"
              description: "Give all members the same nats.include, and with mqtt.include the same password and ACL files. Then reload them. `holdfast status` names the members."

  - name: HoldfastMessagesDestroyed
    interval: 1m
    input_series:
      - {series: 'holdfast_destroyed_messages{job="holdfast",instance="n1"}', values: 0x5 3x60}
      - {series: 'holdfast_destroyed_messages{job="holdfast",instance="n2"}', values: 0x5 3x60}
    alert_rule_test:
      - {alertname: HoldfastMessagesDestroyed, eval_time: 4m}
      - alertname: HoldfastMessagesDestroyed
        eval_time: 7m
        exp_alerts:
          - exp_labels: {severity: critical, job: holdfast}
            exp_annotations:
              summary: "Corruption has destroyed messages of cluster holdfast"
              description: "`holdfast losses` lists them. Check the disks, and then run `holdfast losses --clear`. See docs/operate/runbook.md#messages-were-destroyed."

  - name: HoldfastRepairWaiting
    interval: 1m
    input_series:
      - {series: 'holdfast_unrepaired_entries{job="holdfast",instance="n1"}', values: 1x60}
      - {series: 'holdfast_unrepaired_entries{job="holdfast",instance="n2"}', values: 1 1 0x60}
    alert_rule_test:
      - {alertname: HoldfastRepairWaiting, eval_time: 4m}
      - alertname: HoldfastRepairWaiting
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: critical, job: holdfast, instance: n1}
            exp_annotations:
              summary: "n1 cannot repair corrupt messages"
              description: "Their readers wait. Run `holdfast status` on that node for the cause and the remedy. See docs/operate/runbook.md#a-repair-waits."

  - name: HoldfastCorruptionRepaired
    interval: 1m
    input_series:
      - {series: 'holdfast_repaired_entries_total{job="holdfast",instance="n1"}', values: 0x5 1x120}
      - {series: 'holdfast_repaired_entries_total{job="holdfast",instance="n2"}', values: 0x120}
    alert_rule_test:
      - {alertname: HoldfastCorruptionRepaired, eval_time: 80m}
      - alertname: HoldfastCorruptionRepaired
        eval_time: 7m
        exp_alerts:
          - exp_labels: {severity: warning, job: holdfast, instance: n1}
            exp_annotations:
              summary: "n1 has repaired corrupt data"
              description: "Check its kernel log, and replace its disk if this happens again. See docs/operate/runbook.md#a-disk-corrupts-data."

  - name: HoldfastDiskFailing
    interval: 1m
    input_series:
      - {series: 'holdfast_disk_failing{job="holdfast",instance="n1"}', values: 0x5 1x60}
      - {series: 'holdfast_disk_failing{job="holdfast",instance="n2"}', values: 0x60}
    alert_rule_test:
      - {alertname: HoldfastDiskFailing, eval_time: 4m}
      - alertname: HoldfastDiskFailing
        eval_time: 7m
        exp_alerts:
          - exp_labels: {severity: warning, job: holdfast, instance: n1}
            exp_annotations:
              summary: "The disk of n1 is failing"
              description: "It has needed so many repairs that the node avoids leading. Replace it, and start the node with an empty store."

  - name: HoldfastUnreadMessagesLost
    interval: 1m
    input_series:
      - {series: 'holdfast_finding_start_timestamp_seconds{job="holdfast",instance="n1",kind="lost_messages",account="A",stream="S",consumer="c"}', values: _x5 300x60}
      - {series: 'holdfast_finding_start_timestamp_seconds{job="holdfast",instance="n2",kind="lost_messages",account="A",stream="S",consumer="c"}', values: _x5 301x60}
      - {series: 'holdfast_finding_start_timestamp_seconds{job="holdfast",instance="n1",kind="no_worker",account="A",stream="S",consumer="d"}', values: 0x60}
    alert_rule_test:
      - {alertname: HoldfastUnreadMessagesLost, eval_time: 4m}
      - alertname: HoldfastUnreadMessagesLost
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: critical, job: holdfast, account: A, stream: S, consumer: c}
            exp_annotations:
              summary: "Consumer c has lost messages of stream S"
              description: "`holdfast status` gives the remedy, and `holdfast losses` their causes and sequences."

  - name: HoldfastConsumerStuck
    interval: 1m
    input_series:
      - {series: 'holdfast_finding_start_timestamp_seconds{job="holdfast",instance="n1",kind="no_worker",account="A",stream="S",consumer="c"}', values: 0x3 stale}
      - {series: 'holdfast_finding_start_timestamp_seconds{job="holdfast",instance="n2",kind="no_worker",account="A",stream="S",consumer="c"}', values: 0x60}
      - {series: 'holdfast_finding_start_timestamp_seconds{job="holdfast",instance="n1",kind="redelivering",account="A",stream="S",consumer="brief"}', values: 0x3 stale}
      - {series: 'holdfast_finding_start_timestamp_seconds{job="holdfast",instance="n1",kind="lost_messages",account="A",stream="S",consumer="d"}', values: 0x60}
    alert_rule_test:
      - {alertname: HoldfastConsumerStuck, eval_time: 4m}
      - alertname: HoldfastConsumerStuck
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: warning, job: holdfast, kind: no_worker, account: A, stream: S, consumer: c}
            exp_annotations:
              summary: "Consumer c on stream S has a finding: no_worker"
              description: "`holdfast status` gives the cause and the remedy."

  - name: HoldfastSpaceRunsOut
    interval: 1m
    input_series:
      - {series: 'holdfast_finding_start_timestamp_seconds{job="holdfast",instance="n1",kind="disk_filling",member="n2"}', values: 0x60}
      - {series: 'holdfast_finding_start_timestamp_seconds{job="holdfast",instance="n2",kind="disk_filling",member="n2"}', values: 0x60}
      - {series: 'holdfast_finding_start_timestamp_seconds{job="holdfast",instance="n1",kind="memory_filling"}', values: 0x20 stale}
    alert_rule_test:
      - {alertname: HoldfastSpaceRunsOut, eval_time: 29m}
      - alertname: HoldfastSpaceRunsOut
        eval_time: 31m
        exp_alerts:
          - exp_labels: {severity: warning, job: holdfast, kind: disk_filling, member: n2}
            exp_annotations:
              summary: "Cluster holdfast will run out of space at the present growth: disk_filling"
              description: "`holdfast status` says when, and gives the remedy."

  - name: HoldfastArchiveBehind
    interval: 1m
    input_series:
      - {series: 'holdfast_finding_start_timestamp_seconds{job="holdfast",instance="n1",kind="archive_behind",member="n2"}', values: 1x60}
      - {series: 'holdfast_finding_start_timestamp_seconds{job="holdfast",instance="n2",kind="archive_behind",member="n2"}', values: 1x60}
      - {series: 'holdfast_finding_start_timestamp_seconds{job="holdfast",instance="n1",kind="failed_backup",member="n1"}', values: 1x60}
    alert_rule_test:
      - {alertname: HoldfastArchiveBehind, eval_time: 4m}
      - alertname: HoldfastArchiveBehind
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: warning, job: holdfast, member: n2}
            exp_annotations:
              summary: "An archive of member n2 lacks recent changes, or has missed some times within the last day"
              description: "`holdfast status` names the archive, and gives the cause and the remedy."

  - name: HoldfastBackupFails
    interval: 1m
    input_series:
      - {series: 'holdfast_findings{job="holdfast",instance="n1",kind="failed_backup"}', values: 0x5 1x60}
    alert_rule_test:
      - {alertname: HoldfastBackupFails, eval_time: 4m}
      - alertname: HoldfastBackupFails
        eval_time: 7m
        exp_alerts:
          - exp_labels: {severity: warning, job: holdfast}
            exp_annotations:
              summary: "A nightly backup of cluster holdfast has failed, or has never run"
              description: "`holdfast status` names the member, and gives the remedy."

  - name: HoldfastBackupOld at a site whose clock is ahead
    interval: 1m
    input_series:
      - {series: 'holdfast_last_backup_timestamp_seconds{job="holdfast",instance="n1"}', values: 9000000x60}
      - {series: 'holdfast_findings{job="holdfast",instance="n1",kind="old_backup"}', values: 0x5 1x60}
    alert_rule_test:
      - {alertname: HoldfastBackupOld, eval_time: 4m}
      - alertname: HoldfastBackupOld
        eval_time: 7m
        exp_alerts:
          - exp_labels: {severity: warning, job: holdfast}
            exp_annotations:
              summary: "The last backup of cluster holdfast is more than two days old"
              description: "Run `systemctl status holdfast-backup-dir holdfast-backup` on the members."
