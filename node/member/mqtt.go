package member

import (
	"iter"

	"holdfast/node/internal/serving/frontend"
)

// mqttMember is the Member as its mqtt.Gate sees it.
type mqttMember Member

func (m *mqttMember) Forward(account int, message *frontend.Message) {
	if s := m.session; s.Running() {
		m.origin.Handle(s.served[account].first, message)
	} else {
		m.origin.Queue(s.served[account].first, message)
	}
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

// Servers includes the name of this member's server, which may differ from that of a single member.
func (m *mqttMember) Servers() []string {
	names := append([]string{m.options.Name}, m.options.Members...)
	if m.options.Server == nil {
		return names
	}
	if info := m.options.Server(); info != nil {
		names = append(names, info.Name)
	}
	return names
}
