package config

import (
	"net/netip"
	"time"

	"holdfast/internal/mqtt/bridge/bridgeconf"
)

// The bounds of MQTT.RetainDelay.
const (
	DefaultRetainDelay = 150 * time.Millisecond
	// MaxRetainDelay is below the time for which a member remembers the order of a device's messages.
	MaxRetainDelay = 9 * time.Second
)

// MQTT configures the MQTT broker. The block mqtt of NATS.Include has further settings.
type MQTT struct {
	// Listen is host:port; port 0: a free one. Empty: no port, unless NATS.Include has one.
	Listen string `toml:"listen" kind:"address"`
	// NoTLS keeps Listen unencrypted although NATS.TLS is set.
	NoTLS bool `toml:"no_tls"`
	// PlainListen is a second port beside Listen, for the same users and without TLS. Empty: none.
	PlainListen string `toml:"plain_listen" kind:"address"`
	// Include is a mosquitto.conf, whose listeners have its own users and rights. Empty: none.
	Include string `toml:"include" kind:"path"`
	// Account is that of the devices of Include. Empty: the only account with JetStream.
	Account string `toml:"account"`
	// OpenNATS lets a node without NATS users admit every NATS client, although Include restricts access.
	OpenNATS bool `toml:"open_nats"`
	// StrictPatterns lets no pattern in an ACL of Include grant a topic through a client ID or user name with a slash.
	StrictPatterns bool `toml:"strict_patterns"`
	// Hosts are further names or IP addresses under which devices reach the node. Its certificate must cover them.
	Hosts []string `toml:"hosts"`
	// MaxQueuedMessages bounds the queue of one session. Zero: the node chooses.
	MaxQueuedMessages int `toml:"max_queued_messages"`
	// MaxQueuedMB bounds all queues of an account together; 1 MB: 2^20 bytes. Zero: the node chooses.
	MaxQueuedMB int `toml:"max_queued_mb" kind:"mb"`
	// MaxSessionAbsence ends any session that has had no connection for so long. Zero: only its client's expiry does.
	MaxSessionAbsence time.Duration `toml:"max_session_absence"`
	// RetainDelay is how long the update of a retained message with QoS 0 may wait for a sync, from DefaultRetainDelay to
	// MaxRetainDelay. Zero: the default.
	RetainDelay time.Duration `toml:"retain_delay"`
	// Bridges are the connections to other brokers, besides those of Include.
	Bridges []bridgeconf.Table `toml:"bridge"`
}

func (c *Config) checkMQTT() {
	for i, host := range c.MQTT.Hosts {
		if ip, err := netip.ParseAddr(host); (err != nil || ip.Zone() != "") && !isHostName(host) {
			c.source.complain(element("mqtt.hosts", i), `mqtt.hosts: %q must be an IP address or a host name without a port, such as "10.0.0.10"`, host)
		}
	}
	if absence := c.MQTT.MaxSessionAbsence; absence > 0 && absence < time.Second {
		c.source.complain("mqtt.max_session_absence", `mqtt.max_session_absence must be at least a second, such as "720h"`)
	}
	if delay := c.MQTT.RetainDelay; delay > 0 && (delay < DefaultRetainDelay || delay > MaxRetainDelay) {
		c.source.complain("mqtt.retain_delay", `mqtt.retain_delay must be between %q and %q, such as "5s"`, DefaultRetainDelay, MaxRetainDelay)
	}
	if c.MQTT.Listen == "" && c.MQTT.NoTLS {
		c.source.note("mqtt.no_tls", "mqtt.no_tls has no effect without mqtt.listen")
	}
	if c.MQTT.Include == "" && (c.MQTT.Account != "" || c.MQTT.OpenNATS) {
		c.source.note("mqtt", "mqtt.account and mqtt.open_nats have no effect without mqtt.include")
	}
	if c.MQTT.Include == "" && c.MQTT.StrictPatterns {
		c.source.note("mqtt", "mqtt.strict_patterns has no effect without mqtt.include")
	}
	c.checkMQTTPort("mqtt.listen", c.MQTT.Listen)
	c.checkMQTTPort("mqtt.plain_listen", c.MQTT.PlainListen)
	c.checkMosquitto()
	c.checkBridges()
}

func (c *Config) checkMQTTPort(key, address string) {
	switch _, _, why := splitAddress(address); {
	case address == "":
	case why != "":
		c.checkListen(key, address)
	default:
		c.CheckPort(key, key, address)
	}
}
