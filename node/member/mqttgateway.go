package member

import (
	"iter"
	"time"

	"holdfast/node/internal/serving/frontend"
	"holdfast/node/internal/serving/mqttgateway"
)

// mqttMember is the Member as its mqttgateway.Gate sees it.
type mqttMember Member

func (m *mqttMember) Forward(account int, message *frontend.Message) {
	(*Member)(m).forward(m.session.served[account].first, message)
}

// deviceBus is a bus that knows the senders of MQTT messages; see bus.Link.
type deviceBus interface {
	DeviceOf(subject, payload []byte) (client string, connection uint64, packet uint16, repeats bool)
}

func (m *mqttMember) Sender(account int, message *frontend.Message) (d mqttgateway.Device, known bool) {
	if bus, ok := m.options.Accounts[account].Bus.(deviceBus); ok {
		d.Client, d.Connection, d.Packet, d.Repeats = bus.DeviceOf(message.Subject, message.Payload)
	}
	return d, d.Packet != 0
}

func (m *mqttMember) Respond(account int, reply, header, payload []byte) {
	if bus := m.options.Accounts[account].Bus; bus != nil {
		bus.Publish(reply, nil, header, payload)
	}
}

func (m *mqttMember) Subscriptions(account int) iter.Seq[string] {
	return m.origin.Subscriptions(m.options.Accounts[account].Name)
}

func (m *mqttMember) SubscriptionChanges() uint64 { return m.origin.SubscriptionChanges() }

func (m *mqttMember) IsSilent(account int, subject []byte) bool {
	s := m.session.machine.Account(m.options.Accounts[account].Name).Match(subject)
	return s != nil && s.Config().NoAck
}

func (m *mqttMember) OpenGateways(account int) []string {
	return m.session.openGateways(m.options.Accounts[account].Name)
}

func (m *mqttMember) HasBroker() bool { return m.session.Running() && m.session.machine.HasBroker() }

func (o *Options) serverNames() []string { return append(o.ownServerNames(), o.Members...) }

// ownServerNames includes the name of this member's server, which may differ from that of a single member.
func (o *Options) ownServerNames() []string {
	names := []string{o.Name}
	if o.Server == nil {
		return names
	}
	if info := o.Server(); info != nil && info.Name != o.Name {
		names = append(names, info.Name)
	}
	return names
}

// HeldUpDevice is an MQTT client whose message a stream has refused.
type HeldUpDevice struct {
	Account, Stream, Client, Reason string
	For                             time.Duration // since the first refusal
}

// HeldUpDevices returns this member's MQTT clients that have got no acknowledgement since a refusal in the last
// minute. Those of one stream are adjacent.
func (m *Member) HeldUpDevices() (all []HeldUpDevice) {
	for _, d := range m.mqtt.HeldUp() {
		all = append(all, HeldUpDevice{m.options.Accounts[d.Account].Name, d.Stream, d.Client, d.Reason, d.For})
	}
	return all
}
