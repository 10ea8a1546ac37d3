package packet

// The names of the protocol, and the bit that a Mosquitto bridge adds to its level.
const (
	protocolName   = "MQTT"
	protocolName31 = "MQIsdp"
	levelBridge    = 0x80
)

// The flags of a CONNECT (section 3.1.2.3).
const (
	connectReserved     = 0x01
	connectCleanStart   = 0x02
	connectWill         = 0x04
	connectWillQoSShift = 3
	connectWillRetain   = 0x20
	connectPassword     = 0x40
	connectUser         = 0x80
)

// protocol reads the name and the level of the protocol, which decide how the rest is read.
func (r *reader) protocol() *Login {
	login := &Login{}
	switch string(r.binary("protocol name")) {
	case protocolName:
		// A client of an unknown level gets the CONNACK of 3.1.1, which the most versions can read.
		login.Version = V311
	case protocolName31:
		login.Version = V31
	default:
		r.fail(ProtocolError, "the protocol name is not that of MQTT (MQTT-3.1.2-1)")
	}
	level := Version(r.byte("protocol level"))
	switch {
	case level == V5 && login.Version == V311:
		login.Version = V5
	case level&^levelBridge == login.Version:
		login.Bridge = level&levelBridge != 0
	default:
		r.fail(UnsupportedVersion, "the protocol level is not that of MQTT 5, 3.1.1 or 3.1 (MQTT-3.1.2-2)")
	}
	r.version = login.Version
	return login
}

func (r *reader) connect(p *Packet) {
	login := p.Login
	flags := r.connectFlags()
	login.CleanStart = flags&connectCleanStart != 0
	login.KeepAlive = r.uint16("keep-alive")
	p.Properties = r.properties(Connect)
	if p.Properties != nil && p.Properties.AuthData != nil && p.Properties.AuthMethod == nil {
		r.fail(ProtocolError, "there is authentication data without a method (section 3.1.2.11.10)")
	}
	login.ClientID = r.name("client ID")
	if flags&connectWill != 0 {
		login.Will = r.will(flags)
	}
	// In MQTT 3.1, the packet may end before a user name or a password that its flags announce.
	login.HasUser = flags&connectUser != 0 && (r.version > V31 || r.more())
	if login.HasUser {
		login.User = r.string("user name")
	}
	login.HasPassword = flags&connectPassword != 0 && (r.version > V31 || r.more())
	if login.HasPassword {
		login.Password = r.binary("password")
	}
	switch {
	case login.ClientID != "" || r.more():
	case r.version == V31:
		r.fail(ClientIDNotValid, "the client ID is empty, which MQTT 3.1 does not allow")
	case r.version == V311 && !login.CleanStart:
		r.fail(ClientIDNotValid, "a persistent session needs a client ID (MQTT 3.1.1, MQTT-3.1.3-8)")
	}
}

func (r *reader) connectFlags() byte {
	flags := r.byte("byte of connect flags")
	hasWill := flags&connectWill != 0
	willQoS := flags >> connectWillQoSShift & qosMask
	switch {
	case hasWill && willQoS > 2:
		r.fail(MalformedPacket, "the QoS of the will is 3 (MQTT-3.1.2-12)")
	case r.version < V5 && flags&(connectUser|connectPassword) == connectPassword:
		r.fail(MalformedPacket, "there is a password without a user name (MQTT 3.1.1, MQTT-3.1.2-22)")
	case r.version == V31:
		// MQTT 3.1 ignores the flags that are not in use.
	case flags&connectReserved != 0:
		r.fail(MalformedPacket, "the reserved connect flag is set (MQTT-3.1.2-3)")
	case !hasWill && (willQoS != 0 || flags&connectWillRetain != 0):
		r.fail(MalformedPacket, "the QoS or the retain flag of a will is set without a will (MQTT-3.1.2-11, MQTT-3.1.2-13)")
	}
	return flags
}

func (r *reader) will(flags byte) *Will {
	will := &Will{QoS: flags >> connectWillQoSShift & qosMask, Retain: flags&connectWillRetain != 0}
	will.Properties = r.properties(inWill)
	will.Topic = r.name("will topic")
	if will.Topic == "" {
		r.fail(ProtocolError, "the will topic is empty (MQTT-4.7.3-1)")
	}
	if hasWildcard(will.Topic) {
		r.fail(TopicNameInvalid, "the will topic has a wildcard (MQTT-4.7.0-1)")
	}
	will.Payload = r.binary("will payload")
	return will
}

func (r *reader) connAck(p *Packet) {
	flags := r.byte("byte of acknowledge flags")
	if r.version > V31 { // MQTT 3.1 does not use the byte
		if flags > 1 {
			r.fail(MalformedPacket, "a reserved acknowledge flag is set (MQTT-3.2.2-1)")
		}
		p.SessionPresent = flags == 1
	}
	if r.version == V5 {
		p.Reason = r.reason(ConnAck)
	} else if code := int(r.byte("return code")); code < len(returnCodes) {
		p.Reason = returnCodes[code]
	} else {
		r.fail(ProtocolError, "the return code is reserved (MQTT 3.1.1, section 3.2.2.3)")
	}
	if p.SessionPresent && p.Reason.Failed() {
		r.fail(ProtocolError, "a refusal says that a session is present (MQTT-3.2.2-6)")
	}
	p.Properties = r.properties(ConnAck)
}

func (w *writer) connect(p *Packet) {
	login := p.Login
	w.version = login.Version
	if login.Version == V31 {
		w.string(protocolName31)
	} else {
		w.string(protocolName)
	}
	w.byte(byte(login.Version) | bit(login.Bridge, levelBridge))
	flags := bit(login.CleanStart, connectCleanStart) | bit(login.HasUser, connectUser) | bit(login.HasPassword, connectPassword)
	if will := login.Will; will != nil {
		flags |= connectWill | will.QoS<<connectWillQoSShift | bit(will.Retain, connectWillRetain)
	}
	w.byte(flags)
	w.uint16(login.KeepAlive)
	w.properties(p.Properties)
	w.string(login.ClientID)
	if will := login.Will; will != nil {
		w.properties(will.Properties)
		w.string(will.Topic)
		w.binary(will.Payload)
	}
	if login.HasUser {
		w.string(login.User)
	}
	if login.HasPassword {
		w.binary(login.Password)
	}
}

func (w *writer) connAck(p *Packet) {
	// A refusal has no session (MQTT-3.2.2-6), and MQTT 3.1 has no such flag.
	w.byte(bit(p.SessionPresent && !p.Reason.Failed() && w.version > V31, 1))
	if w.version < V5 {
		w.byte(p.Reason.returnCode())
		return
	}
	w.byte(byte(p.Reason))
	w.properties(p.Properties)
}
