package packet

// The identifiers of the properties (section 2.2.2.2).
const (
	idPayloadFormat            = 0x01
	idMessageExpiry            = 0x02
	idContentType              = 0x03
	idResponseTopic            = 0x08
	idCorrelationData          = 0x09
	idSubscriptionID           = 0x0b
	idSessionExpiry            = 0x11
	idAssignedClientID         = 0x12
	idServerKeepAlive          = 0x13
	idAuthMethod               = 0x15
	idAuthData                 = 0x16
	idRequestProblemInfo       = 0x17
	idWillDelay                = 0x18
	idRequestResponseInfo      = 0x19
	idResponseInfo             = 0x1a
	idServerReference          = 0x1c
	idReasonString             = 0x1f
	idReceiveMaximum           = 0x21
	idTopicAliasMaximum        = 0x22
	idTopicAlias               = 0x23
	idMaximumQoS               = 0x24
	idRetainAvailable          = 0x25
	idUser                     = 0x26
	idMaximumPacketSize        = 0x27
	idWildcardsAvailable       = 0x28
	idSubscriptionIDsAvailable = 0x29
	idSharedAvailable          = 0x2a
)

// propertyRules has the name of each property, and the packets that may carry it.
var propertyRules = [...]struct {
	name    string
	allowed places
}{
	idPayloadFormat:            {"payload format indicator", in(Publish, inWill)},
	idMessageExpiry:            {"message expiry interval", in(Publish, inWill)},
	idContentType:              {"content type", in(Publish, inWill)},
	idResponseTopic:            {"response topic", in(Publish, inWill)},
	idCorrelationData:          {"correlation data", in(Publish, inWill)},
	idSubscriptionID:           {"subscription identifier", in(Publish, Subscribe)},
	idSessionExpiry:            {"session expiry interval", in(Connect, ConnAck, Disconnect)},
	idAssignedClientID:         {"assigned client identifier", in(ConnAck)},
	idServerKeepAlive:          {"server keep-alive", in(ConnAck)},
	idAuthMethod:               {"authentication method", in(Connect, ConnAck, Auth)},
	idAuthData:                 {"authentication data", in(Connect, ConnAck, Auth)},
	idRequestProblemInfo:       {"request for problem information", in(Connect)},
	idWillDelay:                {"will delay interval", in(inWill)},
	idRequestResponseInfo:      {"request for response information", in(Connect)},
	idResponseInfo:             {"response information", in(ConnAck)},
	idServerReference:          {"server reference", in(ConnAck, Disconnect)},
	idReasonString:             {"reason string", in(ConnAck, PubAck, PubRec, PubRel, PubComp, SubAck, UnsubAck, Disconnect, Auth)},
	idReceiveMaximum:           {"receive maximum", in(Connect, ConnAck)},
	idTopicAliasMaximum:        {"topic alias maximum", in(Connect, ConnAck)},
	idTopicAlias:               {"topic alias", in(Publish)},
	idMaximumQoS:               {"maximum QoS", in(ConnAck)},
	idRetainAvailable:          {"availability of retained messages", in(ConnAck)},
	idUser:                     {"user property", ^in(PingReq, PingResp)},
	idMaximumPacketSize:        {"maximum packet size", in(Connect, ConnAck)},
	idWildcardsAvailable:       {"availability of wildcards", in(ConnAck)},
	idSubscriptionIDsAvailable: {"availability of subscription identifiers", in(ConnAck)},
	idSharedAvailable:          {"availability of shared subscriptions", in(ConnAck)},
}

// properties reads the properties of a packet or a will. It returns nil if there are none, as always before MQTT 5.
func (r *reader) properties(place Type) *Properties {
	if r.version < V5 {
		return nil
	}
	list := r.take(r.varint("property length"), "list of properties")
	if len(list) == 0 {
		return nil
	}
	after := r.rest
	r.rest = list
	p := &Properties{}
	var seen [len(propertyRules)]bool
	for r.more() {
		// An identifier is a variable byte integer, but all that exist have one byte.
		id := r.byte("property identifier")
		if int(id) >= len(propertyRules) || propertyRules[id].name == "" {
			r.fail(MalformedPacket, "a property has an unknown identifier (section 2.2.2.2)")
			break
		}
		rule := propertyRules[id]
		mayRepeat := id == idUser || id == idSubscriptionID && place == Publish
		switch {
		case !rule.allowed.has(place):
			r.fail(MalformedPacket, "the "+rule.name+" is not allowed in this place (section 2.2.2.2)")
		case seen[id] && !mayRepeat:
			r.fail(ProtocolError, "the "+rule.name+" appears more than once")
		}
		seen[id] = true
		r.property(id, rule.name, p)
	}
	if r.err == nil {
		r.rest = after
	}
	return p
}

func (r *reader) property(id byte, field string, p *Properties) {
	switch id {
	case idPayloadFormat:
		p.PayloadFormat = new(r.byte(field))
		if *p.PayloadFormat > 1 {
			p.PayloadFormat = nil
			r.failIfStrict(ProtocolError, "the "+field+" is neither 0 nor 1")
		}
	case idMessageExpiry:
		p.MessageExpiry = new(r.uint32(field))
	case idContentType:
		p.ContentType = new(r.string(field))
	case idResponseTopic:
		p.ResponseTopic = r.name(field)
		if p.ResponseTopic == "" || hasWildcard(p.ResponseTopic) {
			p.ResponseTopic = ""
			r.failIfStrict(ProtocolError, "the response topic is empty or has a wildcard (MQTT-3.3.2-14)")
		}
	case idCorrelationData:
		p.CorrelationData = r.binary(field)
	case idSubscriptionID:
		p.SubscriptionIDs = append(p.SubscriptionIDs, nonZero(r, uint32(r.varint(field)), field)) // section 3.8.2.1.2
	case idSessionExpiry:
		p.SessionExpiry = new(r.uint32(field))
	case idAssignedClientID:
		p.AssignedClientID = r.string(field)
	case idServerKeepAlive:
		p.ServerKeepAlive = new(r.uint16(field))
	case idAuthMethod:
		p.AuthMethod = new(r.string(field))
	case idAuthData:
		p.AuthData = r.binary(field)
	case idRequestProblemInfo:
		p.RequestProblemInfo = new(r.flag(field))
	case idWillDelay:
		p.WillDelay = r.uint32(field)
	case idRequestResponseInfo:
		p.RequestResponseInfo = r.flag(field)
	case idResponseInfo:
		p.ResponseInfo = r.string(field)
	case idServerReference:
		p.ServerReference = r.string(field)
	case idReasonString:
		p.ReasonString = r.string(field)
	case idReceiveMaximum:
		p.ReceiveMaximum = nonZero(r, r.uint16(field), field) // section 3.1.2.11.3
	case idTopicAliasMaximum:
		p.TopicAliasMaximum = r.uint16(field)
	case idTopicAlias:
		p.TopicAlias = r.uint16(field)
		if p.TopicAlias == 0 {
			r.fail(TopicAliasInvalid, "the topic alias is 0 (MQTT-3.3.2-8)")
		}
	case idMaximumQoS:
		p.MaximumQoS = new(bit(r.flag(field), 1))
	case idRetainAvailable:
		p.RetainAvailable = new(r.flag(field))
	case idUser:
		p.User = append(p.User, UserProperty{Name: r.string(field), Value: r.string(field)})
	case idMaximumPacketSize:
		p.MaximumPacketSize = nonZero(r, r.uint32(field), field) // section 3.1.2.11.4
	case idWildcardsAvailable:
		p.WildcardsAvailable = new(r.flag(field))
	case idSubscriptionIDsAvailable:
		p.SubscriptionIDsAvailable = new(r.flag(field))
	case idSharedAvailable:
		p.SharedAvailable = new(r.flag(field))
	}
}

func nonZero[T uint16 | uint32](r *reader, value T, field string) T {
	if value == 0 {
		r.fail(ProtocolError, "the "+field+" is 0")
	}
	return value
}
