package handoff

import (
	"encoding/binary"
	"errors"

	"holdfast/node/internal/frontend"
	"holdfast/node/member/internal/frame"
	"holdfast/protocol"
)

// maxForwardBytes bounds the body of a frame.Forward that has more than one message.
const maxForwardBytes = 4 << 20

// Forward sends messages of the named front end to the new leader. It returns how many of them the
// link took, which is none if no other member leads.
func (c *Coordinator) Forward(name string, messages []frontend.Message) (taken int) {
	status, holding := c.cfg.Replica.Raft()
	if !holding || status.Leader.Name == "" || status.Leader.Name == c.cfg.Peers.Self {
		return 0
	}
	var body []byte
	for i := range messages {
		body = appendForward(body, []byte(name), &messages[i])
		if last := i == len(messages)-1; !last && len(body)+len(messages[i+1].Payload) <= maxForwardBytes {
			continue
		}
		if !c.cfg.Peers.Send(status.Leader.Name, frame.Forward, body) {
			return taken
		}
		taken, body = i+1, nil
	}
	return taken
}

// ReceiveForwarded takes the body of a frame.Forward.
func (c *Coordinator) ReceiveForwarded(body []byte) error {
	c.in.heard = c.cfg.Ticks.Now()
	return decodeForward(body, func(name []byte, message *frontend.Message) {
		if !c.cfg.Frontends.Forwarded(string(name), message) {
			c.cfg.Logger.Warn("dropped a message that another member forwarded: its account does not have JetStream on this node; include the same NATS configuration on every member", "account", string(name))
		}
	})
}

// appendForward appends five fields, each after its length: the name of the front end, and the
// subject, reply, header and payload of a message.
func appendForward(body, name []byte, m *frontend.Message) []byte {
	for _, field := range [...][]byte{name, m.Subject, m.Reply, m.Header, m.Payload} {
		body = binary.AppendUvarint(body, uint64(len(field)))
		body = append(body, field...)
	}
	return body
}

// decodeForward calls each for every message in body. The fields share the memory of body.
func decodeForward(body []byte, each func(name []byte, m *frontend.Message)) error {
	r := protocol.Reader{Rest: body}
	var m frontend.Message
	for len(r.Rest) > 0 {
		name := r.Bytes(r.Uvarint())
		m = frontend.Message{Subject: r.Bytes(r.Uvarint()), Reply: r.Bytes(r.Uvarint()), Header: r.Bytes(r.Uvarint()), Payload: r.Bytes(r.Uvarint())}
		if r.Failed() {
			return errors.New("decode forwarded messages: malformed")
		}
		each(name, &m)
	}
	return nil
}
