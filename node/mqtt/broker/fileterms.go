package broker

import (
	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/mqtt/packet"
)

func (h *host) takeFileTerms(c *conn) {
	if terms := c.link.Login().File; terms != nil {
		c.terms.isNamedByHost = terms.HasRandomID
		h.system.source = terms.System
	}
}

func (c *conn) announceFileTerms(properties *packet.Properties) {
	login := c.link.Login()
	terms := login.File
	if terms == nil {
		return
	}
	properties.MaximumPacketSize = uint32(login.PacketLimit())
	if terms.MaxQoS < 2 {
		properties.MaximumQoS = &terms.MaxQoS
	}
	if terms.RefusesRetained {
		properties.RetainAvailable = new(false)
	}
	if terms.KeepAliveSeconds > 0 {
		properties.ServerKeepAlive = &terms.KeepAliveSeconds
	}
	if terms.HasAssignedID {
		properties.AssignedClientID = mqttlog.PresentedID(c.clientID)
	}
}

func (c *conn) exceedsPayloadLimit(p *packet.Packet) bool {
	terms := c.link.Login().File
	return terms != nil && terms.PayloadBytes > 0 && len(p.Payload) > terms.PayloadBytes
}

// hasGrantedForeignFilter stands in for conn.forbidden where every filter is granted. A stranger with the same client ID must not
// use up the messages that wait for another user.
func (c *conn) hasGrantedForeignFilter() bool {
	if c.link.Login().File == nil {
		return false
	}
	for _, sub := range c.session.Subscriptions {
		if sub.ForeignMaker() != "" {
			return true
		}
	}
	return false
}
