package packet

// properties writes the properties with their length, and nothing before MQTT 5.
func (w *writer) properties(p *Properties) {
	if w.version < V5 {
		return
	}
	size := propertiesSize(p)
	w.varint(size)
	if w.measuring {
		w.size += size
	} else if size > 0 {
		w.propertyList(p)
	}
}

func propertiesSize(p *Properties) int {
	if p == nil {
		return 0
	}
	w := writer{measuring: true}
	w.propertyList(p)
	return w.size
}

func (w *writer) propertyList(p *Properties) {
	w.optionalByte(idPayloadFormat, p.PayloadFormat)
	w.optionalUint32(idMessageExpiry, p.MessageExpiry)
	w.optionalString(idContentType, p.ContentType)
	w.optionalString(idResponseTopic, unlessZero(&p.ResponseTopic))
	w.optionalBinary(idCorrelationData, p.CorrelationData)
	for _, id := range p.SubscriptionIDs {
		w.byte(idSubscriptionID)
		w.varint(int(id))
	}
	w.optionalUint32(idSessionExpiry, p.SessionExpiry)
	w.optionalString(idAssignedClientID, unlessZero(&p.AssignedClientID))
	w.optionalUint16(idServerKeepAlive, p.ServerKeepAlive)
	w.optionalString(idAuthMethod, p.AuthMethod)
	w.optionalBinary(idAuthData, p.AuthData)
	w.optionalFlag(idRequestProblemInfo, p.RequestProblemInfo)
	w.optionalUint32(idWillDelay, unlessZero(&p.WillDelay))
	w.optionalFlag(idRequestResponseInfo, unlessZero(&p.RequestResponseInfo))
	w.optionalString(idResponseInfo, unlessZero(&p.ResponseInfo))
	w.optionalString(idServerReference, unlessZero(&p.ServerReference))
	w.optionalString(idReasonString, unlessZero(&p.ReasonString))
	w.optionalUint16(idReceiveMaximum, unlessZero(&p.ReceiveMaximum))
	w.optionalUint16(idTopicAliasMaximum, unlessZero(&p.TopicAliasMaximum))
	w.optionalUint16(idTopicAlias, unlessZero(&p.TopicAlias))
	w.optionalByte(idMaximumQoS, p.MaximumQoS)
	w.optionalFlag(idRetainAvailable, p.RetainAvailable)
	for _, user := range p.User {
		w.byte(idUser)
		w.string(user.Name)
		w.string(user.Value)
	}
	w.optionalUint32(idMaximumPacketSize, unlessZero(&p.MaximumPacketSize))
	w.optionalFlag(idWildcardsAvailable, p.WildcardsAvailable)
	w.optionalFlag(idSubscriptionIDsAvailable, p.SubscriptionIDsAvailable)
	w.optionalFlag(idSharedAvailable, p.SharedAvailable)
}

// unlessZero returns nil for a property whose zero value means that it is absent.
func unlessZero[T comparable](value *T) *T {
	var zero T
	if *value == zero {
		return nil
	}
	return value
}

func (w *writer) optionalByte(id byte, value *byte) {
	if value != nil {
		w.byte(id)
		w.byte(*value)
	}
}

func (w *writer) optionalFlag(id byte, value *bool) {
	if value != nil {
		w.byte(id)
		w.byte(bit(*value, 1))
	}
}

func (w *writer) optionalUint16(id byte, value *uint16) {
	if value != nil {
		w.byte(id)
		w.uint16(*value)
	}
}

func (w *writer) optionalUint32(id byte, value *uint32) {
	if value != nil {
		w.byte(id)
		w.uint32(*value)
	}
}

func (w *writer) optionalString(id byte, value *string) {
	if value != nil {
		w.byte(id)
		w.string(*value)
	}
}

func (w *writer) optionalBinary(id byte, value []byte) {
	if value != nil {
		w.byte(id)
		w.binary(value)
	}
}
