package site

import (
	"fmt"
	"slices"

	"holdfast/node/config"
)

// MQTT returns the address on which the member listens for devices, if the site has such a port.
func (m Planned) MQTT() string { return m.listenAddress(mqttPort) }

// MQTTAddress returns the address that a device dials.
func (m Planned) MQTTAddress() string { return m.address(m.host, mqttPort) }

func (m Planned) mqttTable() string {
	return fmt.Sprintf("\n# MQTT with TLS, for the same users as NATS.\n[mqtt]\nlisten = %q\n", m.MQTT())
}

// sharesMQTT reports whether one line in site.toml serves all members, and those that come later.
func (l *Layout) sharesMQTT() bool {
	return !l.Local && !slices.ContainsFunc(l.Members, func(m Planned) bool { return m.offset != 0 })
}

func (l *Layout) sharedMQTT() string {
	if !l.MQTT || !l.sharesMQTT() {
		return ""
	}
	return l.Members[0].mqttTable()
}

func (l *Layout) ownMQTT(m Planned) string {
	if !l.MQTT || l.sharesMQTT() {
		return ""
	}
	return m.mqttTable()
}

// mqttOfNewMember gives a new member a port for devices if another member has one that site.toml does not set.
func (s *Site) mqttOfNewMember(m Member) string {
	hasPort := func(other Member) bool { return setsMQTTPort(other.ConfigFile()) }
	if setsMQTTPort(s.path(SharedFile)) || !slices.ContainsFunc(s.Members, hasPort) {
		return ""
	}
	return plannedFor(m).mqttTable()
}

// setsMQTTPort is false for a file with an error, which the check of a member reports.
func setsMQTTPort(file string) bool {
	cfg, err := config.Peek(file, "mqtt.listen")
	return err == nil && cfg.MQTT.Listen != ""
}

// sharedMQTTHosts returns mqtt.hosts of site.toml. The check of a member reports an error in that file.
func (s *Site) sharedMQTTHosts() []string {
	cfg, err := config.PeekMembers(s.path(SharedFile))
	if err != nil {
		return nil
	}
	return cfg.MQTT.Hosts
}
