package broker

import (
	"fmt"
	"slices"
	"testing"
	"unicode/utf8"

	"holdfast/internal/mqtt/packet"
	"holdfast/node/mqtt/broker/device"
)

// hasRefusableText has the rules of the sections 1.5.4 and 3.3.2.3.2. The rig applies them to every packet that a client gets.
func hasRefusableText(p *packet.Packet) bool {
	all := p.Properties
	if all == nil {
		return false
	}
	texts := []string{all.ResponseTopic, all.AssignedClientID, all.ReasonString}
	if all.ContentType != nil {
		texts = append(texts, *all.ContentType)
	}
	for _, user := range all.User {
		texts = append(texts, user.Name, user.Value)
	}
	hasFalseFormat := all.PayloadFormat != nil && *all.PayloadFormat == 1 && !utf8.Valid(p.Payload)
	return hasFalseFormat || slices.ContainsFunc(texts, func(text string) bool { return !packet.IsClientID([]byte(text)) })
}

func TestAControlCharacterInAPropertyReachesAClientAsASpace(t *testing.T) {
	for qos := range byte(3) {
		withAndWithoutSession(t, func(t *testing.T, r *rig, properties *packet.Properties) {
			c := r.connect("c", properties).listen("a", qos)
			r.connect("p", nil).send(withRetain(publishPacket("a", "line\nbreak", qos, &packet.Properties{
				ContentType: new("text\x7f"), CorrelationData: []byte("\n"),
				User: []packet.UserProperty{{Name: "a\tb", Value: "jam\nat\u0085the\uffffkühler"}},
			})))
			late := r.connect("late", properties)
			late.send(subscribePacket(qos, "a"))
			for _, p := range []packet.Packet{c.received[0], late.received[1]} {
				got := fmt.Sprintf("%q %q %q %q", p.Payload, *p.Properties.ContentType, p.Properties.CorrelationData, p.Properties.User)
				expect(t, "the message", got, `"line\nbreak" "text " "\n" [{"a b" "jam at the kühler"}]`)
			}
		})
	}
}

func TestATabInANATSHeaderReachesAClientAsASpace(t *testing.T) {
	r := newRig(t)
	c := r.connect("c", nil).listen("a", 0)
	r.heard = append(r.heard, &device.Message{Subject: "a", Header: []byte("NATS/1.0\r\nFault: jam\there\r\n\r\n")})
	r.settle()
	expect(t, "the property", c.received[0].Properties.User[0], packet.UserProperty{Name: "Fault", Value: "jam here"})
}

func TestOnlyAPayloadInUTF8IsMarkedAsText(t *testing.T) {
	r := newRig(t)
	c, publisher := r.connect("c", nil).listen("a", 1), r.connect("p", nil)
	for payload, isMarked := range map[string]bool{"20 °C\n": true, "20 \xb0C": false} {
		c.received = nil
		publisher.send(publishPacket("a", payload, 1, &packet.Properties{PayloadFormat: new(byte(1))}))
		got := c.received[0]
		expect(t, "the payload", string(got.Payload), payload)
		expect(t, "it is marked", got.Properties != nil && got.Properties.PayloadFormat != nil, isMarked)
	}
}

func TestAResponseHasNoControlCharacter(t *testing.T) {
	r := newRig(t)
	c := r.connect("c", nil)
	r.broker.host.send(r.broker.host.byID["c"], &packet.Packet{
		Type: packet.PubAck, ID: 1, Reason: packet.QuotaExceeded, Properties: &packet.Properties{ReasonString: "stream a\x01\xff"},
	})
	r.settle()
	expect(t, "the reason", c.received[0].Properties.ReasonString, "stream a \ufffd")
}
