package packet

// DecodeLeniently is [Decode] for what a client of Mosquitto has sent. Mosquitto 2.0.11 overlooks some violations, so the maker
// of a device may never have noticed them. The result is a valid packet without the offending part, because a subscriber that
// got that part could disconnect at each delivery.
func DecodeLeniently(version Version, raw []byte, p *Packet) error {
	if err := decode(reader{version: version, isLenient: true}, raw, p); err != nil {
		return err
	}
	switch {
	case p.Type == Publish:
		dropIdleProperties(p.Properties)
	case p.Type == Connect && p.Login.Will != nil:
		dropIdleProperties(p.Login.Will.Properties)
	}
	return nil
}

// failIfStrict is for a violation that Mosquitto overlooks. The caller must leave the offending part out.
func (r *reader) failIfStrict(reason Reason, text string) {
	if !r.isLenient {
		r.fail(reason, text)
	}
}

// dropIdleProperties removes those of a message that mean nothing to Mosquitto. p may be nil.
func dropIdleProperties(p *Properties) {
	if p == nil {
		return
	}
	p.SubscriptionIDs = nil
	if p.MessageExpiry != nil && *p.MessageExpiry == 0 { // Mosquitto reads it as "never"
		p.MessageExpiry = nil
	}
}

// overlooksFlags reports whether a type may have any flags in its fixed header.
func (r *reader) overlooksFlags(t Type) bool {
	switch t {
	case PubAck, PubRec, PubComp, PingReq:
		return r.isLenient
	case PubRel, Subscribe, Unsubscribe:
		return r.isLenient && r.version == V31
	}
	return false
}
