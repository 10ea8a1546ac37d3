package simulation

import "strings"

// forwarded looks at a message of a sender when it is stored. A founding may have lost earlier ones.
func (c *checks) forwarded(t *streamTruth, m *message) {
	if !strings.Contains(m.text, senderMark) {
		return
	}
	for _, s := range c.world.clients.topics[0].senders {
		sent := s.sent[m.text]
		if sent == nil {
			continue
		}
		switch last := s.last; {
		case sent.refused:
			c.world.fail("stored although refused: %q is at %d of %s", m.text, m.seq, t.name)
		case last == nil || t.messages[last.seq] != last:
		case t.texts[m.text] != nil && t.messages[t.texts[m.text].seq] == t.texts[m.text]:
			c.world.fail("applied twice: %s has %q at %d and at %d", t.name, m.text, t.texts[m.text].seq, m.seq)
		case s.sent[last.text].number > sent.number:
			c.world.fail("applied out of order: %s has %q at %d and %q at %d", t.name, last.text, last.seq, m.text, m.seq)
		}
		sent.stored, s.last = true, m
	}
}

// toldNotStored looks at a refusal, after which a client may publish the message again.
func (c *checks) toldNotStored(m *sending, text string) {
	if m.refused = true; m.stored {
		c.world.fail("stored although refused: %q", text)
	}
}
