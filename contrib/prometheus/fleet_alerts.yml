# Alert rules for `holdfast fleet --listen`. Scrape it in a job named holdfast-fleet; see docs/operate/fleet.md.
groups:
  - name: holdfast-fleet
    rules:
      - alert: HoldfastFleetBlind
        expr: up{job="holdfast-fleet"} == 0 or holdfast_fleet_connected == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} receives no reports of sites"
          description: "`holdfast fleet --listen` does not run, or has lost its connection to the hub."

      - alert: HoldfastSiteDown
        expr: max by (site) (holdfast_fleet_site_health{health="down"})
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Site {{ $labels.site }} does not serve"
          description: "`holdfast fleet` gives the reason. Run `holdfast status` at the site for the remedy."

      - alert: HoldfastSiteSilent
        expr: max by (site) (holdfast_fleet_site_health{health="silent"} and on (job, instance) holdfast_fleet_connected == 1)
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Site {{ $labels.site }} has stopped reporting"
          description: "Check its power and its uplink. If it is gone for good, run `holdfast fleet --forget SITE`."

      - alert: HoldfastSiteAlarm
        expr: max by (site) (holdfast_fleet_site_health{health="alarm"})
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Site {{ $labels.site }} needs an operator"
          description: "`holdfast fleet` names the problem. Run `holdfast status` at the site for the remedy."

      - alert: HoldfastSiteProblem
        expr: max by (site, kind) (holdfast_fleet_site_problems and on (job, instance, site) holdfast_fleet_site_health{health="warning"})
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Site {{ $labels.site }} has a problem: {{ $labels.kind }}"
          description: "`holdfast fleet` describes it. Run `holdfast status` at the site for the remedy."

      - alert: HoldfastFleetIgnoresReports
        expr: increase(holdfast_fleet_ignored_messages_total[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} ignores messages"
          description: "There are more than 2,000 sites, or something else publishes below the subject of the reports."
