package statusbuilder

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"holdfast/internal/health"
	"holdfast/node/config"
	"holdfast/node/status/nodestatus"
)

// SetMQTT takes the table that a reload has applied. Only the loop may call it.
func (o *Observer) SetMQTT(table config.MQTT) { o.reports.mqtt = &table }

// sharedMQTTSettings has the limits of the sessions also without an MQTT port, because the leader's limits hold for all members.
func (o *Observer) sharedMQTTSettings() map[string]string {
	table := cmp.Or(o.reports.mqtt, &o.config.MQTT)
	settings := map[string]string{
		"max_queued_messages": fmt.Sprint(table.MaxQueuedMessages),
		"max_queued_mb":       fmt.Sprint(table.MaxQueuedMB),
		"retain_delay":        cmp.Or(table.RetainDelay, config.DefaultRetainDelay).String(),
		"max_session_absence or persistent_client_expiration": table.MaxSessionAbsence.String(),
	}
	if table.Include != "" {
		settings["open_nats"] = fmt.Sprint(table.OpenNATS)
	}
	if sample := o.upkeep.sample.Load(); sample != nil {
		maps.Copy(settings, sample.mqtt)
	}
	return settings
}

// compareMQTTSettings skips a setting that only one side reports. The other may run another release, or have no port for devices.
func (p *memberReports) compareMQTTSettings(s *nodestatus.Status) {
	for i := range s.Members {
		m := &s.Members[i]
		if !m.Connected || m.Name == s.Name {
			continue
		}
		var names []string
		for name, value := range p.reportOf(m.Name, s).MQTT {
			if own, isKnown := p.own.MQTT[name]; isKnown && own != value {
				names = append(names, name)
			}
		}
		if len(names) > 0 {
			slices.Sort(names)
			const format = "%s has other MQTT settings than this node (%s): give both the same, and reload them"
			nodestatus.AddWarnings(s, health.MQTTSettings, fmt.Sprintf(format, m.Name, strings.Join(names, "; ")))
		}
	}
}
