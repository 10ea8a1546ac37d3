package packet

// Append appends the shortest form of a packet to dst. It allocates only if dst has less than [Size] bytes free.
// It does not check the packet, so no string may exceed [MaxStringBytes]. A CONNECT has the version of its Login.
//
// Below MQTT 5 it leaves out the properties, subscription options and reason codes that do not exist there. A CONNACK
// gets the nearest return code, and each failure in a SUBACK becomes 0x80.
func Append(dst []byte, version Version, p *Packet) []byte {
	flags := p.Type.fixedFlags()
	if p.Type == Publish {
		flags = bit(p.Retain, flagRetain) | p.QoS<<flagQoSShift | bit(p.Duplicate, flagDuplicate)
	}
	w := writer{version: version, dst: dst}
	w.byte(byte(p.Type)<<4 | flags)
	w.varint(bodySize(version, p))
	w.body(p)
	return w.dst
}

// Size returns the number of bytes that [Append] appends.
func Size(version Version, p *Packet) int {
	body := bodySize(version, p)
	header := writer{measuring: true}
	header.byte(0)
	header.varint(body)
	return header.size + body
}

func bodySize(version Version, p *Packet) int {
	w := writer{version: version, measuring: true}
	w.body(p)
	return w.size
}

func (w *writer) body(p *Packet) {
	switch p.Type {
	case Connect:
		w.connect(p)
	case ConnAck:
		w.connAck(p)
	case Publish:
		w.string(p.Topic)
		if p.QoS > 0 {
			w.uint16(p.ID)
		}
		w.properties(p.Properties)
		w.bytes(p.Payload)
	case PubAck, PubRec, PubRel, PubComp:
		w.uint16(p.ID)
		w.optionalReason(p)
	case Subscribe, Unsubscribe:
		w.filters(p)
	case SubAck, UnsubAck:
		w.filterReasons(p)
	case Disconnect, Auth:
		w.optionalReason(p)
	}
}

// optionalReason leaves out empty properties, and then also the reason code of a success (section 3.4.2.1).
func (w *writer) optionalReason(p *Packet) {
	if w.version < V5 {
		return
	}
	hasProperties := propertiesSize(p.Properties) > 0
	if p.Reason == Success && !hasProperties {
		return
	}
	w.byte(byte(p.Reason))
	// An AUTH can only leave out both (section 3.15.2.1).
	if hasProperties || p.Type == Auth {
		w.properties(p.Properties)
	}
}

func (w *writer) filters(p *Packet) {
	w.uint16(p.ID)
	w.properties(p.Properties)
	for _, f := range p.Filters {
		w.string(f.Filter)
		if p.Type == Unsubscribe {
			continue
		}
		options := f.QoS
		if w.version == V5 {
			options |= bit(f.NoLocal, optionNoLocal) | bit(f.RetainAsPublished, optionRetainAsPublished)
			options |= byte(f.RetainHandling) << optionRetainHandlingShift
		}
		w.byte(options)
	}
}

func (w *writer) filterReasons(p *Packet) {
	w.uint16(p.ID)
	if p.Type == UnsubAck && w.version < V5 {
		return
	}
	w.properties(p.Properties)
	for _, reason := range p.Reasons {
		if w.version < V5 && reason.Failed() {
			reason = UnspecifiedError
		}
		w.byte(byte(reason))
	}
}
