package packet

import (
	"bytes"
	"testing"

	paho5 "github.com/eclipse/paho.golang/packets"
	paho3 "github.com/eclipse/paho.mqtt.golang/packets"
)

func TestPahoReadsAndWritesTheSamePacketsBeforeMQTT5(t *testing.T) {
	for _, version := range []Version{V31, V311} {
		g := newGenerator(version)
		for range 2000 {
			p := g.packet()
			raw := Append(nil, version, p)
			theirs, err := paho3.ReadPacket(bytes.NewReader(raw))
			if err != nil {
				t.Fatalf("Paho refuses %s: %v", show(p), err)
			}
			wantSame(t, fromPaho3(p.Type, theirs), p)
			var written bytes.Buffer
			if err := theirs.Write(&written); err != nil || !bytes.Equal(written.Bytes(), raw) {
				t.Fatalf("Paho writes %x, %v; want %x", written.Bytes(), err, raw)
			}
		}
	}
}

func TestPahoReadsAndWritesTheSamePacketsInMQTT5(t *testing.T) {
	g := newGenerator(V5)
	for range 4000 {
		p := g.packet()
		raw := Append(nil, V5, p)
		if p.Type == Disconnect && p.Properties == nil && p.Reason == Success {
			// Paho cannot read the empty DISCONNECT of section 3.14.2.1, so it gets the long form.
			raw = wire("e0 00 00")
		}
		theirs, err := paho5.ReadPacket(bytes.NewReader(raw))
		if err != nil {
			t.Fatalf("Paho refuses %s: %v", show(p), err)
		}
		wantSame(t, fromPaho5(theirs), p)
		// Paho has another order of properties and longer forms, so the bytes may differ.
		var written bytes.Buffer
		if _, err := theirs.WriteTo(&written); err != nil {
			t.Fatal(err)
		}
		if p.Type == Connect && p.Login.Will != nil && p.Login.Will.Properties != nil {
			// Paho reads all properties of a will, but writes only those that it allows in a CONNECT.
			will := p.Login.Will
			will.Properties = &Properties{WillDelay: will.Properties.WillDelay, User: will.Properties.User}
		}
		wantSame(t, mustDecode(t, V5, written.Bytes()), p)
	}
}

func fromPaho3(t Type, theirs paho3.ControlPacket) *Packet {
	p := &Packet{Type: t, ID: theirs.Details().MessageID}
	switch c := theirs.(type) {
	case *paho3.ConnectPacket:
		p.Login = &Login{
			Version: Version(c.ProtocolVersion & 0x7f), Bridge: c.ProtocolVersion > 0x7f, ClientID: c.ClientIdentifier,
			CleanStart: c.CleanSession, KeepAlive: c.Keepalive,
			HasUser: c.UsernameFlag, User: c.Username, HasPassword: c.PasswordFlag, Password: c.Password,
		}
		if c.WillFlag {
			p.Login.Will = &Will{Topic: c.WillTopic, Payload: c.WillMessage, QoS: c.WillQos, Retain: c.WillRetain}
		}
	case *paho3.ConnackPacket:
		p.SessionPresent = c.SessionPresent
		p.Reason = map[byte]Reason{
			paho3.ErrRefusedBadProtocolVersion: UnsupportedVersion, paho3.ErrRefusedIDRejected: ClientIDNotValid,
			paho3.ErrRefusedServerUnavailable: ServerUnavailable, paho3.ErrRefusedBadUsernameOrPassword: BadUserOrPassword,
			paho3.ErrRefusedNotAuthorised: NotAuthorized,
		}[c.ReturnCode]
	case *paho3.PublishPacket:
		return &Packet{Type: t, ID: p.ID, QoS: c.Qos, Retain: c.Retain, Duplicate: c.Dup, Topic: c.TopicName, Payload: c.Payload}
	case *paho3.SubscribePacket:
		for i, topic := range c.Topics {
			p.Filters = append(p.Filters, Filter{Filter: topic, QoS: c.Qoss[i]})
		}
	case *paho3.UnsubscribePacket:
		p.Filters = asFilters(c.Topics)
	case *paho3.SubackPacket:
		p.Reasons = asReasons(c.ReturnCodes)
	}
	return p
}

func fromPaho5(theirs *paho5.ControlPacket) *Packet {
	common := func(id uint16, reason byte, properties *paho5.Properties) *Packet {
		return &Packet{Type: Type(theirs.Type), ID: id, Reason: Reason(reason), Properties: fromPahoProperties(properties)}
	}
	p := common(0, 0, nil)
	switch c := theirs.Content.(type) {
	case *paho5.Connect:
		p = common(0, 0, c.Properties)
		p.Login = &Login{
			Version: Version(c.ProtocolVersion), ClientID: c.ClientID, CleanStart: c.CleanStart, KeepAlive: c.KeepAlive,
			HasUser: c.UsernameFlag, User: c.Username, HasPassword: c.PasswordFlag, Password: c.Password,
		}
		if c.WillFlag {
			p.Login.Will = &Will{Topic: c.WillTopic, Payload: c.WillMessage, QoS: c.WillQOS, Retain: c.WillRetain}
			p.Login.Will.Properties = fromPahoProperties(c.WillProperties)
		}
	case *paho5.Connack:
		p = common(0, c.ReasonCode, c.Properties)
		p.SessionPresent = c.SessionPresent
	case *paho5.Publish:
		p = &Packet{Type: Publish, ID: c.PacketID, QoS: c.QoS, Retain: c.Retain, Duplicate: c.Duplicate, Topic: c.Topic, Payload: c.Payload}
		p.Properties = fromPahoProperties(c.Properties)
	case *paho5.Puback:
		p = common(c.PacketID, c.ReasonCode, c.Properties)
	case *paho5.Pubrec:
		p = common(c.PacketID, c.ReasonCode, c.Properties)
	case *paho5.Pubrel:
		p = common(c.PacketID, c.ReasonCode, c.Properties)
	case *paho5.Pubcomp:
		p = common(c.PacketID, c.ReasonCode, c.Properties)
	case *paho5.Subscribe:
		p = common(c.PacketID, 0, c.Properties)
		for _, s := range c.Subscriptions {
			p.Filters = append(p.Filters, Filter{
				Filter: s.Topic, QoS: s.QoS, NoLocal: s.NoLocal, RetainAsPublished: s.RetainAsPublished,
				RetainHandling: RetainHandling(s.RetainHandling),
			})
		}
	case *paho5.Unsubscribe:
		p = common(c.PacketID, 0, c.Properties)
		p.Filters = asFilters(c.Topics)
	case *paho5.Suback:
		p = common(c.PacketID, 0, c.Properties)
		p.Reasons = asReasons(c.Reasons)
	case *paho5.Unsuback:
		p = common(c.PacketID, 0, c.Properties)
		p.Reasons = asReasons(c.Reasons)
	case *paho5.Disconnect:
		p = common(0, c.ReasonCode, c.Properties)
	case *paho5.Auth:
		p = common(0, c.ReasonCode, c.Properties)
	}
	return p
}

func fromPahoProperties(c *paho5.Properties) *Properties {
	if c == nil {
		return nil
	}
	p := &Properties{
		PayloadFormat: c.PayloadFormat, MessageExpiry: c.MessageExpiry, ContentType: unlessZero(&c.ContentType),
		ResponseTopic: c.ResponseTopic, CorrelationData: c.CorrelationData, TopicAlias: orZero(c.TopicAlias),
		SessionExpiry: c.SessionExpiryInterval, WillDelay: orZero(c.WillDelayInterval), ReceiveMaximum: orZero(c.ReceiveMaximum),
		MaximumPacketSize: orZero(c.MaximumPacketSize), TopicAliasMaximum: orZero(c.TopicAliasMaximum),
		RequestProblemInfo: asFlag(c.RequestProblemInfo), RequestResponseInfo: orZero(c.RequestResponseInfo) == 1,
		AuthMethod: unlessZero(&c.AuthMethod), AuthData: c.AuthData, AssignedClientID: c.AssignedClientID,
		ServerKeepAlive: c.ServerKeepAlive, MaximumQoS: c.MaximumQOS, RetainAvailable: asFlag(c.RetainAvailable),
		WildcardsAvailable: asFlag(c.WildcardSubAvailable), SubscriptionIDsAvailable: asFlag(c.SubIDAvailable),
		SharedAvailable: asFlag(c.SharedSubAvailable), ResponseInfo: c.ResponseInfo, ServerReference: c.ServerReference,
		ReasonString: c.ReasonString,
	}
	if c.SubscriptionIdentifier != nil {
		p.SubscriptionIDs = []uint32{uint32(*c.SubscriptionIdentifier)}
	}
	for _, user := range c.User {
		p.User = append(p.User, UserProperty{Name: user.Key, Value: user.Value})
	}
	if propertiesSize(p) == 0 {
		return nil
	}
	return p
}

func orZero[T any](pointer *T) (value T) {
	if pointer != nil {
		value = *pointer
	}
	return value
}

func asFlag(b *byte) *bool {
	if b == nil {
		return nil
	}
	return new(*b == 1)
}

func asFilters(topics []string) (filters []Filter) {
	for _, topic := range topics {
		filters = append(filters, Filter{Filter: topic})
	}
	return filters
}

func asReasons(codes []byte) (list []Reason) {
	for _, code := range codes {
		list = append(list, Reason(code))
	}
	return list
}
