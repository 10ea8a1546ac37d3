# promtool test rules fleet_alerts_test.yml
# Each alert has a case in which it fires, and a time or a second series for which it must not.
rule_files: [fleet_alerts.yml]
evaluation_interval: 1m
tests:
  - name: HoldfastFleetBlind
    interval: 1m
    input_series:
      - {series: 'up{job="holdfast-fleet",instance="hub"}', values: 1x2 0x9}
      - {series: 'holdfast_fleet_connected{job="holdfast-fleet",instance="hub"}', values: 1 0 0 stale}
      - {series: 'holdfast_fleet_connected{job="holdfast-fleet",instance="fine"}', values: 1x9}
    alert_rule_test:
      - {alertname: HoldfastFleetBlind, eval_time: 2m}
      - alertname: HoldfastFleetBlind
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: critical, job: holdfast-fleet, instance: hub}
            exp_annotations:
              summary: "hub receives no reports of sites"
              description: "`holdfast fleet --listen` does not run, or has lost its connection to the hub."

  - name: HoldfastSiteDown
    interval: 1m
    input_series:
      - {series: 'holdfast_fleet_site_health{job="holdfast-fleet",instance="hub",site="north",health="down"}', values: 1x9}
      - {series: 'holdfast_fleet_site_health{job="holdfast-fleet",instance="hub",site="south",health="healthy"}', values: 1x9}
    alert_rule_test:
      - {alertname: HoldfastSiteDown, eval_time: 0m}
      - alertname: HoldfastSiteDown
        eval_time: 2m
        exp_alerts:
          - exp_labels: {severity: critical, site: north}
            exp_annotations:
              summary: "Site north does not serve"
              description: "`holdfast fleet` gives the reason. Run `holdfast status` at the site for the remedy."

  - name: HoldfastSiteSilent
    interval: 1m
    input_series:
      - {series: 'holdfast_fleet_site_health{job="holdfast-fleet",instance="hub",site="north",health="silent"}', values: 1x9}
      - {series: 'holdfast_fleet_connected{job="holdfast-fleet",instance="hub"}', values: 1x9}
      - {series: 'holdfast_fleet_site_health{job="holdfast-fleet",instance="blind",site="south",health="silent"}', values: 1x9}
      - {series: 'holdfast_fleet_connected{job="holdfast-fleet",instance="blind"}', values: 0x9}
    alert_rule_test:
      - {alertname: HoldfastSiteSilent, eval_time: 1m}
      - alertname: HoldfastSiteSilent
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: critical, site: north}
            exp_annotations:
              summary: "Site north has stopped reporting"
              description: "Check its power and its uplink. If it is gone for good, run `holdfast fleet --forget SITE`."

  - name: HoldfastSiteAlarm
    interval: 1m
    input_series:
      - {series: 'holdfast_fleet_site_health{job="holdfast-fleet",instance="hub",site="north",health="alarm"}', values: 1x9}
      - {series: 'holdfast_fleet_site_health{job="holdfast-fleet",instance="hub",site="south",health="warning"}', values: 1x9}
    alert_rule_test:
      - {alertname: HoldfastSiteAlarm, eval_time: 0m}
      - alertname: HoldfastSiteAlarm
        eval_time: 2m
        exp_alerts:
          - exp_labels: {severity: critical, site: north}
            exp_annotations:
              summary: "Site north needs an operator"
              description: "`holdfast fleet` names the problem. Run `holdfast status` at the site for the remedy."

  - name: HoldfastSiteProblem
    interval: 1m
    input_series:
      - {series: 'holdfast_fleet_site_health{job="holdfast-fleet",instance="hub",site="north",health="warning"}', values: 1x30}
      - {series: 'holdfast_fleet_site_problems{job="holdfast-fleet",instance="hub",site="north",kind="backup"}', values: 1x30}
      - {series: 'holdfast_fleet_site_health{job="holdfast-fleet",instance="hub",site="south",health="down"}', values: 1x30}
      - {series: 'holdfast_fleet_site_problems{job="holdfast-fleet",instance="hub",site="south",kind="member"}', values: 2x30}
    alert_rule_test:
      - {alertname: HoldfastSiteProblem, eval_time: 14m}
      - alertname: HoldfastSiteProblem
        eval_time: 16m
        exp_alerts:
          - exp_labels: {severity: warning, site: north, kind: backup}
            exp_annotations:
              summary: "Site north has a problem: backup"
              description: "`holdfast fleet` describes it. Run `holdfast status` at the site for the remedy."

  - name: HoldfastFleetIgnoresReports
    interval: 1m
    input_series:
      - {series: 'holdfast_fleet_ignored_messages_total{job="holdfast-fleet",instance="hub"}', values: 0+2x30}
      - {series: 'holdfast_fleet_ignored_messages_total{job="holdfast-fleet",instance="fine"}', values: 7x30}
    alert_rule_test:
      - {alertname: HoldfastFleetIgnoresReports, eval_time: 9m}
      - alertname: HoldfastFleetIgnoresReports
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: warning, job: holdfast-fleet, instance: hub}
            exp_annotations:
              summary: "hub ignores messages"
              description: "There are more than 2,000 sites, or something else publishes below the subject of the reports."
