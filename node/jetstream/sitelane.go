package jetstream

import (
	"bytes"

	"holdfast/internal/sites/sitelink"
	"holdfast/node/jetstream/internal/wire"
	"holdfast/node/machine"
)

const resetPrefix = wire.APIPrefix + "CONSUMER.RESET."

// siteLane returns the lane of the invited site whose consumer a reset or a flow control response is for, or "".
// Each reset waits for the one before. In the lane of the stream, it would hold up the publishes and the other sites.
func siteLane(s *machine.Stream, m *Message) string {
	var key []byte
	switch {
	case hasPrefix(m, resetPrefix):
		key = m.Subject[len(resetPrefix):]
	case hasPrefix(m, wire.FlowPrefix):
		_, key, _ = wire.ParseFlowResponse(m.Subject)
	default:
		return ""
	}
	_, name, _ := bytes.Cut(key, []byte{'.'})
	c := s.Consumer(string(name))
	if c == nil {
		return ""
	}
	link, invited := sitelink.CopyOf(s.Name(), c.Name(), c.Config().DeliverSubject)
	if !invited || link.Direction != sitelink.ToSite {
		return ""
	}
	return sitelink.Login(link.Site) // no stream has a dot in its name
}
