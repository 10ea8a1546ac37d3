package member

import "holdfast/node/machine"

// ReadMessage loads a stored message for a report. It returns false if this member cannot read the message now.
func (m *Member) ReadMessage(at machine.Location) (machine.Message, bool) {
	raw, err := m.session.messages.Read(nil, at)
	if err != nil {
		return machine.Message{}, false
	}
	message, err := machine.DecodeMessage(raw)
	return message, err == nil
}
