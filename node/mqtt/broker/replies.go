package broker

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"holdfast/internal/mqtt/natsmap"
	"holdfast/internal/mqtt/packet"
	"holdfast/node/mqtt/broker/device"
)

// A NATS client responds to the reply subject of a request, and knows nothing of correlation data. So a device's request gets a
// reply subject in this host's inbox, and the host turns a response into a message on the response topic, with the correlation
// data. No text of the device becomes a reply subject. An MQTT client that responds uses the response topic itself.
// In the other direction, a NATS request that has waited for a device's reconnect may lack its response topic.

// maxOpenRequests is how many of a connection's latest requests can get a response from NATS.
const maxOpenRequests = 256

type replyTable struct {
	count uint64 // of all requests; a request has the place of its number modulo maxOpenRequests
	open  []openRequest
}

type openRequest struct {
	subject     string
	correlation []byte
}

// hasTopic reports whether a subject is the response topic of an open request. t may be nil.
func (t *replyTable) hasTopic(subject string) bool {
	return t != nil && slices.ContainsFunc(t.open, func(r openRequest) bool { return r.subject == subject })
}

// expectResponse returns the reply subject for a request, or "".
func (h *host) expectResponse(c *conn, m *device.Message, properties *packet.Properties) string {
	subject, err := natsmap.Subject(properties.ResponseTopic)
	if err != nil {
		return ""
	}
	if c.replies == nil {
		c.replies = &replyTable{}
	}
	t := c.replies
	if len(t.open) < maxOpenRequests {
		t.open = append(t.open, openRequest{})
	}
	t.open[t.count%maxOpenRequests] = openRequest{subject: subject, correlation: slices.Clone(properties.CorrelationData)}
	t.count++
	// A stream takes a message with QoS 0 from NATS, and would send its PubAck as the response.
	if stream := h.account.Match([]byte(m.Subject)); !m.Logged && stream != nil && !stream.Config().NoAck {
		return ""
	}
	if h.inbox == "" {
		h.inbox = fmt.Sprintf("%s%x.", h.Router.Inbox(), h.Host)
		h.interest.add(filterKey{pattern: h.inbox + ">"})
	}
	return fmt.Sprintf("%s%d.%d", h.inbox, c.id.Number, t.count-1)
}

// noteRequest tells the link of a request that has come through the log or an offer. NATS may not have brought the requester's
// subscription yet, and would then drop the response.
func (c *conn) noteRequest(m *message, p *packet.Packet) {
	if m.isDirect || p.Properties == nil || p.Properties.ResponseTopic == "" {
		return
	}
	if subject, err := natsmap.Subject(p.Properties.ResponseTopic); err == nil {
		c.link.ExpectResponse(subject)
	}
}

// hearResponse gives a response to the device that has asked, if it subscribes to its response topic.
func (h *host) hearResponse(m *device.Message) {
	first, second, _ := strings.Cut(m.Subject[len(h.inbox):], ".")
	connection, _ := strconv.ParseUint(first, 10, 64) // no connection has the number 0
	number, err := strconv.ParseUint(second, 10, 64)
	c := h.byNumber[connection]
	if err != nil || c == nil || c.replies == nil || number >= c.replies.count || c.replies.count-number > maxOpenRequests {
		return
	}
	request := c.replies.open[number%maxOpenRequests]
	response := &message{subject: request.subject, header: m.Header, payload: m.Payload, born: h.Node.Now()}
	response.translate()
	if request.correlation != nil {
		if response.properties == nil {
			response.properties = &packet.Properties{}
		}
		response.properties.CorrelationData = request.correlation
	}
	receivers := h.matcher.match(request.subject, arrival{})
	h.queueFor(slices.DeleteFunc(receivers, func(r receiver) bool { return r.conn != c }), response)
}
