package broker

import (
	"strings"

	natsheader "holdfast/internal/header"
	"holdfast/internal/mqtt/mqttlog"
	"holdfast/node/machine"
	"holdfast/node/mqtt/broker/device"
	"holdfast/node/serving/frontend"
)

// A message that reaches its stream through the log gets its sender here. QoS 0 reaches it through NATS, and gets it there.

// sender has the client ID as the device has sent it, also if the device has a session of its own.
func (c *conn) sender() natsheader.Sender {
	if name, isBridge := mqttlog.BridgeName(c.clientID); isBridge {
		return natsheader.Sender{Bridge: name}
	}
	clientID, _, _ := strings.Cut(c.clientID, mqttlog.UserMark)
	return natsheader.Sender{User: c.link.Login().VerifiedUser, Client: clientID}
}

// withSenderToken returns the message for the leader. NATS subscribers get the original.
func (h *host) withSenderToken(c *conn, m *device.Message) *device.Message {
	if !h.account.Match([]byte(m.Subject)).RecordsSender() {
		return m
	}
	marked := *m
	marked.Header = natsheader.WithToken(m.Header, c.sender().Token())
	return &marked
}

// withRecordedSender returns a message as all of its copies are stored. The stream may be nil.
func (l *leader) withRecordedSender(m *frontend.Message, stream *machine.Stream) *frontend.Message {
	if !natsheader.HasToken(m.Header) { // a device's properties cannot become the fields of a sender
		return m
	}
	recorded := *m
	recorded.Header = natsheader.Record(m.Header, stream.RecordsSender())
	return &recorded
}
